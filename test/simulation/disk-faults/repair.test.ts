/** Tests the scrub, and what members do when the repair of a corrupt record needs more than one healthy peer. */
import { describe, expect, it } from 'vitest';
import { Auth, Cluster, KV, Maintenance } from '../../../src/api/gen/methods.ts';
import { silentLog } from '../../../src/base/log.ts';
import { migrateToEtcd } from '../../../src/server/offline/migrate-data-dir.ts';
import { SkippedCorruptionReporter } from '../../../src/server/offline/salvage.ts';
import type { Machine } from '../machine.ts';
import { serves } from '../scenario.ts';
import { type FaultKind, findInSegments, injectFault, readFile } from './faults.ts';
import { History } from './history.ts';
import { Rig } from './rig.ts';

const unrepaired = 'tsetcd_store_unrepaired_records';
const repaired = 'tsetcd_store_repaired_records_total';
const scrubbedAt = 'tsetcd_store_scrub_completed_timestamp_seconds';
const scrubMs = 10_000;
const nothing = { wrong: [], failed: [] };

/** Starts members whose keys `key/0` to `key/59` are only on their disks, in a rewritten segment. */
async function setUp(size: number, flags: readonly string[] = []) {
  const [rig, history] = [new Rig(1, size), new History()];
  const [a, b, c] = rig.machines as [Machine, Machine, Machine];
  await rig.start(...rig.machines);
  for (const key of ['junk', 'junk']) await history.put(rig, a, key, 'junk');
  for (let i = 0; i < 60; i++) await history.put(rig, a, `key/${i}`, `value ${i}.`.padEnd(250, 'x'));
  await history.compact(rig, a, 60);
  for (const machine of rig.machines) await rig.call(machine, Maintenance.defragment, {});
  for (const machine of rig.machines) await rig.stop(machine);
  for (const machine of rig.machines) machine.extraFlags = flags;
  await rig.start(...rig.machines);
  return { rig, history, a, b, c };
}

const damage = ({ disk }: Machine, kind: FaultKind, text: string): void =>
  injectFault(disk, kind, findInSegments(disk, text));
const alarmsOf = async (rig: Rig, machine: Machine) => (await rig.call(machine, Maintenance.alarm, {})).alarms;
const logged = (rig: Rig, text: string): boolean => rig.log.some((line) => line.includes(text));

/** A transaction whose result depends on the value of `key/7`. */
const dependentTxn = {
  compare: [{ key: Buffer.from('key/7'), target: 3, result: 0, value: Buffer.from('other') }],
  success: [{ requestPut: { key: Buffer.from('never') } }],
} as const;

describe('the scrub', { timeout: 60_000 }, () => {
  const flags = [`--scrub-interval=${scrubMs}ms`];

  it.each<FaultKind>(['flip', 'unreadable'])('repairs a record that nobody reads (%s)', async (kind) => {
    const { rig, a } = await setUp(3, flags);
    const { path } = findInSegments(a.disk, 'value 7.');
    const before = readFile(a.disk, path);
    damage(a, kind, 'value 7.');
    await rig.pass(2 * scrubMs);
    const now = findInSegments(a.disk, 'value 7.');
    // Only the headers differ.
    expect(now.path).not.toBe(path);
    expect(readFile(a.disk, now.path).includes(before.subarray(100, 10_000))).toBe(true);
    expect(rig.metric(a, unrepaired)).toBe(0);
    expect(rig.metric(a, repaired)).toBeGreaterThan(0);
    expect(rig.metric(a, scrubbedAt)).toBeGreaterThan(0);
  });

  it('only logs and counts a lost record of a single member, until a compaction removes it', async () => {
    const { rig, history, a } = await setUp(1, flags);
    damage(a, 'flip', 'value 7.');
    await rig.pass(3 * scrubMs);
    expect({ count: rig.metric(a, unrepaired), alarms: await alarmsOf(rig, a) }).toEqual({ count: 1, alarms: [] });
    expect(logged(rig, '"key":"key/7"')).toBe(true);
    await history.put(rig, a, 'key/7', 'again');
    await history.compact(rig, a, 0);
    expect(rig.metric(a, unrepaired)).toBe(0);
    await history.put(rig, a, 'last', 'x');
    expect(await history.compare(rig, a)).toEqual(nothing);
  });

  it.each(['restart', 'crash'])('has its count kept by a %s, without another pass', async (end) => {
    const { rig, a } = await setUp(1, flags);
    damage(a, 'flip', 'value 7.');
    await rig.pass(2 * scrubMs);
    if (end === 'crash') a.die('process');
    else await rig.stop(a);
    a.extraFlags = ['--scrub-interval=0'];
    await rig.start(a);
    await rig.pass(1000);
    expect({ count: rig.metric(a, unrepaired), alarms: await alarmsOf(rig, a) }).toEqual({ count: 1, alarms: [] });
  });

  it('ends no member when every copy of a record is corrupt', async () => {
    const { rig, history, a } = await setUp(3, flags);
    for (const machine of rig.machines) damage(machine, 'flip', 'value 7.');
    await rig.pass(4 * scrubMs);
    expect(rig.machines.map((machine) => rig.metric(machine, unrepaired))).toEqual([1, 1, 1]);
    await history.put(rig, a, 'other', 'x');
    expect({ exits: rig.exits.size, alarms: await alarmsOf(rig, a) }).toEqual({ exits: 0, alarms: [] });
  });

  it('reads nothing with an interval of 0', async () => {
    const { rig, a } = await setUp(1, ['--scrub-interval=0']);
    damage(a, 'flip', 'value 7.');
    await rig.pass(120_000);
    expect([rig.metric(a, unrepaired), rig.metric(a, scrubbedAt)]).toEqual([0, 0]);
  });
});

describe('a cluster whose third member is down', { timeout: 60_000 }, () => {
  it('repairs different faults on the two others', async () => {
    const { rig, history, a, b, c } = await setUp(3);
    await rig.stop(c);
    damage(a, 'zero', 'value 7.');
    damage(b, 'unreadable', 'value 40.');
    for (const machine of [a, b]) expect(await history.compare(rig, machine)).toEqual(nothing);
  });

  it('fails requests for a record that both others lack, and repairs it when the third is back', async () => {
    const { rig, history, a, b, c } = await setUp(3);
    await rig.stop(c);
    for (const machine of [a, b]) damage(machine, 'flip', 'value 7.');
    expect(await history.compare(rig, a)).toMatchObject({ wrong: [], failed: { length: 3 } });
    await expect(rig.call(a, KV.txn, dependentTxn)).rejects.toThrow('timed out');
    await rig.pass(15_000);
    expect(rig.exits.size).toBe(0);
    await rig.start(c);
    await rig.pass(5000);
    for (const machine of [a, b]) expect(await history.compare(rig, machine)).toEqual(nothing);
  });
});

describe('a record that no peer can supply', { timeout: 60_000 }, () => {
  it('ends a member that needs it, with the command that replaces the member', async () => {
    const { rig, a } = await setUp(3);
    for (const machine of rig.machines) damage(machine, 'flip', 'value 7.');
    await rig.call(a, KV.txn, dependentTxn).catch(() => undefined);
    await rig.runUntil(() => rig.exits.size > 0);
    expect([...rig.exits.values()][0]?.message).toMatch(/no other member has a copy.*tsetcd cluster replace/);
  });

  it('makes a leader whose transfer fails hand over to a voter that is up to date', async () => {
    const { rig, history, a, b, c } = await setUp(3);
    await rig.lead(a);
    await rig.stop(c);
    for (let i = 0; i < 100; i++) await history.put(rig, a, 'more', 'x');
    // Like an etcd member, `b` sends no single records.
    Object.assign(b.process?.server?.member.backend ?? {}, { rowCopy: () => undefined });
    damage(a, 'flip', 'value 7.');
    const joiner = await rig.addLearner(a);
    expect({ leader: rig.cluster.leader()?.name, exits: rig.exits.size }).toEqual({ leader: b.name, exits: 0 });
    expect(joiner.process?.server?.member.kv.currentRev).toBe(history.revision);
  });
});

it('a member that compacts away a corrupt row, which its peers no longer have, does not advise its replacement', async () => {
  const { rig, history, a, b, c } = await setUp(3);
  await rig.lead(b);
  await history.put(rig, b, 'key/7', 'again');
  await rig.stop(a);
  damage(a, 'flip', 'value 7.');
  await history.compact(rig, b, 0);
  await rig.pass(1000);
  for (const machine of [b, c]) await rig.call(machine, Maintenance.defragment, {});
  await rig.start(a);
  await rig.pass(90_000);
  await history.put(rig, a, 'last', 'x');
  expect({ isRepaired: logged(rig, 'segmentRepaired'), advises: logged(rig, 'recordLost') }).toEqual({
    isRepaired: true,
    advises: false,
  });
  expect(await history.compare(rig, a)).toEqual(nothing);
}, 60_000);

describe('a single member', { timeout: 60_000 }, () => {
  it.each([Maintenance.hashKV, Maintenance.hash])(
    'fails $path at a corrupt row, and logs it without an alarm',
    async (method) => {
      const { rig, a } = await setUp(1);
      damage(a, 'flip', 'value 7.');
      for (let i = 0; i < 2; i++) {
        await expect(rig.call(a, method, {})).rejects.toThrow('damaged on disk');
        await rig.pass(3000);
      }
      expect({ isLogged: logged(rig, '"key":"key/7"'), alarms: await alarmsOf(rig, a) }).toEqual({
        isLogged: true,
        alarms: [],
      });
    },
  );

  it('raises the alarm for a corrupt row if --corrupt-check-time is set', async () => {
    const { rig, a } = await setUp(1, ['--corrupt-check-time=1s']);
    damage(a, 'flip', 'value 7.');
    await rig.pass(5000);
    expect(await alarmsOf(rig, a)).toHaveLength(1);
  });

  it.each(['written', 'deleted'])('accepts a member once its corrupt key was %s and compacted', async (cure) => {
    const { rig, history, a } = await setUp(1);
    damage(a, 'flip', 'value 7.');
    // A compaction that keeps the row, and a refused member, leave no mark either.
    await history.compact(rig, a, 1);
    await expect(rig.call(a, Cluster.memberAdd, { peerURLs: ['http://other:2380'] })).rejects.toThrow('damaged rows');
    if (cure === 'written') await history.put(rig, a, 'key/7', 'again');
    else await history.delete(rig, a, 'key/7');
    await history.compact(rig, a, 0);
    await history.put(rig, a, 'last', 'x');
    await rig.pass(1000);
    expect({ count: rig.metric(a, unrepaired), alarms: await alarmsOf(rig, a) }).toEqual({ count: 0, alarms: [] });
    const joiner = await rig.addLearner(a);
    expect(await history.readEveryKey(rig, joiner)).toEqual(nothing);
  });

  it('still raises the alarm when a client reads a row that a hash has found', async () => {
    const { rig, a } = await setUp(1);
    damage(a, 'flip', 'value 7.');
    await rig.call(a, Maintenance.hashKV, {}).catch(() => undefined);
    await expect(rig.call(a, KV.range, { key: Buffer.from('key/7') })).rejects.toThrow('damaged on disk');
    await rig.pass(1000);
    expect(await alarmsOf(rig, a)).toHaveLength(1);
  });

  it('serves snapshots and watches, without an alarm, despite a corrupt commit record', async () => {
    const { rig, history, a } = await setUp(1);
    await history.put(rig, a, 'first', 'x');
    await rig.pass(500);
    const place = findInSegments(a.disk, 'TSCOMMIT');
    await history.put(rig, a, 'second', 'x');
    await rig.stop(a);
    injectFault(a.disk, 'flip', { ...place, offset: place.offset + 10 });
    await rig.start(a);
    expect(await history.compare(rig, a)).toEqual(nothing);
    expect({ count: rig.metric(a, unrepaired), alarms: await alarmsOf(rig, a) }).toEqual({ count: 0, alarms: [] });
  });

  it('ends a watch that would miss a corrupt event', async () => {
    const { rig, history, a } = await setUp(1);
    damage(a, 'flip', 'value 7.');
    expect(await history.compare(rig, a)).toMatchObject({
      wrong: [],
      failed: ['the watch was cancelled', expect.any(String), expect.any(String)],
    });
  });

  /** Kills the member after a password change and further writes, and flips a bit of that change. */
  async function crashAfterPasswordChange(beforeKill?: (rig: Rig, machine: Machine) => Promise<void>) {
    const { rig, history, a } = await setUp(1);
    await history.enableAuth(rig, a);
    await rig.pass(500);
    await rig.call(a, Auth.userChangePassword, { name: 'ann', password: 'later' });
    history.users.set('ann', { password: 'later', permission: 0 });
    for (let i = 0; i < 100; i++) await history.put(rig, a, 'more', 'x');
    await beforeKill?.(rig, a);
    await rig.pass(500);
    a.die('process');
    damage(a, 'flip', 'hash of later');
    await rig.start(a);
    return { rig, history, a };
  }

  it('replays a corrupt password change from its WAL, even if the raft snapshots before it are purged', async () => {
    const { rig, history, a } = await crashAfterPasswordChange(async (_rig, { disk }) => {
      const snapshots = disk.list('data/member/snap').filter((name) => name.endsWith('.snap'));
      for (const name of snapshots.slice(0, -1)) disk.unlink(`data/member/snap/${name}`);
    });
    expect(rig.metric(a, repaired)).toBe(1);
    expect(await history.compare(rig, a)).toEqual(nothing);
  });

  it('refuses to start if its WAL cannot replay that change, and the runbook warns of outdated users', async () => {
    // What was applied under a CORRUPT alarm cannot be repeated.
    const { rig, a } = await crashAfterPasswordChange(async (rig, machine) => {
      for (const action of [1, 2] as const)
        await rig.call(machine, Maintenance.alarm, { action, memberID: machine.memberId as bigint, alarm: 2 });
    });
    expect({ serves: serves(a), exit: rig.exits.get(a) }).toMatchObject({
      serves: false,
      exit: { reason: 'criticalEntriesLost' },
    });
    const lines: string[] = [];
    const salvage = new SkippedCorruptionReporter((line) => lines.push(line));
    const tool = { disk: a.disk, clock: rig.clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 1, salvage };
    await rig.settle(() => migrateToEtcd(tool, { dataDir: 'data', walDir: '', to: 'saved', toWalDir: '' }));
    expect(lines.join('\n')).toContain('users, passwords and permissions may be outdated');
  });
});
