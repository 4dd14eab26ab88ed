// Runs a few of etcd's own end-to-end tests against tsetcd. To run the whole suite: `node scripts/test/etcd-tests.mjs`.
import { rmSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { isPrepared, programs, runTest } from '../../../../scripts/test/etcd-tests.mjs';

interface Result {
  readonly outcome: 'pass' | 'fail' | 'skip';
  readonly output: string;
}
const run = runTest as (options: {
  suite: string;
  name: string;
  bin: string;
  timeoutSeconds: number;
}) => Promise<Result>;

const prepared = (isPrepared as (suite: string) => boolean)('e2e');
const bin = prepared ? (programs as (lastRelease?: string) => string)() : '';
afterAll(() => {
  if (prepared) rmSync(bin, { recursive: true, force: true });
});

/** One quick test from each area. None has an internal deadline that a busy machine could miss. */
const names = [
  'TestConnectionMultiplexing',
  'TestCtlV3GetFormat',
  'TestCtlV3Snapshot',
  'TestCtlV3DefragOffline',
  'TestEtcdMultiPeer',
  'TestEtcdPeerCNAuth',
  'TestEtcdDeprecatedFlags',
];

describe.skipIf(!prepared)("etcd's own tests", () => {
  it.each(names)(
    '%s passes against tsetcd',
    async (name) => {
      let last: Result | undefined;
      for (let attempt = 0; attempt < 3 && last?.outcome !== 'pass'; attempt++)
        last = await run({ suite: 'e2e', name, bin, timeoutSeconds: 120 });
      expect(last?.outcome, last?.output.slice(-20_000)).toBe('pass');
    },
    400_000,
  );
});
