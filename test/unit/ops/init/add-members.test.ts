// Tests the check of a changed peer URL, with simulated members and time.
import { afterEach, expect, it, vi } from 'vitest';
import { Cluster } from '../../../../src/api/gen/methods.ts';
import { Code, RpcError } from '../../../../src/api/status.ts';
import * as probes from '../../../../src/client/health/endpoint-probe.ts';
import { ScrapedMetrics } from '../../../../src/client/health/metrics-text.ts';
import { addMembers } from '../../../../src/ops/init/add-members.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { withReason } from '../../../support/error-reason.ts';

const call = vi.hoisted(() => vi.fn());
vi.mock('../../../../src/client/client.ts', () => ({
  Client: class {
    call = call;
    close() {}
  },
}));
afterEach(() => vi.restoreAllMocks());

const ids = [0xaan, 0xbbn, 0xccn];
const wanted = ids.map((_, i) => ({ name: `m${i}`, clientUrls: [`http://m${i}:1`], peerUrls: [`http://m${i}:2`] }));
const formerUrl = 'http://former:2';

/** Runs the script for a cluster that lists m0 at a former URL. No peer reaches the new one. */
async function moveFirstMember({ leaderlessMs = 0, canUndo = true }) {
  const clock = new FakeClock();
  const members = wanted.map((m, i) => ({
    ID: ids[i],
    name: m.name,
    clientURLs: m.clientUrls,
    peerURLs: i === 0 ? [formerUrl] : m.peerUrls,
    isLearner: false,
  }));
  let leaderlessUntilMs = 0;
  vi.spyOn(probes, 'probeEndpoint').mockImplementation(async (endpoint) => {
    const i = wanted.findIndex(({ clientUrls }) => clientUrls.includes(endpoint));
    const leader = clock.mono() < leaderlessUntilMs ? 0n : ids[1];
    const metrics = new ScrapedMetrics(
      `tsetcd_advertised_peer_url_info{url="http://m${i}:2"} 1\ntsetcd_peer_urls_reached{To="aa",urls="http://m0:2"} 0\n`,
    );
    return { endpoint, metrics, status: { header: { clusterId: 1n, memberId: ids[i] }, leader, isLearner: false } };
  });
  call.mockImplementation(async (method, { peerURLs }) => {
    if (method === Cluster.memberList) return { members };
    if (peerURLs[0] === formerUrl && !canUndo) throw new RpcError({ code: Code.Unavailable, message: 'down' });
    members[0].peerURLs = peerURLs;
    leaderlessUntilMs = clock.mono() + leaderlessMs;
    return {};
  });
  const options = { clock, client: { endpoints: [] }, probeTimeoutMs: 1000, log() {}, async confirm() {} };
  let outcome: unknown;
  void addMembers(wanted, options).then(
    (skipped) => (outcome = skipped),
    (error) => (outcome = error),
  );
  const isDone = () => outcome !== undefined;
  while (!isDone()) {
    await new Promise(setImmediate);
    clock.step();
  }
  return { outcome, listed: members[0].peerURLs };
}

it('addMembers restores an unreachable peer URL, also if the peers are briefly without a leader', async () => {
  expect(await moveFirstMember({ leaderlessMs: 2000 })).toEqual({
    outcome: withReason('peerUrlUnreachable', 'was restored'),
    listed: [formerUrl],
  });
});

it('addMembers prints the command that restores a peer URL, if it cannot do that itself', async () => {
  const { outcome } = await moveFirstMember({ canUndo: false });
  expect(outcome).toEqual(withReason('peerUrlUnreachable', `tsetcd member update aa --peer-urls=${formerUrl}`));
});
