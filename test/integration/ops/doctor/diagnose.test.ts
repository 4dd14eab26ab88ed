// Tests the findings of `doctor` for clusters that cannot be set up locally, with remote addresses or unresolvable
// names.
import { describe, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { type EndpointProbe, probeEndpoint } from '../../../../src/client/health/endpoint-probe.ts';
import type { DoctorFacts } from '../../../../src/ops/doctor/facts.ts';
import { diagnoseCluster } from '../../../../src/ops/doctor/diagnose.ts';
import { collectFacts } from '../../../../src/ops/doctor/collect-facts.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { FakeCluster } from '../../../support/fake-member.ts';
import { processClock } from '../../../../src/host/process-clock.ts';

const dayMs = 24 * 60 * 60 * 1000;
const nowMs = Date.UTC(2026, 0, 1);

function met(host: string, more: Partial<EndpointProbe> = {}): EndpointProbe {
  const { response } = Maintenance.status;
  const status = response.decode(
    response.encode({ header: { clusterId: 1n, memberId: 1n }, version: '3.7.1', leader: 1n }),
  );
  return {
    endpoint: `${host}:2379`,
    address: `http://${host}:2379`,
    host,
    secure: false,
    given: true,
    status,
    clockAheadMs: 0,
    ...more,
  };
}

function members(...list: readonly MessageInit<Member>[]): readonly Member[] {
  const { response } = Cluster.memberList;
  return response.decode(response.encode({ members: list })).members;
}

const well: DoctorFacts = {
  nowMs,
  probes: [met('10.0.0.1')],
  members: members({ ID: 1n, name: 'm1', peerURLs: ['http://10.0.0.1:2380'], clientURLs: ['http://10.0.0.1:2379'] }),
  alarms: [],
  authEnabled: true,
  users: 0,
  sendsPassword: false,
  hashes: [],
  unknownPeers: [],
  unseen: [],
};
const ids = (facts: Partial<DoctorFacts>): string[] =>
  diagnoseCluster({ ...well, ...facts }, 'tsetcd').findings.map((f) => `${f.severity} ${f.id}`);

describe('doctor', () => {
  it('reports no findings for a healthy remote member', () => {
    expect(diagnoseCluster(well, 'tsetcd')).toEqual({
      verdict: 'healthy',
      members: 1,
      spare: 0,
      findings: [],
      unseen: [],
    });
  });

  it('warns about a remote cluster without auth, and about passwords sent without TLS', () => {
    expect(ids({ authEnabled: false })).toEqual(['warning open-to-all']);
    expect(ids({ authEnabled: false, probes: [met('127.0.0.1')] })).not.toContain('warning open-to-all');
    expect(ids({ sendsPassword: true })).toEqual(['warning plain-password']);
  });

  it('warns when a remote member advertises a loopback or wildcard client URL', () => {
    const at = (clientUrl: string) =>
      members({ ID: 1n, name: 'm1', peerURLs: ['http://10.0.0.1:2380'], clientURLs: [clientUrl] });
    for (const url of ['http://localhost:2379', 'http://127.0.0.1:2379', 'http://0.0.0.0:2379', 'http://[::1]:2379'])
      expect(ids({ members: at(url) })).toEqual(['warning advertises-loopback']);
  });

  it('rates an expiring certificate relative to its total lifetime', () => {
    const ending = (days: number, span: number) =>
      ids({ ownCertificate: { fromMs: nowMs + (days - span) * dayMs, untilMs: nowMs + days * dayMs } });
    expect([ending(40, 365), ending(20, 365), ending(2, 365), ending(-1, 365), ending(0.5, 1)]).toEqual([
      [],
      ['warning certificate-ends'],
      ['critical certificate-ends'],
      ['critical certificate-ends'],
      [],
    ]);
  });

  it('reports client and peer certificates that are not yet valid as critical', () => {
    const early = { fromMs: nowMs + dayMs, untilMs: nowMs + 365 * dayMs };
    const knocks = [{ url: 'http://10.0.0.1:2380', portState: 'open', why: '', certificate: early }] as const;
    expect([ids({ ownCertificate: early }), ids({ peerProbes: knocks })]).toEqual([
      ['critical certificate-ends'],
      ['critical certificate-ends'],
    ]);
    expect(diagnoseCluster({ ...well, ownCertificate: early }, 'tsetcd').findings[0]?.what).toMatch(
      / is not valid before \d{4}-/,
    );
  });

  it('shell-quotes endpoints in suggested commands', () => {
    const evil = met('h', { endpoint: "http://h:1/$(reboot)'; reboot" });
    const { findings } = diagnoseCluster(
      { ...well, probes: [evil], users: 1, hasRoot: true, authEnabled: false },
      'tsetcd',
    );
    expect(findings[0]?.remedy.split('  #')[0]).toBe(
      `tsetcd auth enable --confirm --endpoints='http://h:1/$(reboot)'\\''; reboot'`,
    );
  });

  it.each([
    ['only one member is affected', ['a.test', 'gone.test', 'c.test'], 1n, ['warning unknown-peer'], []],
    [
      'the members cannot resolve them either',
      ['gone.test', 'gone.test'],
      0n,
      ['warning unknown-peer', 'warning unknown-peer'],
      [],
    ],
    [
      'only the members can resolve them',
      ['gone.test', 'gone.test', 'gone.test'],
      1n,
      [],
      [expect.stringMatching(/^the peer URLs/)],
    ],
  ])('classifies unresolvable peer names when %s', async (_, hosts, leader, found, unseen) => {
    const fake = await FakeCluster.start(
      hosts.map((host, i) => ({ member: { peerURLs: [`http://${host}:${2380 + i}`] }, status: { leader } })),
    );
    const lookup = (host: string): Promise<unknown> =>
      host === 'gone.test'
        ? Promise.reject(Object.assign(new Error('none'), { code: 'ENOTFOUND' }))
        : Promise.resolve();
    try {
      const client = { endpoints: [...fake.endpoints], connect: connectHttp2 };
      const facts = await collectFacts({ client, clock: processClock, probeTimeoutMs: 3000, deep: false, lookup });
      expect(
        diagnoseCluster(facts, 'tsetcd')
          .findings.map((f) => `${f.severity} ${f.id}`)
          .filter((id) => id.endsWith('peer')),
      ).toEqual(found);
      expect(facts.unseen.filter((text) => text.includes('peer'))).toEqual(unseen);
    } finally {
      await fake.close();
    }
  });

  it('resolves each host name before connecting and reports unknown names', async () => {
    const fake = await FakeCluster.start([{ member: { peerURLs: ['http://gone.test:2380'] } }]);
    const asked: string[] = [];
    const lookup = (host: string): Promise<never> => {
      asked.push(host);
      return Promise.reject(Object.assign(new Error('none'), { code: 'ENOTFOUND' }));
    };
    const client = { endpoints: [...fake.endpoints], connect: connectHttp2 };
    try {
      const facts = await collectFacts({ client, clock: processClock, probeTimeoutMs: 3000, deep: false, lookup });
      expect(diagnoseCluster(facts, 'tsetcd').findings.map((f) => f.id)).toEqual([
        'unknown-peer',
        'advertises-loopback',
      ]);
      const nowhere = await probeEndpoint('http://gone.test:2379', true, { client, probeTimeoutMs: 3000, lookup });
      expect(nowhere.failure?.kind).toBe('unknown-name');
    } finally {
      await fake.close();
    }
    expect(new Set(asked)).toEqual(new Set(['gone.test']));
  });
});
