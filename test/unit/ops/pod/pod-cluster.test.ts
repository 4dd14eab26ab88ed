import { describe, expect, it, vi } from 'vitest';
import { PodCluster } from '../../../../src/ops/pod/pod-cluster.ts';
import { PodNames } from '../../../../src/ops/pod/pod-names.ts';

// The fake Kubernetes DNS returns ENOTFOUND only for absolute names, which end in a dot. Other lookups fail with the
// temporary error EAI_AGAIN.
vi.mock('node:dns/promises', () => ({
  lookup: (name: string) =>
    Promise.reject(Object.assign(new Error(name), { code: name.endsWith('.local.') ? 'ENOTFOUND' : 'EAI_AGAIN' })),
}));

describe('PodCluster', () => {
  it.each(['cluster.local', 'cluster.local.'])('omits absent pods of %s if a search domain fails', async (domain) => {
    const cluster = new PodCluster({
      names: new PodNames({ scheme: 'http', domain, statefulSet: 'etcd' }),
      clientOptions: () => expect.unreachable(),
      peers: () => expect.unreachable(),
    });
    expect(await cluster.survey(3)).toEqual([]);
  });
});
