// Tests which base backup a restore starts from when several backups and chains are available.
import { expect, it } from 'vitest';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { formatSegmentName } from '../../../../src/backup/continuous/segment.ts';
import { adviseOnRestorePlan } from '../../../../src/backup/restore/restore-advice.ts';
import { planRestore, RestoreGraph } from '../../../../src/backup/restore/restore-planner.ts';
import { chooseBase } from '../../../support/backup/restore-plans.ts';

const minute = 60_000;
const start = Date.UTC(2026, 5, 1);
const entry = (name: string, revision: number, at: number, more: Partial<Manifest> = {}): Manifest =>
  ({ name, revision, timeMs: start + at * minute, clusterId: 'c', history: 'h', ...more }) as Manifest;
const changes = (
  line: string,
  from: number,
  to: number,
  at: number,
): { name: string; bytes: number; changedMs: number } => ({
  name: formatSegmentName({ chainId: line, from, to, timeMs: start + at * minute }),
  bytes: 1,
  changedMs: 0,
});
const [a, b] = ['0000000a', '0000000b'] as const;

/** Returns the name and restore flags of the backup that the planner chooses. */
function taken(files: ReturnType<typeof changes>[], at: number | undefined, ...entries: Manifest[]): string[] {
  const graph = new RestoreGraph(entries, files);
  const [{ base }] = planRestore(
    graph,
    { clusterId: '', atMs: at === undefined ? undefined : start + at * minute },
    '',
  );
  const { revision } = graph.pathFrom(base);
  return [base.name, revision > base.revision ? `--backup=${base.name} --revision=${revision}` : '--backup'];
}

it('the restore planner prefers a backup chain that extends past a newer manual backup', () => {
  const files = [changes(a, 11, 20, 30), changes(a, 21, 30, 70)];
  const [hand, first] = [entry('hand', 15, 20), entry('first', 10, 0, { line: a })];
  for (const at of [undefined, 25, 80])
    expect(taken(files, at, hand, first)).toEqual(['first', '--backup=first --revision=30']);
  // The chain is still preferred if the continuous backup's clock is behind, so that its changes look older.
  expect(taken([changes(a, 11, 20, 14)], undefined, hand, first)[0]).toBe('first');
  expect(taken([changes(a, 11, 15, 14)], undefined, hand, first)).toEqual(['hand', '--backup']);
  // The clock of the machine that took the manual backup was ahead.
  const ahead = entry('ahead', 15, 99_999);
  const latest = (nowMs = Infinity): string =>
    chooseBase({ entries: [ahead, first], problems: [] }, '', { clusterId: '', nowMs }, files).name;
  expect([latest(start + 71 * minute), latest()]).toEqual(['first', 'ahead']);
  for (const other of [{ history: 'i' }, { corrupt: true }])
    expect(taken(files, undefined, hand, entry('first', 10, 0, { line: a, ...other }))[0]).toBe('hand');
});

it("the restore planner prefers a healthy chain to a corrupt member's backup if it reaches as far", () => {
  const [corrupt, intact] = [entry('corrupt', 15, 20, { line: a, corrupt: true }), entry('sound', 10, 0, { line: a })];
  const files = [changes(a, 11, 20, 30), changes(a, 21, 30, 70)];
  for (const at of [undefined, 25, 80]) {
    expect(taken(files, at, corrupt, intact)[0]).toBe('sound');
    expect(taken(files, at, { ...corrupt, line: undefined } as unknown as Manifest, intact)[0]).toBe('sound');
  }
  // The corrupt member's backup is chosen if nothing else contains its last changes.
  expect(taken([changes(a, 11, 14, 10)], undefined, corrupt, intact)[0]).toBe('corrupt');
});

it('the restore planner uses a chain even if some of its segments have wrong timestamps', () => {
  const [hand, first] = [entry('hand', 15, 20), entry('first', 10, 0, { line: a })];
  const year = 366 * 24 * 60;
  const now = start + 100 * minute;
  const latest = (at: number | undefined, ...files: ReturnType<typeof changes>[]): string =>
    chooseBase(
      { entries: [hand, first], problems: [] },
      '',
      { clusterId: '', nowMs: now, atMs: at === undefined ? undefined : start + at * minute },
      files,
    ).name;
  for (const wrong of [year, -year])
    for (const at of [undefined, 50, 80]) {
      expect(
        latest(at, changes(a, 11, 12, wrong), changes(a, 13, 20, 40), changes(a, 21, 30, 70)),
        `${wrong} ${at}`,
      ).toBe('first');
      expect(latest(at, changes(a, 11, 20, 40), changes(a, 21, 30, wrong)), `${wrong} ${at}`).toBe('first');
    }
});

it('the restore planner picks the chain that ran longest, not one that ended before a newer backup', () => {
  const [second, first] = [entry('second', 12, 10, { line: b }), entry('first', 10, 0, { line: a })];
  const files = [changes(b, 13, 20, 30), changes(a, 11, 40, 70)];
  expect(taken(files, undefined, second, first)[0]).toBe('first');
  expect(taken(files, 20, second, first)[0]).toBe('second');
  expect(taken([changes(a, 11, 40, 9)], undefined, second, first)[0]).toBe('second');
});

it('the restore planner prefers a chain that continued after a backup of unproven lineage', () => {
  const trace = (index: number): Partial<Manifest> => ({
    trace: { term: 2, index, compacted: 0, below: 0, keys: '', tail: '' },
  });
  const [hand, first] = [
    entry('hand', 15, 600, { history: 'i', ...trace(30) }),
    entry('first', 10, 0, { line: a, ...trace(20) }),
  ];
  expect(taken([changes(a, 11, 40, 700)], undefined, hand, first)[0]).toBe('first');
  expect(taken([changes(a, 11, 40, 599)], undefined, hand, first)[0]).toBe('hand');
});

it('the restore planner uses a backup from a member without a leader, unless the one before has more writes', () => {
  const before = entry('before', 20, 0);
  expect(taken([], undefined, entry('alone', 20, 5, { leaderless: true }), before)[0]).toBe('alone');
  expect(taken([], undefined, entry('alone', 19, 5, { leaderless: true }), before)[0]).toBe('before');
  expect(taken([], undefined, entry('alone', 19, 5, { leaderless: true }))[0]).toBe('alone');
  const restored = entry('restored', 19, 5, { leaderless: true, history: 'another' });
  expect(taken([], undefined, restored, before)[0]).toBe('restored');
});

it('the restore advice blames a clock for a later backup that is ignored, unless its member had no leader', () => {
  const base = entry('base', 20, 0, { sha256: 'a' });
  const advise = (leaderless: boolean): string[] => {
    const graph = new RestoreGraph([entry('later', 19, 5, { sha256: 'b', leaderless }), base], [], start + minute);
    return adviseOnRestorePlan(graph, { clusterId: '' }, base, []);
  };
  expect(advise(false)).toEqual([expect.stringContaining('later is ignored: it is dated in the future')]);
  expect(advise(true)).toEqual([]);
});
