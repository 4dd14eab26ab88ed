import { describe, expect, it } from 'vitest';
import { createPeerReadiness } from '../../../../src/ops/pod/readiness.ts';

/** Creates the readiness check for one of three voters. The returned `link` controls its connections to both peers. */
function createCheck() {
  const link = { reaches: false, isReached: false };
  const member = {
    memberId: 0n,
    cluster: { members: () => [0n, 1n, 2n].map((id) => ({ id, name: `etcd-${id}`, isLearner: false })) },
    linkWith: () => link,
    clock: { mono: () => 0 },
  };
  return { link, check: createPeerReadiness(member as unknown as Parameters<typeof createPeerReadiness>[0]) };
}

describe('createPeerReadiness', () => {
  it('fails for a one-way link even if the first probe came before any connection', () => {
    const { link, check } = createCheck();
    check();
    link.reaches = true;
    expect(check()).toContain('only one direction');
  });

  it('keeps passing when a peer is replaced later', () => {
    const { link, check } = createCheck();
    link.reaches = link.isReached = true;
    expect(check()).toBeUndefined();
    link.reaches = false;
    expect(check()).toBeUndefined();
  });
});
