// Crashes a member at every disk operation of shutdown and start-up. It must restart with all acknowledged writes.
// @module-tag windows-disk
import { describe, expect, it } from 'vitest';
import { SimMember } from '../../../unit/server/bootstrap/sim-member.ts';

const snapDir = 'data/member/snap';
const stepsMax = 600;

async function living(seed: number): Promise<SimMember> {
  const member = new SimMember(seed);
  expect(await member.start()).toBe(true);
  for (let i = 0; i < 4; i++) await member.put(`k${i}`, `v${i}`);
  return member;
}

/** Asserts that the member starts, has all acknowledged keys, and accepts a new write. */
async function expectWhole(member: SimMember, where: string): Promise<void> {
  expect(await member.start(), where).toBe(true);
  for (let i = 0; i < 4; i++) expect(await member.get(`k${i}`), where).toBe(`v${i}`);
  await member.put('k4', 'v4');
  expect(await member.stop(), where).toBe(true);
  expect(await member.start(), where).toBe(true);
  expect(await member.get('k4'), where).toBe('v4');
}

interface Case {
  /** Sets up the case. The member is left stopped, or running if the case tests shutdown. */
  readonly prepare: (member: SimMember) => Promise<void>;
  readonly run: (member: SimMember) => Promise<boolean>;
}

const stopped = async (member: SimMember): Promise<void> => void (await member.stop());

/** Simulates the kill of an earlier release, which kept the running store at `db` instead of `db.store`. */
async function killedAsEarlierVersion({ disk }: SimMember): Promise<void> {
  disk.kill();
  disk.unlink(`${snapDir}/db`);
  disk.rename(`${snapDir}/db.store`, `${snapDir}/db`);
  disk.settle();
}

const cases: Readonly<Record<string, Case>> = {
  'a graceful shutdown': { prepare: async () => undefined, run: (m) => m.stop() },
  'a start after a graceful shutdown': { prepare: stopped, run: (m) => m.start() },
  'the import of an externally modified bbolt file': {
    async prepare(member) {
      await member.stop();
      // `db.exported` holds a copy of the database file's header. Change it, so that the file looks externally
      // modified.
      const mark = member.disk.open(`${snapDir}/db.exported`, { write: true });
      mark.write(Buffer.from('changed'), 4000);
      mark.close();
      member.disk.settle();
    },
    run: (m) => m.start(),
  },
  'the import of an etcd data directory': {
    async prepare(member) {
      await member.stop();
      member.disk.removeTree(`${snapDir}/db.store`);
      member.disk.unlink(`${snapDir}/db.exported`);
      member.disk.settle();
    },
    run: (m) => m.start(),
  },
  'a start with a corrupt bbolt file': {
    async prepare(member) {
      await member.stop();
      const file = member.disk.open(`${snapDir}/db`, { write: true });
      file.truncate(0);
      file.close();
      member.disk.settle();
    },
    run: (m) => m.start(),
  },
  'a start on the directory of an earlier version that was killed': {
    prepare: killedAsEarlierVersion,
    run: (m) => m.start(),
  },
  'a start on an earlier version’s directory from a container image': {
    async prepare(member) {
      await killedAsEarlierVersion(member);
      member.disk.freeze('data');
    },
    run: (m) => m.start(),
  },
  'a start on directories from a container image': {
    async prepare(member) {
      await member.stop();
      member.disk.freeze('data');
    },
    run: (m) => m.start(),
  },
  'a shutdown on directories from a container image': {
    async prepare(member) {
      member.disk.kill();
      await member.start();
      member.disk.freeze('data');
    },
    run: (m) => m.stop(),
  },
};

describe('data directory crash recovery', () => {
  it.each(Object.entries(cases))(
    'loses no acknowledged write after a crash at any step of %s',
    async (name, { prepare, run }) => {
      let crashes = 0;
      for (let k = 1; k < stepsMax; k++) {
        const member = await living(k);
        await prepare(member);
        const hadFile = member.disk.stat(`${snapDir}/db`)?.isDirectory === false;
        const { epoch } = member.disk;
        member.disk.crashAt = member.disk.operations + k;
        const done = await run(member);
        const crashed = member.disk.epoch !== epoch;
        if (crashed) crashes++;
        else {
          expect(done).toBe(true);
          member.disk.kill();
        }
        // A file must exist at `db` at all times, unless it was unreadable and moved to `db.damaged`.
        if (hadFile && member.disk.stat(`${snapDir}/db.damaged`) === undefined)
          expect(member.disk.stat(`${snapDir}/db`)?.isDirectory, `${name}, operation ${k}`).toBe(false);
        await expectWhole(member, `${name}, operation ${k}`);
        if (!crashed) break;
      }
      expect(crashes).toBeGreaterThan(5);
      expect(crashes).toBeLessThan(stepsMax - 1);
    },
    120_000,
  );
});
