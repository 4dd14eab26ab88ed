// Tests how flags and the cluster version configure the replicated state, such as the minimum lease TTL and lease
// checkpoints.
import { afterEach, describe, expect, it } from 'vitest';
import { Lease as LeaseCodec } from '../../../../src/api/gen/leasepb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { PasswordWorker } from '../../../../src/host/password-worker.ts';
import { RealRandom } from '../../../../src/host/real-random.ts';
import { createTokenProvider } from '../../../../src/server/auth/create-token-provider.ts';
import { parseAuthTokenOptions } from '../../../../src/server/auth/token-options.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { formatMemberJson } from '../../../../src/server/membership/member-json.ts';
import { ServerMetrics } from '../../../../src/server/observe/server-metrics.ts';
import { CurrentStore } from '../../../../src/server/start/current-store.ts';
import { openReplicatedState, type ReplicatedState } from '../../../../src/server/start/replicated-state.ts';
import type { CleanupStack } from '../../../../src/server/start/cleanup-stack.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { configFromArgs } from '../bootstrap/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import type { ServerOptions } from '../../../../src/server/server-types.ts';

const undo: CleanupStack = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

interface Opened {
  readonly state: ReplicatedState;
  readonly backend: LogBackend;
  readonly clock: FakeClock;
}

function open(args: readonly string[] = [], fill: (backend: LogBackend) => void = () => undefined): Opened {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  const paths = resolveDataDirPaths({ dataDir: 'data', walDir: '' });
  disk.mkdir(paths.snapDir, 0o700);
  const random = new RealRandom();
  const readFile = (): never => {
    throw new Error('no files');
  };
  const server = {
    config: configFromArgs(args),
    disk,
    clock,
    log: silentLog,
    hasher: new PasswordWorker(),
    tokens: createTokenProvider(parseAuthTokenOptions('simple'), { clock, random, simpleTtlMs: 300_000, readFile }),
  } as unknown as ServerOptions;
  const store = new CurrentStore({
    server,
    paths,
    metrics: new ServerMetrics('basic', clock),
    onFatal: () => undefined,
  });
  const { backend } = store;
  undo.push(() => backend.abandon());
  fill(backend);
  return { state: openReplicatedState({ server, store, backend, memberId: 1n, clusterId: 2n }, undo), backend, clock };
}

describe('lease configuration', () => {
  it.each([
    [[], 2],
    [['--heartbeat-interval=500', '--election-timeout=5000'], 8],
  ])('flags %j give a minimum TTL of %i s, or 1.5 election timeouts', (args, ttl) => {
    expect(open(args).state.lessor.grant(7n, 1).lease?.ttl).toBe(ttl);
  });

  const gates = (...names: readonly string[]): string[] => [
    `--feature-gates=${names.map((name) => `${name}=true`).join(',')}`,
  ];
  it.each<[string | undefined, string[], number]>([
    [undefined, [], 0],
    ['3.5.0', [], 0],
    ['3.6.0', [], 40],
    ['3.7.0', [], 40],
    [undefined, gates('LeaseCheckpoint'), 0],
    [undefined, gates('LeaseCheckpoint', 'LeaseCheckpointPersist'), 40],
  ])('cluster version %s with flags %j persists a checkpointed TTL of %i', (version, args, kept) => {
    const { state, backend } = open(args, (b) => {
      if (version !== undefined) b.put('cluster', utf8Bytes('clusterVersion'), utf8Bytes(version));
    });
    state.lessor.grant(7n, 100);
    state.lessor.checkpoint(7n, 40);
    expect(backend.entries('lease').map(([, value]) => LeaseCodec.decode(value).RemainingTTL)).toEqual([kept]);
  });

  it('checkpoints are due after five minutes only with the LeaseCheckpoint gate', () => {
    for (const [args, due] of [
      [[], []],
      [gates('LeaseCheckpoint'), [{ id: 7n, remainingTtl: 700 }]],
    ] as const) {
      const { state, clock } = open(args);
      state.lessor.promote(0);
      state.lessor.grant(7n, 1000);
      clock.now += 299_999;
      expect(state.lessor.checkpointsDue(10)).toEqual([]);
      clock.now += 1;
      expect(state.lessor.checkpointsDue(10)).toEqual(due);
    }
  });
});

it('a corrupt row is skipped by a single member, but awaits repair in a larger cluster', () => {
  const error = new StoreCorruptError({ path: '/db', offset: 1, what: 'x' });
  const withMembers = (...ids: readonly bigint[]): ReplicatedState =>
    open([], (b) => {
      for (const id of ids)
        b.put(
          'members',
          utf8Bytes(id.toString(16)),
          utf8Bytes(formatMemberJson({ id, name: '', peerUrls: [], clientUrls: [], isLearner: false })),
        );
    }).state;
  const [alone, member] = [withMembers(1n).corruptRows, withMembers(1n, 3n).corruptRows];
  const known = new StoreCorruptError({ path: '/db', offset: 1, what: 'x', revision: { main: 5, sub: 0 } });
  expect([alone.met(known), alone.met(known, 'apply')]).toEqual(['unavailable', 'unavailable']);
  for (const met of [error, known]) {
    expect(member.met(met)).toBe('repairing');
    expect(member.met(met, 'apply')).toBe('repairing');
  }
});
