// Tests which change segments lead from a base backup to a point in time, and which segments retention may delete.
import { expect, it } from 'vitest';
import * as backups from '../../../../src/backup/backups.ts';
import { describeOrphanedChains } from '../../../../src/backup/continuous/verify-chains.ts';
import { planChainRetention } from '../../../../src/backup/retention/chain-retention.ts';
import {
  findChainsMissingManifest,
  groupSegmentsByChain,
  contiguousSegmentsAfter,
} from '../../../../src/backup/continuous/chain.ts';
import {
  chainStateFileName,
  formatChainState,
  buildChainState,
} from '../../../../src/backup/continuous/chain-state.ts';
import { formatSegmentName } from '../../../../src/backup/continuous/segment.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import {
  backupDataFileName,
  type Manifest,
  manifestFileName,
  encodeManifest,
  newBackupId,
} from '../../../../src/backup/catalog.ts';
import type { StorageFileInfo } from '../../../../src/backup/storage/storage.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';
import { random } from '../../../support/random.ts';
import { findExpiredFiles, pruneBackups } from '../../../../src/backup/retention/prune.ts';

const day = 86_400_000;
const now = Date.UTC(2026, 5, 1);
const line = '0a1b2c3d';
const file = (from: number, to: number, timeMs = now, of = line): StorageFileInfo => ({
  name: formatSegmentName({ chainId: of, from, to, timeMs }),
  bytes: 1,
  changedMs: 0,
});
const spans = (files: readonly StorageFileInfo[], after: number): string =>
  contiguousSegmentsAfter(groupSegmentsByChain(files).get(line) ?? [], after)
    .map(({ from, to }) => `${from}-${to}`)
    .join(' ');

it('a backup chain follows overlapping segments and stops at a gap', () => {
  expect(spans([file(11, 20), file(1, 10), file(31, 40)], 4)).toBe('1-10 11-20');
  expect(spans([file(1, 10), file(11, 20)], 20)).toBe('');
  expect(spans([file(1, 10), file(8, 15), file(11, 20), file(16, 17), file(16, 30), file(21, 25)], 3)).toBe(
    '1-10 11-20 16-30',
  );
  expect(spans([file(5, 10)], 3)).toBe('');
});

it('a backup chain reaches the highest revision that any path through its segments does', () => {
  const next = random(1);
  for (let round = 0; round < 300; round++) {
    const files = Array.from({ length: 12 }, () => {
      const from = 1 + Math.floor(next() * 40);
      return file(from, from + Math.floor(next() * 8));
    });
    const after = Math.floor(next() * 20);
    const has = new Set(
      groupSegmentsByChain(files)
        .get(line)
        ?.flatMap(({ from, to }) => Array.from({ length: to - from + 1 }, (_, i) => from + i)),
    );
    let end = after;
    while (has.has(end + 1)) end++;
    const way = contiguousSegmentsAfter(groupSegmentsByChain(files).get(line) ?? [], after);
    expect(way.at(-1)?.to ?? after).toBe(end);
    for (const [i, piece] of way.entries()) expect(piece.from).toBeLessThanOrEqual((way[i - 1]?.to ?? after) + 1);
  }
});

const base = (name: string, revision: number, timeMs: number, of = line): Manifest =>
  ({ name, revision, timeMs, line: of, clusterId: 'c' }) as unknown as Manifest;

it('chain retention keeps point-in-time recovery for the shortest --keep period', () => {
  const days = Array.from({ length: 10 }, (_, i) => i);
  const entries = days.map((i) => base(`day ${i}`, i * 10, now - (9 - i) * day));
  const files = days.map((i) => file(i * 10 + 1, i * 10 + 10, now - (9 - i) * day + day / 2));
  const needs = planChainRetention(entries, files, [
    { unit: 'd', count: 3 },
    { unit: 'w', count: 4 },
  ]);
  expect([...needs.bases]).toEqual(['day 6', 'day 7', 'day 8', 'day 9']);
  expect(needs.expired.map((piece) => piece.to)).toEqual([10, 20, 30, 40, 50, 60]);
});

it('chain retention names the last base of a chain that ended before the window', () => {
  const days = Array.from({ length: 5 }, (_, i) => base(`day ${i}`, 40 + i, now - i * day, '11111111'));
  const plan = planChainRetention(
    [base('ended', 5, now - 9 * day), ...days],
    [file(6, 30, now - 9 * day)],
    [{ unit: 'd', count: 2 }],
  );
  expect([...plan.outlived]).toEqual(['ended']);
});

it('chain retention keeps the latest state of every chain, whatever its timestamps', () => {
  const other = '11111111';
  const entries = [
    base('lost', 5, now - 900 * day),
    base('old', 7, now - 800 * day, other),
    base('new', 90, now + 500 * day, other),
  ];
  const files = [
    file(6, 30, now - 900 * day),
    file(8, 95, now, other),
    file(96, 99, now - 700 * day, other),
    file(3, 9, now, '22222222'),
  ];
  const needs = planChainRetention(entries, files, [{ unit: 'h', count: 1 }]);
  expect([...needs.bases]).toEqual(expect.arrayContaining(['lost', 'new']));
  // Nothing expires. The second chain's first segment starts before that chain's newest base backup, but is kept
  // because it also holds later revisions.
  expect(needs.expired).toEqual([]);
});

it('chain retention keeps the recovery window if the clock was years ahead for a day', () => {
  const days = Array.from({ length: 5 }, (_, i) => i);
  const entries = [...days.map((i) => base(`day ${i}`, i * 10, now + i * day)), base('ahead', 55, now + 1000 * day)];
  const files = [
    ...days.map((i) => file(i * 10 + 1, i * 10 + 10, now + i * day + day / 2)),
    file(51, 60, now + 1000 * day),
  ];
  expect(planChainRetention(entries, files, [{ unit: 'd', count: 7 }]).expired).toEqual([]);
  expect([...planChainRetention(entries, files, [{ unit: 'd', count: 2 }]).bases]).toEqual([
    'day 2',
    'day 3',
    'day 4',
    'ahead',
  ]);
});

it('chain retention keeps the recovery window if the clock was briefly behind or ahead', () => {
  const days = Array.from({ length: 8 }, (_, i) => i);
  const files = days.map((i) => file(i * 10 + 1, i * 10 + 10, now + i * day + day / 2));
  const entries = days.map((i) => base(`day ${i}`, i * 10, now + i * day));
  const keep = [{ unit: 'd', count: 3 } as const];
  const kept = ['day 4', 'day 5', 'day 6', 'day 7'];
  expect([...planChainRetention(entries, files, keep).bases]).toEqual(kept);
  const behind = [...entries, base('behind', 75, now - 400 * day)];
  expect([...planChainRetention(behind, files, keep).bases]).toEqual([...kept, 'behind']);
  expect(planChainRetention(behind, files, keep).expired.map(({ to }) => to)).toEqual([10, 20, 30, 40]);
  const ahead = entries.map((e) =>
    e.revision === 50 || e.revision === 60 ? { ...e, timeMs: e.timeMs + 30 * day } : e,
  );
  expect([...planChainRetention(ahead, files, keep).bases]).toEqual(kept);
});

it('chain retention keeps a 3-day window for 60 days when one backup in five is misdated', () => {
  const next = random(7);
  const below = (n: number): number => Math.floor(next() * n);
  let files: StorageFileInfo[] = [];
  let entries: Manifest[] = [];
  const madeMs: number[] = [now];
  for (let hour = 0, from = 1; hour < 60 * 24; hour += 6) {
    const timeMs = now + hour * 3_600_000;
    const isWrong = hour > 0 && below(5) === 0;
    const clockMs = timeMs + (isWrong ? (below(2) === 0 ? -1 : 1) * (20 + below(500)) * day : 0);
    if (hour % 24 === 0) entries = [...entries, base(`hour ${hour}`, from - 1, clockMs)];
    const to = from + below(5);
    for (let i = from; i <= to; i++) madeMs[i] = timeMs;
    files = [...files, file(from, to, timeMs)];
    from = to + 1;
    const { bases, expired: gone } = planChainRetention(entries, files, [{ unit: 'd', count: 3 }]);
    entries = entries.filter((e) => bases.has(e.name));
    files = files.filter(({ name }) => !gone.some((piece) => piece.name === name));
    const pieces = groupSegmentsByChain(files).get(line) ?? [];
    const ends = entries.map(
      (e) => [e.revision, contiguousSegmentsAfter(pieces, e.revision).at(-1)?.to ?? e.revision] as const,
    );
    for (let revision = to; revision > 0 && (madeMs[revision] ?? 0) > timeMs - 3 * day; revision--)
      if (!ends.some(([first, last]) => first <= revision && revision <= last))
        throw new Error(`hour ${hour}: revision ${revision} is lost`);
  }
  // Old backups and segments are still deleted eventually.
  expect([entries.length, files.length].every((n) => n < 60)).toBe(true);
});

it('chain retention keeps the segments that follow a backup without a manifest', async () => {
  const lone = 'etcd-20260102T030405Z-0000000a.db';
  const storage = new MemoryStorage('place', () => 0);
  const state = {
    ...buildChainState(new ChainTailChecksums(20), false, { clusterId: 'c', timeMs: now, nonRevisionEntries: 0 }),
    bases: [lone],
  };
  storage.put(chainStateFileName(line), Buffer.from(formatChainState(state)));
  const entries = [base('next', 20, now)];
  const needs = async (): Promise<number> => {
    const incomplete = await findChainsMissingManifest(storage, await storage.list(), entries);
    return planChainRetention(entries, [file(6, 20, now - 9 * day)], [{ unit: 'd', count: 1 }], incomplete).expired
      .length;
  };
  expect(await needs()).toBe(1);
  storage.put(lone, Buffer.from('x'));
  expect(await needs()).toBe(0);
});

it('chain retention keeps a base backup whose rebuilt manifest lacks the chain ID', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const [first] = [now, now + 10 * day].map((timeMs, i) => {
    const id = newBackupId(timeMs);
    const name = backupDataFileName(id);
    const fields = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: String(i), bytes: 1 };
    storage.put(name, Buffer.from('x'));
    const manifest = { ...fields, format: 1, name, time: new Date(timeMs).toISOString(), timeMs, revision: 5 + i };
    storage.put(manifestFileName(id), encodeManifest(manifest as Manifest));
    return name;
  });
  const findExpired = async (): Promise<string[]> => {
    const options = { clusterId: '', report: () => undefined };
    const { entries } = await findExpiredFiles(backups, storage, [{ unit: 'd', count: 1 }], options);
    return entries.map(({ name }) => name);
  };
  expect(await findExpired()).toEqual([first]);
  storage.put(file(6, 20, now).name, Buffer.from('x'));
  expect(await findExpired()).toEqual([]);
});

it('pruneBackups counts removed segments even when it keeps every full backup', async () => {
  const storage = new MemoryStorage('place', () => 0);
  for (const [i, timeMs] of [now, now + 10 * day, now + 11 * day].entries()) {
    const stem = newBackupId(timeMs);
    const ids = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: String(i) };
    storage.put(backupDataFileName(stem), Buffer.from('x'));
    storage.put(
      manifestFileName(stem),
      encodeManifest({
        ...ids,
        name: backupDataFileName(stem),
        time: new Date(timeMs).toISOString(),
        revision: 10 + i * 10,
        bytes: 1,
        line,
      }),
    );
  }
  storage.put(file(11, 20, now + day).name, Buffer.from('x'));
  expect(
    await pruneBackups(backups, storage, backups.parseRetentionRules(['1d', '4w']), {
      clusterId: 'c',
      report: () => undefined,
    }),
  ).toBe(1);
  expect([...storage.files.keys()].filter((name) => name.endsWith('.db'))).toHaveLength(3);
});

it('pruning says why it keeps the end of a chain that was not resumed', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const [ended] = [-9, -8, -1, 0].map((days, i) => {
    const timeMs = now + days * day;
    const id = newBackupId(timeMs);
    const name = backupDataFileName(id);
    const fields = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: String(i), bytes: 1 };
    const position = { time: new Date(timeMs).toISOString(), revision: 5 + 40 * i, line: i === 0 ? line : '11111111' };
    storage.put(name, Buffer.from('x'));
    storage.put(manifestFileName(id), encodeManifest({ ...fields, ...position, name }));
    return name;
  });
  storage.put(file(6, 30, now - 9 * day).name, Buffer.from('x'));
  const lines: string[] = [];
  await pruneBackups(backups, storage, [{ unit: 'd', count: 2 }], { clusterId: '', report: (l) => lines.push(l) });
  expect(lines.filter((l) => l.startsWith('kept'))).toEqual([
    `kept ${ended} and its changes: they end a continuous backup that was not resumed\n`,
  ]);
  expect([...storage.files.keys()]).toContain(ended);
});

it('chain retention keeps the segments before the backup of a corrupt member', () => {
  const entries = [base('sound', 5, now), { ...base('corrupt', 20, now + day), corrupt: true }];
  const files = [file(6, 20, now + day - 1), file(21, 30, now + 9 * day), file(31, 40, now + 10 * day)];
  const needs = planChainRetention(entries, files, [{ unit: 'd', count: 1 }]);
  expect([[...needs.bases], needs.expired]).toEqual([['sound', 'corrupt'], []]);
});

it('chain retention expires the old backups of an idle cluster', () => {
  const entries = Array.from({ length: 30 }, (_, i) => base(`day ${i}`, 5, now + i * (day + 1000))).reverse();
  expect([...planChainRetention(entries, [], [{ unit: 'd', count: 2 }]).bases].sort()).toEqual([
    'day 27',
    'day 28',
    'day 29',
  ]);
});

it('chain retention expires old backups at any time of day when --keep is a day or less', () => {
  const days = Array.from({ length: 9 }, (_, i) => i);
  const entries = days.map((i) => base(`day ${i}`, i * 10, now + i * (day + 1000) + 0.6 * day));
  for (const files of [[], days.slice(0, 8).map((i) => file(i * 10 + 1, i * 10 + 10, now + (i + 1.5) * day))])
    for (const rule of [
      { unit: 'h', count: 1 } as const,
      { unit: 'h', count: 12 } as const,
      { unit: 'd', count: 1 } as const,
    ])
      expect([...planChainRetention(entries, files, [rule]).bases].length, JSON.stringify(rule)).toBeLessThanOrEqual(3);
});

it('chain retention keeps a base backup whose first segment is not yet written', () => {
  const entries = [base('first', 5, now - 1000), base('second', 9, now)];
  expect([...planChainRetention(entries, [], [{ unit: 'h', count: 1 }]).bases]).toEqual(['first', 'second']);
});

it('describeOrphanedChains reports segments that have no listed base backup', () => {
  const files = [file(6, 9), file(10, 12)];
  expect(describeOrphanedChains(files, [base('other', 5, now, '11111111')])).toEqual([
    `changes from revision 6 to 12 cannot be restored: no listed backup leads to them; if the full backup that they follow has lost its .json manifest, run \`backup relist\` and add "line": "${line}" to the new manifest`,
  ]);
  expect(describeOrphanedChains(files, [base('first', 5, now)])).toEqual([]);
});

it('chain retention ends the recovery window at the present if backups are future-dated', () => {
  const days = [-7, 358, 359, -3, -2, -1, 0];
  const entries = days.map((offset, i) => base(`day ${offset}`, i * 10, now + offset * day));
  const { bases } = planChainRetention(entries, [], [{ unit: 'd', count: 1 }], new Set(), now);
  expect([...bases]).toEqual(['day -1', 'day 0']);
});

it("chain retention keeps the window's first base backup if the next one is future-dated", () => {
  const entries = [base('needed', 10, now - 3 * day), base('ahead', 20, now + 300 * day)];
  const files = [file(11, 20, now - 2.5 * day), file(21, 30, now - 2 * day), file(31, 40, now)];
  const { bases, expired } = planChainRetention(entries, files, [{ unit: 'd', count: 1 }], new Set(), now);
  expect({ bases: [...bases], expired }).toEqual({ bases: ['needed', 'ahead'], expired: [] });
});
