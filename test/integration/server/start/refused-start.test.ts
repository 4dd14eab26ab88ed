// Tests failed starts on randomly built data directories. A failed start must change no file, and the member must start
// once the cause is removed.
// @module-tag long
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { withReason } from '../../../support/error-reason.ts';
import { random } from '../../../support/random.ts';
import { clock, type Member, startOn } from '../../../unit/server/bootstrap/harness.ts';
import { readDiskFile, writeDiskFile } from '../../../unit/server/offline/harness.ts';

type Files = ReadonlyMap<string, Uint8Array>;
const db = 'data/member/snap/db';

class Machine {
  disk = new FaultyDisk(clock);
  /** The number of acknowledged writes, each to its own key. */
  written = 0;

  files(dir = 'data'): Files {
    return new Map(
      this.disk.list(dir).flatMap((name) => {
        const path = `${dir}/${name}`;
        return this.disk.stat(path)?.isDirectory === true
          ? [...this.files(path)]
          : [[path, readDiskFile(this.disk, path)]];
      }),
    );
  }

  checksums(): string[] {
    return [...this.files()].map(([path, bytes]) => `${path} ${createHash('sha1').update(bytes).digest('hex')}`);
  }

  unpack(files: Files): void {
    for (const [path, bytes] of files) {
      this.disk.mkdir(path.slice(0, path.lastIndexOf('/')), 0o700);
      this.disk.removeTree(path);
      writeDiskFile(this.disk, path, bytes);
    }
  }

  reset(files: Files): void {
    this.disk = new FaultyDisk(clock);
    this.unpack(files);
  }

  start(...args: string[]): Promise<Member> {
    return startOn(this.disk, { args: ['--snapshot-count=5', ...args], sizes: { walSegmentBytes: 64 * 1024 } });
  }

  async expectAllData({ client }: Member): Promise<void> {
    for (let i = 0; i <= this.written; i++)
      expect(await client.getText(`k${i}`)).toBe(i < this.written ? 'v' : undefined);
  }

  async run(writes: number, end: 'stop' | 'defragment' | 'kill' = 'stop'): Promise<void> {
    const member = await this.start();
    await this.expectAllData(member);
    for (let i = 0; i < writes; i++) await member.client.put(`k${this.written++}`, 'v');
    if (end === 'defragment') {
      await member.client.put('overwritten', 'old');
      const { header } = await member.client.put('overwritten', 'new');
      await member.client.compact(header.revision, { physical: true });
      await member.server.member.backend.defragment();
    }
    const killed = this.files();
    await member.stop();
    if (end === 'kill') this.reset(killed);
  }

  /** Simulates a run of etcd, which leaves a newer bbolt file, WAL and raft snapshots beside the old store. */
  async runAsEtcd(writes: number): Promise<void> {
    await this.run(0);
    const own = [...this.files()].filter(([path]) => path.startsWith(`${db}.`));
    await this.run(writes);
    this.disk.removeTree(`${db}.store`);
    this.unpack(new Map(own));
  }

  /**
   * Starts the member with an unreadable file or extra flags. If the start fails, checks that no file changed and
   * returns the error. Otherwise, checks that the member has all its data.
   */
  async tryStart({ unreadable = '', code = 'EACCES', args = [] as string[] } = {}): Promise<unknown> {
    const before = this.checksums();
    let isReplaced = false;
    this.disk.fault = (op, path) => {
      isReplaced ||= op === 'rename' && path.endsWith('tmp-db-adopted') && unreadable.startsWith(`${db}.store/`);
      return op === 'open' && path === unreadable && !isReplaced ? code : undefined;
    };
    const result = await this.start(...args).catch((error: Error) => error);
    this.disk.fault = () => undefined;
    if (result instanceof Error) {
      expect(this.checksums(), result.message).toEqual(before);
      expect(result.message).not.toMatch(/remove|delete/i);
      return result;
    }
    await this.expectAllData(result);
    await result.stop();
    return undefined;
  }
}

it('start-up suggests --wal-dir when the WAL of a database that etcd changed is missing', async () => {
  const machine = new Machine();
  await machine.runAsEtcd(12);
  expect(await machine.tryStart({ args: ['--wal-dir=other'] })).toEqual(withReason('walMissing', '--wal-dir'));
  await machine.run(1);
});

it.each(['EACCES', 'EIO'])('start-up does not treat %s on the bbolt file as corruption', async (code) => {
  const machine = new Machine();
  await machine.runAsEtcd(12);
  expect(await machine.tryStart({ unreadable: db, code })).toMatchObject({ code, path: db });
  await machine.run(1);
});

it('start-up refuses a corrupt bbolt file when the store is outdated', async () => {
  const machine = new Machine();
  await machine.runAsEtcd(12);
  machine.unpack(new Map([[db, Buffer.alloc(16_384, 1)]]));
  expect(await machine.tryStart()).toMatchObject({ code: 'data-refused' });
});

it('a member starts from a data directory copy unpacked over a defragmented store', async () => {
  const machine = new Machine();
  await machine.run(2);
  const copy = machine.files();
  await machine.run(12, 'defragment');
  machine.unpack(copy);
  machine.written = 2;
  await machine.run(1);
});

it("start-up refuses another cluster's WAL even if its indexes and terms match the store", async () => {
  const machine = new Machine();
  await machine.run(0);
  const other = await machine.start('--data-dir=other', '--initial-cluster-token=other');
  await other.client.put('k0', 'of the other cluster');
  await other.stop();
  expect(await machine.tryStart({ args: ['--wal-dir=other/member/wal'] })).toEqual(withReason('walOfAnotherMember'));
  await machine.run(1);
});

it("start-up keeps the store when it refuses another cluster's bbolt file", async () => {
  const machine = new Machine();
  await machine.run(1);
  const other = await machine.start('--data-dir=other', '--initial-cluster-token=other');
  await other.client.put('k0', 'of the other cluster');
  await other.stop();
  machine.unpack(new Map([[db, readDiskFile(machine.disk, 'other/member/snap/db')]]));
  expect(await machine.tryStart()).toEqual(withReason('walOfAnotherMember'));
  machine.disk.removeTree(db);
  await machine.run(1);
});

const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const seeds = Array.from({ length: process.env['TSETCD_FULL'] === '1' ? 500 : 6 }, (_, i) => firstSeed + i);

it.each(seeds)('a refused start changes no file, and succeeds once its cause is removed: seed %i', async (seed) => {
  const next = random(seed);
  const pick = <T>(list: readonly T[]): T => list[Math.floor(next() * list.length)] as T;
  const machine = new Machine();
  const copies: { readonly files: Files; readonly written: number }[] = [];
  await machine.run(1);
  for (let step = 0; step < 12; step++) {
    const [life, writes] = [pick(['stop', 'defragment', 'kill', 'etcd'] as const), pick([0, 2, 12])];
    await (life === 'etcd' ? machine.runAsEtcd(writes) : machine.run(writes, life));
    const files = machine.files();
    copies.push({ files, written: machine.written });
    const path = pick([db, ...files.keys()].filter((name) => !name.endsWith('/lock')));
    const accident = pick(['wal-dir', 'unreadable', 'missing', 'old copy']);
    if (accident === 'wal-dir') expect(await machine.tryStart({ args: ['--wal-dir=other'] })).toBeDefined();
    else if (accident === 'unreadable') await machine.tryStart({ unreadable: path, code: pick(['EACCES', 'EIO']) });
    else if (accident === 'missing') {
      machine.disk.unlink(path);
      if (await machine.tryStart()) machine.unpack(new Map([...files].filter(([name]) => name === path)));
    } else {
      const copy = pick(copies);
      machine.unpack(copy.files);
      machine.written = copy.written;
      if (await machine.tryStart()) machine.reset(copy.files);
    }
  }
  await machine.run(0);
});
