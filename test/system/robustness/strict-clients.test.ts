// Tests that clients which forgive nothing survive on tsetcd what they survive on etcd and its proxies.
// CI runs a sample in which all must survive. TSETCD_FULL=1 runs every fault by every route, beside etcd.
// @module-tag long
import { describe, it } from 'vitest';
import { referenceProgram } from '../../support/member.ts';
import { proxyRoutes } from '../../support/net/route.ts';
import { appliesTo, runStrictClients, strictFaults } from '../../support/recovery/strict-table.ts';

const isFull = process.env['TSETCD_FULL'] === '1';
const timeout = 300_000;

describe.runIf(referenceProgram('etcdctl')).concurrent('strict clients', () => {
  it.for([
    ['a burst while the readers pause', 'no proxy'],
    ['a burst while the readers pause', 'one proxy'],
    ['a reboot after a compaction', 'a proxy for each member'],
  ])('all survive %s, with %s', { timeout }, async ([fault, route], { expect }) => {
    expect(await runStrictClients('tsetcd', route, fault)).toEqual({
      'plain watch': 'survived',
      'resuming watch': 'survived',
      'plain keepalive': 'survived',
      'etcdctl watch': 'survived',
      'etcdctl lock': 'survived',
    });
  });

  const cases = ['no proxy', ...proxyRoutes].flatMap((route) =>
    Object.keys(strictFaults).flatMap((fault) => (appliesTo(fault, route) ? [[fault, route]] : [])),
  );
  it.runIf(isFull).for(cases)('fare no worse than on etcd in %s, with %s', { timeout }, async ([fault, route], t) => {
    const [etcd, tsetcd] = await Promise.all(['etcd', 'tsetcd'].map((kind) => runStrictClients(kind, route, fault)));
    const survivors = Object.entries(etcd).filter(([, outcome]) => outcome === 'survived');
    t.expect(tsetcd).toMatchObject(Object.fromEntries(survivors));
  });
});
