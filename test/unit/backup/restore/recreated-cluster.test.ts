import { describe, expect, it } from 'vitest';
import { formatSegmentName } from '../../../../src/backup/continuous/segment.ts';
import { refuseRecreatedCluster } from '../../../../src/backup/restore/recreated-cluster.ts';
import { RestoreGraph } from '../../../../src/backup/restore/restore-planner.ts';

const older = { name: 'older', sha256: 'a', history: 'lost', timeMs: 1000, revision: 50, trace: { index: 60 } };
const newest = { name: 'newest', sha256: 'b', history: 'new', timeMs: 9000, revision: 5, trace: { index: 7 } };
/** A continuous backup that began with an empty store, and reaches revision 50. */
const chain = { ...older, revision: 1, line: '0000000a', trace: { index: 4 } };
const segment = { name: formatSegmentName({ chainId: chain.line, from: 2, to: 50, timeMs: 2000 }) };

function check(backups) {
  const graph = new RestoreGraph(backups, [segment]);
  const [best, ...others] = backups.map((backup) => graph.pathFrom(backup));
  refuseRecreatedCluster(graph, best, others);
}

describe('refuseRecreatedCluster', () => {
  it.each([
    ['had writes before its first backup', [newest, older]],
    ["seems to contain the lost cluster's empty backup", [{ ...newest, contains: 'a' }, chain]],
    ["seems to continue the lost cluster's empty backup", [{ ...newest, history: 'lost' }, chain]],
  ])('names the flags for both clusters if the new one %s', (_, backups) => {
    expect(() => check(backups)).toThrow(/--backup=older --revision=50 .* --backup=newest --revision=5 /);
  });

  it.each([
    ['is the only one', [newest]],
    ['has reached the revision of the older one', [newest, { ...older, revision: 5 }]],
    ['has too few raft entries for its revisions', [{ ...newest, trace: { index: 6 } }, older]],
    [
      'had too few raft entries at an earlier backup',
      [newest, { ...newest, timeMs: 8000, trace: { index: 3 } }, older],
    ],
    [
      "contains the older one's data",
      [
        { ...newest, contains: 'a' },
        { ...chain, revision: 2 },
      ],
    ],
    ['has a backup from a wrong clock', [newest, { ...older, history: 'new' }]],
    ['has no recorded raft index', [{ ...newest, trace: undefined }, older]],
  ])('accepts the newest history if it %s', (_, backups) => {
    expect(() => check(backups)).not.toThrow();
  });
});
