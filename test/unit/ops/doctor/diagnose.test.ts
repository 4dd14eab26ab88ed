// Tests the findings of `doctor` and their thresholds. Each case changes one fact about a healthy cluster.
import { describe, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import type { Member, StatusResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { dataFilesMissingStatus } from '../../../../src/api/status.ts';
import type { PeerPortProbe } from '../../../../src/client/health/peer-port-probe.ts';
import { ScrapedMetrics } from '../../../../src/client/health/metrics-text.ts';
import type { DoctorFinding } from '../../../../src/ops/doctor/rule-context.ts';
import type { ProbeFailure, EndpointProbe } from '../../../../src/client/health/endpoint-probe.ts';
import type { DoctorFacts } from '../../../../src/ops/doctor/facts.ts';
import { diagnoseCluster } from '../../../../src/ops/doctor/diagnose.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import type { LoadedCertificate } from '../../../../src/base/tls-info.ts';
import { registerCertificateMetrics } from '../../../../src/server/observe/certificate-metrics.ts';
import { mentioning } from '../../../support/error-reason.ts';

const hourMs = 3_600_000;
const nowMs = Date.UTC(2026, 0, 1);
const host = (i: number): string => `10.0.0.${i}`;

function statusOf(id: number, more: MessageInit<StatusResponse> = {}): StatusResponse {
  const { response } = Maintenance.status;
  const { header, ...rest } = more;
  const about = {
    version: '3.7.1',
    storageVersion: '3.7.0',
    leader: 1n,
    dbSize: 1000,
    dbSizeInUse: 1000,
    dbSizeQuota: 1e9,
  };
  return response.decode(
    response.encode({ ...about, ...rest, header: { clusterId: 7n, memberId: BigInt(id), revision: 1000, ...header } }),
  );
}

function visitOf(
  id: number,
  more: Partial<EndpointProbe> = {},
  status: MessageInit<StatusResponse> = {},
): EndpointProbe {
  const endpoint = `${host(id)}:2379`;
  return {
    endpoint,
    address: `http://${endpoint}`,
    host: host(id),
    secure: false,
    given: true,
    status: statusOf(id, status),
    clockAheadMs: 0,
    ...more,
  };
}

function membersOf(...list: readonly MessageInit<Member>[]): readonly Member[] {
  const { response } = Cluster.memberList;
  const members = list.map((m, i) => ({
    ID: BigInt(i + 1),
    name: `m${i + 1}`,
    peerURLs: [`http://${host(i + 1)}:2380`],
    clientURLs: [`http://${host(i + 1)}:2379`],
    ...m,
  }));
  return response.decode(response.encode({ members })).members;
}

const well: DoctorFacts = {
  nowMs,
  probes: [visitOf(1), visitOf(2), visitOf(3)],
  members: membersOf({}, {}, {}),
  alarms: [],
  authEnabled: true,
  users: 0,
  sendsPassword: false,
  hashes: [],
  unknownPeers: [],
  unseen: [],
};
const report = (facts: Partial<DoctorFacts>) => diagnoseCluster({ ...well, ...facts }, 'tsetcd');
const findings = (facts: Partial<DoctorFacts>): readonly DoctorFinding[] => report(facts).findings;
const said = (facts: Partial<DoctorFacts>): string[] => findings(facts).map((f) => `${f.severity} ${f.id}: ${f.what}`);

it('doctor reports three healthy members as tolerating one failure', () => {
  expect(report({})).toEqual({ verdict: 'healthy', members: 3, spare: 1, findings: [], unseen: [] });
});

it.each([
  { unclean: 1, minutes: 59, notes: [mentioning('m1 started 59 minutes ago after an unclean stop')] },
  { unclean: 1, minutes: 61, notes: undefined },
  { unclean: 0, minutes: 1, notes: undefined },
])('doctor mentions an unclean stop ($unclean) only in the first hour ($minutes min), and stays healthy', (row) => {
  const metrics = new ScrapedMetrics(`tsetcd_started_after_unclean_stop ${row.unclean}\n`);
  const probes = [visitOf(1, { metrics, upMs: row.minutes * 60_000 }), visitOf(2), visitOf(3)];
  expect(report({ probes })).toEqual({ ...report({}), notes: row.notes });
});

it('doctor names the newest data among members that have lost their files', () => {
  const probes = [90, 100, 95].map((revision, i) =>
    visitOf(i + 1, {}, { header: { revision }, leader: 0n, errors: [dataFilesMissingStatus.message] }),
  );
  const missing = findings({ probes }).filter(({ id }) => id === 'files-missing');
  const remedy = mentioning('snapshot save FILE --endpoints=10.0.0.2:2379');
  expect(missing).toMatchObject([
    { what: mentioning('m1', 'outdated'), remedy },
    { what: mentioning('m2', 'last copy'), remedy },
    { what: mentioning('m3', 'outdated'), remedy },
  ]);
});

it('doctor reports a broken link between two members, with both peer URLs', () => {
  const visit = (id: number, ...peers: readonly (readonly [to: number, is: 0 | 1])[]): EndpointProbe =>
    visitOf(
      id,
      {
        metrics: new ScrapedMetrics(
          peers.map(([to, is]) => `etcd_network_active_peers{Local="${id}",Remote="${to}"} ${is}\n`).join(''),
        ),
      },
      { leader: 3n },
    );
  const visits = [visit(1, [2, 0], [3, 1]), visit(2, [1, 0], [3, 1]), visit(3, [1, 1], [2, 1])];
  const found = report({ probes: visits });
  expect([found.verdict, found.spare, found.findings.map((f) => `${f.id}: ${f.what}`)]).toEqual([
    'warning',
    0,
    [mentioning('apart:', 'm1 (http://10.0.0.1:2380)', 'm2 (http://10.0.0.2:2380)', 'm3')],
  ]);
  expect(found.findings[0]?.remedy).toContain('curl -k http://10.0.0.2:2380/version');
  // If member 1 is a learner, the remedy is to fix its link before promoting it. Otherwise, the quorum would depend on
  // member 3.
  const withLearner = report({ probes: visits, members: well.members?.map((m) => ({ ...m, isLearner: m.ID === 1n })) });
  expect(withLearner.findings.find((f) => f.id === 'learner')?.remedy).toMatch(
    /^first fix its connections to the other members/,
  );
});

describe('doctor on member metrics', () => {
  const metricsOf = (...lines: string[]): ScrapedMetrics => new ScrapedMetrics(lines.map((l) => `${l}\n`).join(''));
  const withMetrics = (...lines: string[]): Partial<DoctorFacts> => ({
    probes: [visitOf(1, { metrics: metricsOf(...lines) }), visitOf(2), visitOf(3)],
  });
  /** Builds a histogram of `total` samples, of which `slower` exceed the threshold `border`. */
  const durations = (name: string, border: number, slower: number, total: number): string[] => [
    `${name}_bucket{le="${border}"} ${total - slower}`,
    `${name}_bucket{le="${border * 4}"} ${total}`,
    `${name}_bucket{le="+Inf"} ${total}`,
    `${name}_count ${total}`,
  ];

  it.each([
    ['etcd_disk_wal_fsync_duration_seconds', 'slow-disk', 0.1, 1],
    ['etcd_disk_backend_commit_duration_seconds', 'slow-commits', 0.25, 2.5],
  ])('reports only recent slow samples of %s', (name, id, warning, critical) => {
    const found = (border: number, slower: number, total: number): string[] => {
      // Half of the older samples were slow, which must not affect the result.
      const before = metricsOf(...durations(name, border, 500, 1000));
      const metrics = metricsOf(...durations(name, border, 500 + slower, 1000 + total));
      return findings({ latencies: [{ member: 1n, before, metrics }] }).map((f) => `${f.severity} ${f.id} ${f.member}`);
    };
    expect(found(warning, 0, 0)).toEqual([]);
    expect(found(warning, 0, 50)).toEqual([]);
    expect(found(warning, 3, 300)).toEqual([]);
    expect(found(warning, 3, 299)).toEqual([`warning ${id} 1`]);
    expect(found(critical, 3, 3)).toEqual([`critical ${id} 1`]);
    // A single slow sample is ignored, unless it exceeds the critical threshold.
    expect(found(warning, 1, 1)).toEqual([]);
    expect(found(critical, 1, 1)).toEqual([`critical ${id} 1`]);
  });

  it('reports a slow network, with twice the threshold for a follower', () => {
    const found = (member: bigint, majorityMs: number): string[] =>
      findings({ latencies: [{ member, majorityMs }] }).map((f) => `${f.severity} ${f.id} ${f.member}`);
    expect([found(1n, 150), found(1n, 151), found(1n, 1001)]).toEqual([
      [],
      ['warning slow-network 1'],
      ['critical slow-network 1'],
    ]);
    expect([found(2n, 300), found(2n, 302)]).toEqual([[], ['warning slow-network 2']]);
  });

  const started = (hours: number): string => `process_start_time_seconds ${(nowMs - hours * hourMs) / 1000}`;
  it.each([
    ['etcd_server_leader_changes_seen_total', 4, 1, []],
    ['etcd_server_leader_changes_seen_total', 5, 5, []],
    ['etcd_server_leader_changes_seen_total', 5, 4, [mentioning('warning leader-changes:', 'm1', 5, '4.0 hours')]],
    ['etcd_server_leader_changes_seen_total', 25, 24, [mentioning('warning leader-changes:', 'm1', 25, '24.0 hours')]],
    ['etcd_server_leader_changes_seen_total', 500, 25, []],
    ['etcd_server_heartbeat_send_failures_total', 50_000, 48, []],
    ['etcd_server_heartbeat_send_failures_total', 19, 0.1, []],
    ['etcd_server_heartbeat_send_failures_total', 60, 1, []],
    [
      'etcd_server_heartbeat_send_failures_total',
      61,
      1,
      [mentioning('warning late-heartbeats:', 'm1', 61, '1.0 hours')],
    ],
    [
      'etcd_server_heartbeat_send_failures_total',
      20,
      0.1,
      [mentioning('warning late-heartbeats:', 'm1', 20, '6 minutes')],
    ],
  ])('applies its rate threshold to %s at %d in %d hours', (name, times, hours, what) => {
    expect(said(withMetrics(`${name} ${times}`, started(hours)))).toEqual(what);
  });

  it.each([
    ['etcd_server_leader_changes_seen_total', 'leader-changes'],
    ['etcd_server_heartbeat_send_failures_total', 'late-heartbeats'],
  ])('reports a high %s on a long-running member only while it still rises', (name, id) => {
    const at = (n: number): ScrapedMetrics => metricsOf(`${name} ${n}`, started(48));
    const found = (before: ScrapedMetrics | undefined): string[] =>
      said({ ...withMetrics(`${name} 50000`, started(48)), latencies: [{ member: 1n, metrics: at(50_000), before }] });
    expect([found(undefined), found(at(49_999)), found(at(49_998))]).toEqual([
      [],
      [],
      [mentioning(`warning ${id}:`, 'm1', 2, 'during this check')],
    ]);
  });

  it("uses the last hour's leader changes when the member exports them", () => {
    const found = (lastHour: number): string[] =>
      said(
        withMetrics(
          'etcd_server_leader_changes_seen_total 500',
          started(1),
          `tsetcd_leader_changes_last_hour ${lastHour}`,
        ),
      );
    expect([found(4), found(5)]).toEqual([[], [mentioning('warning leader-changes:', 'm1', 5, 'last hour')]]);
  });

  it('warns when open files exceed 80 % of the limit', () => {
    expect(said(withMetrics('process_open_fds 80', 'process_max_fds 100'))).toEqual([]);
    expect(said(withMetrics('process_open_fds 81', 'process_max_fds 100'))).toEqual([
      mentioning('warning descriptors:', 'm1', '81 %'),
    ]);
    expect(said(withMetrics('process_open_fds 81'))).toEqual([]);
  });

  it('warns when connections exceed 80 % of the limit', () => {
    expect(said(withMetrics('tsetcd_connections 80', 'tsetcd_connections_max 100'))).toEqual([]);
    expect(said(withMetrics('tsetcd_connections 81', 'tsetcd_connections_max 100'))).toEqual([
      mentioning('warning connections:', 'm1', 81, 100),
    ]);
  });

  it('reports low free disk space as a warning, then as critical', () => {
    const found = (free: number): string[] => said(withMetrics(`tsetcd_disk_free_bytes ${free}`));
    expect([found(536_870_912), found(536_870_911), found(3_000_000)]).toEqual([
      [],
      [mentioning('warning disk-space:', 'm1', '537 MB')],
      [mentioning('critical disk-space:', 'm1', '3.0 MB')],
    ]);
  });

  it.each([
    [100_000, 0, 10_000, true],
    [99_999, 0, 10, false],
    [100_000, 0, 10_001, false],
    [150_000, 50_000, 10_000, true],
    [150_000, 50_001, 10_000, false],
    [100_000, -1, 10_000, true],
    [10_000_000_004, -1, 4, false],
    [10_000_100_000, -1, 10_000, true],
  ])(
    'decides whether to advise compaction at revision %d, compacted at %d, with %d keys',
    (revision, compacted, keys, told) => {
      const metrics = metricsOf(
        `etcd_debugging_mvcc_compact_revision ${compacted}`,
        `etcd_debugging_mvcc_keys_total ${keys}`,
      );
      const found = findings({ probes: [visitOf(1, { metrics }, { header: { revision } }), visitOf(2), visitOf(3)] });
      expect(found.map((f) => f.id)).toEqual(told ? ['history'] : []);
      if (told)
        expect(found[0]?.remedy).toBe(
          `tsetcd compaction ${revision} --physical --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379; tsetcd defrag --endpoints=10.0.0.1:2379  # to compact regularly: --auto-compaction-retention=1h`,
        );
    },
  );
});

describe('doctor on cluster members', () => {
  const away = (id: number): EndpointProbe =>
    visitOf(id, { status: undefined, failure: { kind: 'refused', text: 'nothing listens there' } });

  it('lowers the fault tolerance for each voter that is down', () => {
    const knocks = [2, 3, 5].map((id): PeerPortProbe => ({
      url: `http://${host(id)}:2380`,
      portState: 'closed',
      why: 'refused',
    }));
    const one = report({ probes: [visitOf(1), visitOf(2), away(3)], peerProbes: knocks });
    expect([one.verdict, one.spare]).toEqual(['critical', 0]);
    expect(one.findings.map((f) => f.what)).toEqual([
      '2 of 3 voters are up: if one more fails, writes stop',
      'm3 is down, at 10.0.0.3:2379: nothing listens there',
    ]);
    const two = findings({ probes: [visitOf(1), away(2), away(3)], peerProbes: knocks }).map((f) => f.what);
    expect(two).toContain('1 of 3 voters are up: no quorum, so writes fail');
    const five = {
      peerProbes: knocks,
      members: membersOf({}, {}, {}, {}, {}),
      probes: [visitOf(1), visitOf(2), visitOf(3), visitOf(4), away(5)],
    };
    expect(report(five).spare).toBe(1);
  });

  it('only warns when a learner is down', () => {
    const knocks = [{ url: `http://${host(2)}:2380`, portState: 'closed', why: 'refused' } as const];
    const tried = report({
      members: membersOf({}, { isLearner: true }),
      probes: [visitOf(1), away(2)],
      peerProbes: knocks,
    });
    expect([tried.verdict, tried.spare, tried.findings.map((f) => f.remedy)]).toEqual([
      'warning',
      0,
      ['tsetcd member remove 2 --endpoints=10.0.0.1:2379  # or start it again'],
    ]);
  });

  it('advises waiting for a learner that may still be receiving data', () => {
    const trouble = { kind: 'silent', text: 'no answer', hangs: true } as const;
    const [joining] = findings({
      members: membersOf({}, { isLearner: true }),
      probes: [visitOf(1), { ...away(2), failure: trouble }],
    });
    expect(joining?.remedy).toMatch(/^wait while it receives the data/);
  });

  it('reports a hanging member as unresponsive, not as down', () => {
    const trouble = { kind: 'silent', text: 'no answer within 3 s', hangs: true } as const;
    expect(said({ probes: [visitOf(1), visitOf(2), { ...away(3), failure: trouble }] })).toContainEqual(
      mentioning('critical silent:', 'm3', '10.0.0.3:2379', 'no answer within 3 s'),
    );
  });

  it('does not report members as down when only this machine cannot reach them', () => {
    const metrics = new ScrapedMetrics(
      'etcd_network_active_peers{Local="1",Remote="2"} 1\netcd_network_active_peers{Local="1",Remote="3"} 1\n',
    );
    const docker = report({ probes: [visitOf(1, { metrics }), away(2), away(3)] });
    expect([docker.verdict, docker.spare, docker.findings.map((f) => f.id)]).toEqual([
      'warning',
      1,
      ['refused', 'refused'],
    ]);
    expect(docker.findings[0]?.what).toContain('m2 cannot be reached from here');
    expect(docker.findings[0]?.remedy).toMatch(
      /^the member is running, so use an endpoint.* If it was just started, wait/,
    );
    // Even without metrics, the existence of a leader shows that a majority is up.
    expect(report({ probes: [visitOf(1), away(2), away(3)] })).toMatchObject({ verdict: 'warning', spare: 0 });
  });

  it('names the member that is down when all advertise the same client URL', () => {
    const clientURLs = ['http://localhost:2379'];
    const metrics = new ScrapedMetrics(
      [0, 1, 1, 1].map((up, i) => `etcd_network_active_peers{Local="1",Remote="${i + 2}"} ${up}`).join('\n'),
    );
    const here = visitOf(1, {
      metrics,
      endpoint: 'localhost:2379',
      address: 'http://localhost:2379',
      host: 'localhost',
    });
    const shared = { clientURLs, peerURLs: ['http://127.0.0.1:1'] };
    const five = report({ probes: [here], members: membersOf(shared, shared, shared, shared, shared) });
    expect([five.verdict, five.spare, five.findings.map((f) => f.what)]).toEqual([
      'critical',
      1,
      ['m2 is down: no answer'],
    ]);
  });

  it('reports a partitioned member, and excludes it from the fault tolerance', () => {
    const cut = report({ probes: [visitOf(1), visitOf(2), visitOf(3, {}, { leader: 0n })] });
    expect([cut.spare, cut.findings.map((f) => f.id)]).toEqual([0, ['quorum-at-risk', 'cut-off']]);
  });

  it('reports a member that was forced into a new cluster as a separate cluster', () => {
    const apart = visitOf(3, { knownMembers: [3n] }, { leader: 3n, raftTerm: 9 });
    const others = [1, 2].map((id) => visitOf(id, { knownMembers: [1n, 2n, 3n] }));
    const hashes = [1n, 2n, 3n].map((member) => ({ member, comparable: '', hash: member === 3n ? 1 : 2 }));
    const cut = report({ probes: [...others, apart], hashes });
    expect([cut.spare, cut.findings.map((f) => f.id)]).toEqual([0, ['quorum-at-risk', 'two-clusters']]);
    // Member 3 looks healthy when it is checked alone. The split is reported once the other members are checked too.
    expect(report({ probes: [apart], members: membersOf({ ID: 3n }) })).toMatchObject({ verdict: 'healthy' });
    const both = report({ probes: [apart, ...others], members: membersOf({ ID: 3n }), hashes });
    expect(both.findings.map((f) => f.id)).toEqual(['two-clusters']);
    // A stale former leader is not a separate cluster, since it has the same member list.
    const former = visitOf(3, { knownMembers: [1n, 2n, 3n] }, { leader: 3n });
    expect(report({ probes: [...others, former] })).toMatchObject({ spare: 1, findings: [] });
  });

  it('reports a cluster without a leader as critical', () => {
    const visits = [1, 2, 3].map((id) => visitOf(id, {}, { leader: 0n }));
    expect(said({ probes: visits })).toContainEqual(mentioning('critical no-leader:', '3 of 3'));
  });

  it('advises no rescue or removal while unreachable members may have a leader', () => {
    const cut = visitOf(3, {}, { leader: 0n });
    const trouble: ProbeFailure = { kind: 'silent', text: 'no answer' };
    const silent = [1, 2].map((id) => visitOf(id, { status: undefined, failure: trouble, given: false }));
    const closed = [1, 2].map((id): PeerPortProbe => ({
      url: `http://${host(id)}:2380`,
      portState: 'closed',
      why: 'refused',
    }));
    // Member 3 is disconnected from both peers, which does not show whether they are running.
    const metrics = new ScrapedMetrics(
      'etcd_network_active_peers{Local="3",Remote="1"} 0\netcd_network_active_peers{Local="3",Remote="2"} 0\n',
    );
    for (const facts of [
      { probes: [cut, ...silent] },
      { probes: [{ ...cut, metrics }, ...silent] },
      { probes: [cut], members: undefined },
    ]) {
      const [found] = findings(facts);
      expect(found?.what).toMatch(
        /^no leader is known at 10\.0\.0\.3:2379\. Either .* or the other members have a leader that this endpoint cannot reach$/,
      );
      expect(findings(facts).filter((f) => /cluster (rescue|replace)|member remove/.test(f.remedy))).toEqual([]);
    }
    expect(findings({ probes: [cut, ...silent], peerProbes: closed })[0]?.remedy).toContain('cluster rescue');
  });

  it('advises starting an unstarted second voter, which cannot be removed without a leader', () => {
    const members = membersOf({}, { name: '', clientURLs: [] });
    const found = findings({ members, probes: [visitOf(1, {}, { leader: 0n })] });
    expect(found.map((f) => f.id)).toEqual(['no-leader', 'unstarted']);
    expect(found[1]?.remedy).toMatch(/^start it, .*it cannot be removed while the cluster has no leader$/);
  });

  it('advises only the removal of a fourth voter that was added and never started', () => {
    const found = findings({ members: membersOf({}, {}, {}, { name: '', clientURLs: [] }) });
    expect(found.map((f) => f.id)).toEqual(['quorum-at-risk', 'unstarted', 'even-voters']);
    for (const { remedy } of found) expect(remedy).toMatch(/^tsetcd member remove 4 /);
  });

  it('reports unstarted members and learners, each with a suitable remedy', () => {
    const members = membersOf({}, {}, {}, { name: '', clientURLs: [] });
    expect(said({ members })).toEqual(
      expect.arrayContaining(['warning unstarted: member 4 was added, and never started']),
    );
    // A connected new member may still be receiving a large snapshot, so the remedy must not be to remove it.
    const metrics = new ScrapedMetrics('etcd_network_active_peers{Local="1",Remote="4"} 1\n');
    const joining = findings({ members, probes: [visitOf(1, { metrics }), visitOf(2), visitOf(3)] }).filter(
      (f) => f.id === 'unstarted',
    );
    expect(joining.map((f) => [f.what, f.remedy])).toEqual([
      [expect.stringContaining('member 4 is joining') as string, expect.stringMatching(/^wait/) as string],
    ]);
    const learner = findings({
      members: membersOf({}, {}, {}, { isLearner: true }),
      probes: [...well.probes, visitOf(4, {}, { isLearner: true })],
    });
    expect(learner.map((f) => [f.id, f.what, f.remedy])).toEqual([
      [
        'learner',
        mentioning('m4'),
        // The endpoints omit the learner, which would reject the promotion request.
        'tsetcd member promote 4 --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379',
      ],
    ]);
    const far = findings({
      members: membersOf({}, {}, {}, { isLearner: true }),
      probes: [
        visitOf(1, {}, { raftIndex: 5000 }),
        visitOf(2),
        visitOf(3),
        visitOf(4, {}, { isLearner: true, raftIndex: 4000 }),
      ],
    });
    expect(far.map((f) => f.remedy)).toEqual([expect.stringMatching(/^wait until it has caught up/)]);
    // Without a leader, the learner cannot be promoted until the other voters are running again.
    const leaderless = findings({
      members: membersOf({}, {}, {}, { isLearner: true }),
      probes: [visitOf(1, {}, { leader: 0n }), visitOf(4, {}, { isLearner: true, leader: 1n })],
    });
    expect(leaderless.map((f) => f.id)).toContain('no-leader');
    expect(leaderless.find((f) => f.id === 'learner')?.remedy).toMatch(/^first make sure that there is a leader/);
    const fragmented = { isLearner: true, dbSize: 1e8, dbSizeInUse: 1 };
    const full = findings({
      members: membersOf({}, {}, {}, { isLearner: true }),
      probes: [...well.probes, visitOf(4, {}, fragmented)],
      alarms: [{ memberID: 1n, alarm: 1 }],
    });
    expect(
      full.map((f) => f.remedy).filter((remedy) => /defrag .*10\.0\.0\.4|member promote 4 .*10\.0\.0\.4/.test(remedy)),
    ).toEqual([]);
  });

  it('directs remedies to healthy voters when the endpoint is a learner or partitioned', () => {
    const [one, ...others] = well.probes.map((v) => ({ ...v, given: false }));
    const called = { flags: [], typed: '10.0.0.4:2379', byVariable: false };
    const members = membersOf({}, {}, {}, { isLearner: true });
    const learner = visitOf(4, {}, { isLearner: true });
    expect(findings({ members, called, probes: [learner, one as EndpointProbe, ...others] })[0]?.remedy).toBe(
      'tsetcd member promote 4 --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379',
    );
    const cutOff = visitOf(3, {}, { leader: 0n });
    const alarms = [{ memberID: 99n, alarm: 2 }];
    const visits = [cutOff, one as EndpointProbe, others[0] as EndpointProbe];
    expect(
      findings({ called: { ...called, typed: '10.0.0.3:2379' }, probes: visits, alarms }).find(
        (f) => f.id === 'corrupt',
      )?.remedy,
    ).toBe('tsetcd alarm disarm --endpoints=10.0.0.1:2379,10.0.0.2:2379');
    // Here the learner is the only known member.
    const alone = report({ members: undefined, called, probes: [learner] });
    expect(alone).toMatchObject({
      members: 0,
      findings: [{ id: 'learner', remedy: expect.stringContaining('endpoint of a voter') as string }],
    });
  });

  it('warns of an even number of voters, and of duplicate names', () => {
    const visits = [1, 2, 3, 4].map((id) => visitOf(id));
    expect(said({ members: membersOf({}, {}, {}, {}), probes: visits })).toEqual([
      mentioning('warning even-voters:', 4, 3),
    ]);
    expect(said({ members: membersOf({}, {}, { name: 'm1' }) })).toEqual([
      mentioning('warning same-name:', 2, 'm1', '1, 3'),
    ]);
  });

  it('reports endpoints with different cluster IDs', () => {
    const visits = [visitOf(1), visitOf(2), visitOf(3, {}, { header: { clusterId: 8n } })];
    expect(said({ probes: visits })).toEqual([mentioning('critical two-clusters:', 2, '7, 8')]);
  });

  it('reports a cluster that has split into two with the same ID', () => {
    const twoClusters = mentioning('critical two-clusters:', '10.0.0.1:2379', '10.0.0.2:2379');
    const metrics = new ScrapedMetrics('etcd_server_id{server_id="2"} 1\netcd_server_is_leader 1\n');
    const refused: Partial<EndpointProbe> = {
      status: undefined,
      metrics,
      failure: { kind: 'login', text: 'invalid auth token' },
    };
    for (const other of [visitOf(2, {}, { leader: 2n }), visitOf(2, refused)])
      expect(said({ members: membersOf({}), probes: [visitOf(1), other] })).toEqual([twoClusters]);
    // This is not a split: member 1 is partitioned, and does not know of the new leader.
    const stale = [visitOf(1, {}, { leader: 0n }), visitOf(2, {}, { leader: 4n }), visitOf(4, {}, { leader: 4n })];
    expect(
      said({ members: membersOf({}, {}, {}), probes: stale }).filter((text) => text.includes('two-clusters')),
    ).toEqual([]);
  });

  it('reports separately bootstrapped members that share one member ID', () => {
    const twin = (place: number, seconds: number, more = 'etcd_server_id{server_id="1"} 1\n'): EndpointProbe => ({
      ...visitOf(place, { metrics: new ScrapedMetrics(`process_start_time_seconds ${seconds}\n${more}`) }),
      status: statusOf(1),
    });
    const members = membersOf({});
    const visits = [twin(1, 100.5), twin(2, 107), twin(3, 109)];
    expect(said({ members, probes: visits })).toEqual([
      mentioning('critical same-id:', '10.0.0.1:2379, 10.0.0.2:2379, 10.0.0.3:2379', ' 3 '),
    ]);
    // Nothing is reported for one member with several addresses, or for a member that restarted between two probes.
    expect(said({ members, probes: [twin(1, 100), twin(2, 100), twin(3, 100)] })).toEqual([]);
    expect(said({ members, probes: [twin(1, 100), twin(1, 107)] })).toEqual([]);
    // Nothing is reported for a gRPC proxy in front of the member.
    expect(said({ members, probes: [twin(1, 100), twin(2, 107, '')] })).toEqual([]);
  });

  it('warns of a member that was removed while it was partitioned', () => {
    const visits = [visitOf(1), visitOf(2, {}, { leader: 0n })];
    expect(said({ members: membersOf({}), probes: visits })).toEqual([
      mentioning('warning cut-off:', '10.0.0.2:2379', '10.0.0.1:2379'),
    ]);
  });

  it.each([
    ['3.4.27', ['warning version-old']],
    ['3.5.0', ['critical version-corrupts']],
    ['3.5.2', ['critical version-corrupts']],
    ['3.5.3', []],
    ['3.7.0', []],
  ])('checks whether version %s is outdated or known to corrupt data', (version, ids) => {
    const visits = [1, 2, 3].map((id) => visitOf(id, {}, { version }));
    expect([...new Set(findings({ probes: visits }).map((f) => `${f.severity} ${f.id}`))]).toEqual(ids);
  });

  it('warns when members run different tsetcd releases', () => {
    const run = (...releases: string[]) =>
      findings({
        probes: releases.map((release, i) =>
          visitOf(i + 1, {
            metrics: new ScrapedMetrics(
              `etcd_server_id{server_id="${i + 1}"} 1\ntsetcd_build_info{version="${release}"} 1\n`,
            ),
          }),
        ),
      });
    expect(run('0.2.0', '0.2.0', '0.2.0')).toEqual([]);
    expect(run('0.1.0', '0.2.0', '0.2.0')).toMatchObject([{ id: 'versions', what: mentioning('0.1.0', '0.2.0') }]);
  });

  it('advises waiting for the storage version and converting, to finish a downgrade', () => {
    const probes = [1, 2, 3].map((n) => visitOf(n, {}, { downgradeInfo: { enabled: true, targetVersion: '3.6.0' } }));
    expect(findings({ probes }).map((f) => f.remedy)).toEqual([
      mentioning('storage version', 'migrate-to-etcd', 'etcd 3.6'),
    ]);
  });

  it('warns of a downgrade in progress', () => {
    const visits = [
      visitOf(1),
      visitOf(2, {}, { downgradeInfo: { enabled: true, targetVersion: '3.6.0' } }),
      visitOf(3),
    ];
    expect(said({ probes: visits })).toEqual([mentioning('warning downgrade:', '3.6')]);
    // During a downgrade, `doctor` does not advise upgrading the older members, since the newer version may no longer
    // start.
    visits[2] = visitOf(3, {}, { version: '3.6.4' });
    expect(said({ probes: visits })).toEqual([mentioning('warning downgrade:', '3.6')]);
  });

  it('reports differing data only when the hashes are comparable', () => {
    const hash = (member: number, comparable: string, value: number) => ({
      member: BigInt(member),
      comparable,
      hash: value,
    });
    expect(said({ hashes: [hash(1, 'a', 5), hash(2, 'a', 5), hash(3, 'b', 6)] })).toEqual([]);
    expect(said({ hashes: [hash(1, 'a', 5), hash(2, 'a', 6), hash(3, 'b', 6)] })).toEqual([
      mentioning('critical different-data:', 'm1 5, m2 6'),
    ]);
  });

  it('advises no removal when it is unknown which member is corrupt', () => {
    const [found] = findings({ alarms: [{ memberID: 0n, alarm: 2 }] });
    expect([found?.id, found?.what]).toEqual([
      'corrupt',
      'the members do not hold the same data, and it is unknown which one is wrong',
    ]);
    expect(found?.remedy).not.toContain('remove');
  });

  it('reports NOSPACE and CORRUPT alarms with their remedies', () => {
    const alarms = [
      { memberID: 1n, alarm: 1 },
      { memberID: 2n, alarm: 2 },
    ];
    const found = findings({ alarms });
    expect(found.map((f) => `${f.id} ${f.member}`)).toEqual(['no-space 1', 'corrupt 2']);
    expect(found[1]?.remedy).toMatch(/member remove 2 /);
    const [full] = findings({ alarms: alarms.slice(0, 1) });
    expect(full?.remedy).toMatch(/compaction 1000 --physical .*; tsetcd defrag .* && tsetcd alarm disarm /);
  });

  it('advises first removing a full learner that would raise NOSPACE again', () => {
    const remedy = (dbSize: number, alarmed = 1n): string | undefined =>
      findings({
        alarms: [{ memberID: alarmed, alarm: 1 }],
        members: membersOf({}, {}, { isLearner: true }),
        probes: [visitOf(1), visitOf(2), visitOf(3, {}, { isLearner: true, dbSize, dbSizeQuota: 1e9 })],
      }).find((f) => f.id === 'no-space')?.remedy;
    expect(remedy(1e9)).toMatch(
      /^tsetcd member remove 3 .*; tsetcd compaction .* # this removes m3, because a learner/,
    );
    expect(remedy(1000)).toMatch(/^tsetcd compaction /);
    // etcd raises the alarm shortly before it reaches its quota.
    expect(remedy(0.99e9, 3n)).toMatch(/^tsetcd member remove 3 /);
    expect(remedy(0.99e9)).toMatch(/^tsetcd compaction /);
    // The learner's quota was raised after the alarm, so it need not be removed.
    expect(remedy(0.5e9, 3n)).toMatch(/^tsetcd compaction /);
  });

  it('advises fixing corruption before disarming any other alarm', () => {
    const corrupt = { memberID: 2n, alarm: 2 };
    for (const other of [
      { memberID: 1n, alarm: 1 },
      { memberID: 0x7bn, alarm: 2 },
    ]) {
      const [first] = findings({ alarms: [other, corrupt] });
      expect(first?.remedy).toMatch(/^first fix the inconsistent data/);
    }
  });

  it('advises a snapshot and disarm, not removal, for a CORRUPT alarm on the only member', () => {
    const hashes = [{ member: 1n, comparable: '', hash: 1 }];
    for (const memberID of [0n, 1n]) {
      const [found] = findings({
        probes: [visitOf(1)],
        members: membersOf({}),
        alarms: [{ memberID, alarm: 2 }],
        hashes,
      });
      expect(found?.remedy).toMatch(/^tsetcd alarm disarm .*# when you have taken a snapshot/);
    }
  });

  it('reports a corrupt record on a single member, even after the alarm was disarmed', () => {
    const alone = { probes: [visitOf(1)], members: membersOf({}), alarms: [{ memberID: 1n, alarm: 2 }] };
    const [found, ...others] = findings({ ...alone, isCorrupt: true });
    expect([found?.id, found?.severity, found?.what, others]).toEqual([
      'corrupt',
      'critical',
      expect.stringMatching(/^a record is corrupt/),
      [],
    ]);
    expect(found?.remedy).toMatch(/write it again, or delete it; .*damaged-data.*; then tsetcd alarm disarm/);
    expect(said({ ...alone, alarms: [], isCorrupt: true })).toEqual([mentioning('warning damaged-row:')]);
    expect(found?.remedy).toContain('compact');
    expect(findings({ ...alone, alarms: [], isCorrupt: true })[0]?.remedy).toContain('delete it, and then compact;');
    // If there was too much data to read it all, the finding names both possible causes.
    expect(findings(alone)[0]).toMatchObject({
      what: expect.stringMatching(/a record is corrupt on the disk, or the data differed/) as string,
    });
  });

  it('warns of the corrupt records of a cluster member, from its counter or from its hash', () => {
    const counting = (count: number) => [
      visitOf(1, { metrics: new ScrapedMetrics(`tsetcd_store_unrepaired_records ${count}\n`) }),
      visitOf(2),
      visitOf(3),
    ];
    const warning = { id: 'damaged-row', severity: 'warning', member: '1' };
    expect(findings({ probes: counting(0) })).toEqual([]);
    expect(findings({ probes: counting(2) })).toMatchObject([{ ...warning, what: mentioning('2 corrupt records') }]);
    expect(findings({ probes: counting(0), corruptMembers: [1n] })).toMatchObject([warning]);
  });

  it('does not assume a single member when a gRPC proxy hides the member list', () => {
    for (const memberID of [0n, 2n]) {
      const [found] = findings({ probes: [visitOf(1)], members: undefined, alarms: [{ memberID, alarm: 2 }] });
      expect(found?.remedy).toMatch(/^tsetcd endpoint hashkv /);
    }
  });

  it('advises disarming the alarm of a removed member', () => {
    const [found] = findings({ alarms: [{ memberID: 0x7bn, alarm: 2 }] });
    expect(found?.what).toContain('the alarm of a member that has been removed, 7b, is still active');
    expect(found?.remedy).toMatch(/^tsetcd alarm disarm/);
  });

  it('warns when users exist but auth is disabled', () => {
    expect(said({ authEnabled: false, users: 2 })).toEqual([
      mentioning('warning auth-forgotten:', 2),
      mentioning('warning open-to-all:'),
    ]);
    expect(said({ authEnabled: undefined, users: 2 })).toEqual([]);
    const ownCertificate = { fromMs: nowMs, untilMs: nowMs + 9000 * hourMs };
    expect(said({ authEnabled: false, ownCertificate })).toEqual([]);
    // Enabling auth requires a root user, so the remedy creates one only if it is missing.
    const remedies = (hasRoot: boolean): unknown =>
      findings({ authEnabled: false, users: 2, hasRoot }).map((f) => f.remedy.split('  #')[0]);
    const enable = expect.stringMatching(/^tsetcd auth enable --confirm [^&]*$/) as string;
    expect(remedies(true)).toEqual([enable, enable]);
    const addRoot = expect.stringMatching(/^tsetcd user add root .* && tsetcd auth enable --confirm /) as string;
    expect(remedies(false)).toEqual([addRoot, addRoot]);
  });
});

it('doctor detects a missing leader from the metrics when it cannot log in', () => {
  const closed = (id: number, leader: number): EndpointProbe =>
    visitOf(id, {
      status: undefined,
      failure: { kind: 'login', text: 'user name is empty' },
      metrics: new ScrapedMetrics(`etcd_server_has_leader ${leader}\n`),
    });
  const facts = { members: undefined, authEnabled: undefined };
  expect(said({ ...facts, probes: [closed(1, 0), closed(2, 0)] })).toEqual([
    'critical no-leader: 10.0.0.1:2379, 10.0.0.2:2379: the metrics show no leader there, so nobody can log in. Either the cluster has no leader and accepts no writes, or the other members have a leader that this endpoint cannot reach',
  ]);
  expect(report({ ...facts, probes: [closed(1, 0), closed(2, 1)] })).toMatchObject({
    verdict: 'unknown',
    findings: [],
  });
});

describe('doctor on connectivity', () => {
  const strange = (trouble: ProbeFailure, more: Partial<EndpointProbe> = {}): DoctorFinding[] =>
    findings({ probes: [...well.probes, visitOf(9, { status: undefined, failure: trouble, ...more })] }).slice();

  it.each<readonly [ProbeFailure['kind'], string, string]>([
    ['unknown-name', 'x', 'fix the name'],
    ['refused', 'x', 'start the member there'],
    ['silent', 'x', 'check that the machine is up'],
    ['needs-tls', 'x', 'use --endpoints=https://10.0.0.9:2379,'],
    ['speaks-plain', 'x', 'use --endpoints=http://10.0.0.9:2379,'],
    ['certificate', 'x509: signed by unknown authority', '--cacert=FILE'],
    ['certificate', 'certificate has expired', 'a new certificate'],
    ['certificate', 'certificate is not yet valid', 'a new certificate'],
    [
      'certificate',
      'is valid for a, not b',
      "use a name that is in the member's certificate, or give the member a certificate for 10.0.0.9",
    ],
    ['client-certificate', 'x', '--cert=FILE --key=FILE'],
    ['peer-port', 'x', '--listen-client-urls'],
    ['not-etcd', 'x', '--listen-client-urls'],
    ['failing', 'x', "see the member's log"],
  ])('warns with a remedy for an endpoint failure of kind %s (%s)', (kind, text, remedy) => {
    const [found, ...others] = strange({ kind, text });
    expect(others).toEqual([]);
    expect(found).toMatchObject({
      id: kind,
      severity: 'warning',
      endpoint: '10.0.0.9:2379',
      what: `10.0.0.9:2379: ${text}`,
    });
    expect(found?.remedy).toContain(remedy);
  });

  it('advises dropping a dead endpoint when all members answer elsewhere', () => {
    const [replaced] = strange({ kind: 'refused', text: 'x' });
    expect(replaced?.remedy).toMatch(
      /^all members answer at other addresses: .*take this address out of the endpoints\. Otherwise start/,
    );
    const trouble: ProbeFailure = { kind: 'refused', text: 'x' };
    const lost = findings({
      probes: [...well.probes.slice(0, 2), visitOf(9, { status: undefined, failure: trouble })],
    });
    expect(lost.find((f) => f.endpoint === '10.0.0.9:2379')?.remedy).toMatch(/^start/);
  });

  it('advises starting the other members when an endpoint accepts connections but hangs', () => {
    const [found] = strange({ kind: 'silent', text: 'x', hangs: true });
    expect(found?.remedy).toContain('start the others');
  });

  it('suggests the client URL for a peer port, and does not flag a required login', () => {
    expect(strange({ kind: 'peer-port', text: 'x', instead: 'http://h:2379' })[0]?.remedy).toBe(
      'use --endpoints=http://h:2379',
    );
    expect(strange({ kind: 'login', text: 'x' })).toEqual([]);
    const nobody = [visitOf(9, { status: undefined, failure: { kind: 'refused', text: 'x' } })];
    expect(report({ probes: nobody, members: undefined })).toMatchObject({ verdict: 'critical', members: 0, spare: 0 });
  });

  it('warns of a member that runs but is not reachable at its advertised URL', () => {
    const trouble: ProbeFailure = { kind: 'refused', text: 'x' };
    const visits = [
      visitOf(1, { address: 'http://other:1' }),
      visitOf(2),
      visitOf(3),
      visitOf(1, { status: undefined, failure: trouble }),
    ];
    expect(said({ probes: visits })).toEqual([
      'warning refused: m1 is running, but not at its advertised URL, 10.0.0.1:2379: x',
    ]);
  });

  it('names every member that is down behind a shared client URL', () => {
    const shared = { clientURLs: ['http://10.0.0.9:2379'] };
    const trouble: ProbeFailure = { kind: 'refused', text: 'x' };
    const knocks = [2, 3].map((id): PeerPortProbe => ({
      url: `http://${host(id)}:2380`,
      portState: 'closed',
      why: 'refused',
    }));
    const visits = [visitOf(1), visitOf(9, { status: undefined, failure: trouble, given: false })];
    expect(
      said({ members: membersOf({}, shared, shared), probes: visits, peerProbes: knocks }).filter((text) =>
        text.includes('is down'),
      ),
    ).toEqual([
      'critical refused: m2 is down, at 10.0.0.9:2379: x',
      'critical refused: m3 is down, at 10.0.0.9:2379: x',
    ]);
  });

  it('identifies the hanging member behind a load balancer', () => {
    const at = { endpoint: 'balancer:2379', address: 'http://balancer:2379', host: 'balancer' };
    const trouble: ProbeFailure = { kind: 'failing', text: 'context deadline exceeded', isCallUnanswered: true };
    const shared = { clientURLs: ['http://balancer:2379'] };
    const metrics = new ScrapedMetrics('etcd_server_id{server_id="2"} 1\netcd_server_has_leader 1\n');
    const visits = [
      visitOf(9, { ...at, status: undefined, failure: trouble }),
      visitOf(1, at),
      visitOf(2, { ...at, metrics }),
    ];
    expect(said({ members: membersOf(shared, shared, shared), probes: visits })).toEqual([
      'critical silent: balancer:2379 is a load balancer for several members, and one of them accepts connections, but does not answer: probably m3',
    ]);
    // No status request reached m2 or m3 through the load balancer. The metrics of m1 show that m2 is connected, so m3
    // is reported as hanging.
    const peers = new ScrapedMetrics(
      'etcd_server_id{server_id="1"} 1\netcd_network_active_peers{Remote="2"} 1\netcd_network_active_peers{Remote="3"} 0\n',
    );
    const two = [visitOf(9, { ...at, status: undefined, failure: trouble }), visitOf(1, { ...at, metrics: peers })];
    expect(said({ members: membersOf(shared, shared, shared), probes: two }).at(-1)).toMatch(
      /^critical silent: .*: probably m3$/,
    );
    // A member that failed one status request but answered another is not reported.
    const slow = [visitOf(1, { status: undefined, failure: trouble }), ...well.probes];
    expect(said({ probes: slow })).toEqual([]);
  });

  it('reports a rejected login, and a peer URL that does not resolve', () => {
    expect(said({ loginRefused: 'no' })).toEqual(['critical login: the login is refused: no']);
    expect(said({ unknownPeers: [{ member: 2n, url: 'http://gone:2380' }] })).toEqual([
      'warning unknown-peer: m2 has the peer URL http://gone:2380, whose host name does not resolve on this machine',
    ]);
  });

  it('ignores an unresolvable or silent client URL if the member has a working one', () => {
    const clientURLs = ['http://inside:2379', `http://${host(1)}:2379`];
    const at = {
      endpoint: 'http://inside:2379',
      address: 'http://inside:2379',
      host: 'inside',
      given: false,
      status: undefined,
    };
    const from = (kind: ProbeFailure['kind']): string[] =>
      said({
        members: membersOf({ clientURLs }, {}, {}),
        probes: [...well.probes, visitOf(1, { ...at, failure: { kind, text: 'x' } })],
      });
    expect([from('unknown-name'), from('silent')]).toEqual([[], []]);
    expect(from('refused')).toEqual([
      'warning refused: m1 is running, but not at its advertised URL, http://inside:2379: x',
    ]);
  });

  it("directs a member's remedy to its own URL, not to the load balancer", () => {
    const full = { dbSize: 90, dbSizeInUse: 90, dbSizeQuota: 100 };
    const balancer = visitOf(2, { endpoint: 'balancer:2379', address: 'http://balancer:2379', host: 'balancer' }, full);
    const visits = [balancer, ...well.probes.map((v) => ({ ...v, given: false }))];
    expect(findings({ probes: visits }).map((f) => f.remedy)).toEqual([
      expect.stringContaining(`defrag --endpoints=${host(2)}:2379 `),
      expect.stringContaining('--quota-backend-bytes='),
    ]);
  });

  it("does not direct a member's remedy to a URL that all members advertise", () => {
    const shared = 'http://balancer:2379';
    const members = membersOf(...[1, 2, 3].map((id) => ({ clientURLs: [`http://${host(id)}:2379`, shared] })));
    const full = { dbSize: 90, dbSizeInUse: 90, dbSizeQuota: 100 };
    const balancer = visitOf(1, { endpoint: 'balancer:2379', address: shared, host: 'balancer' }, full);
    const visits = [balancer, ...well.probes.map((v) => ({ ...v, given: false }))];
    expect(findings({ members, probes: visits }).map((f) => f.remedy)).toEqual([
      expect.stringContaining(`defrag --endpoints=${host(1)}:2379 `),
      expect.stringContaining('--quota-backend-bytes='),
    ]);
  });

  it('reports an unreachable peer URL only if the other peer URLs are reachable', () => {
    const knocks = (...doors: readonly PeerPortProbe['portState'][]): readonly PeerPortProbe[] =>
      doors.map((door, i) => ({ url: `http://${host(i + 1)}:2380`, portState: door, why: 'no answer' }));
    for (const door of ['closed', 'silent'] as const) {
      const found = findings({ peerProbes: knocks('open', door, 'open') });
      expect(found).toMatchObject([{ id: 'wrong-peer-url', severity: 'warning', member: '2' }]);
      expect(found[0]?.remedy).toContain('tsetcd member update 2 --peer-urls=URL --endpoints=');
    }
    expect(findings({ peerProbes: knocks('open', 'closed', 'closed') }).map((f) => f.member)).toEqual(['2', '3']);
    // A peer URL with the client port is reported, even though that port accepts connections.
    const mistaken = { members: membersOf({}, { peerURLs: [`http://${host(2)}:2379`] }, {}) };
    const doors = knocks('open', 'open', 'open').map((k, i) => (i === 1 ? { ...k, url: `http://${host(2)}:2379` } : k));
    expect(findings({ ...mistaken, peerProbes: doors }).map((f) => f.what)).toEqual([
      expect.stringContaining(
        'the other members cannot reach m2 at its peer URL http://10.0.0.2:2379 (clients are served there)',
      ),
    ]);
    for (const all of [
      knocks('open', 'unclear', 'open'),
      knocks('open', 'silent', 'silent'),
      knocks('closed', 'closed', 'closed'),
      [],
    ])
      expect(findings({ peerProbes: all })).toEqual([]);
    const alone = { members: membersOf({}), probes: [visitOf(1)], peerProbes: knocks('closed') };
    expect(findings(alone)).toEqual([]);
  });

  const clocks = (...ms: (number | undefined)[]): string[] =>
    said({ probes: ms.map((clockAheadMs, i) => visitOf(i + 1, { clockAheadMs })) });
  it.each<readonly [readonly (number | undefined)[], readonly string[]]>([
    [[1999, -1999, undefined], []],
    [[2000, 0, 0], ["the clock of m1 is 2 s ahead of this machine's"]],
    [[0, -5000, 0], ["the clock of m2 is 5 s behind this machine's"]],
    [[60_000, 60_500, 61_000], ["this machine's clock is 60 s behind those of all members"]],
    [[-60_000, -60_500, -61_000], ["this machine's clock is 60 s ahead of those of all members"]],
    [
      [60_000, 62_000, 60_000],
      ['m1', 'm2', 'm3'].map((m, i) => `the clock of ${m} is ${[60, 62, 60][i]} s ahead of this machine's`),
    ],
  ])('applies its clock skew threshold to offsets of %j ms', (ms, what) => {
    expect(clocks(...ms)).toEqual(what.map((w) => `warning clock: ${w}`));
  });

  it('reports certificates that expire soon or have expired', () => {
    const until = (days: number): EndpointProbe =>
      visitOf(1, { certificate: { fromMs: nowMs - 300 * 24 * hourMs, untilMs: nowMs + days * 24 * hourMs } });
    const about = (days: number): string[] => said({ probes: [until(days), visitOf(2), visitOf(3)] });
    expect(about(30)).toEqual([]);
    expect(about(29.5)).toEqual(['warning certificate-ends: the certificate of m1 expires on 2026-01-30, in 29 days']);
    expect(about(3)).toEqual(['warning certificate-ends: the certificate of m1 expires on 2026-01-04, in 3 days']);
    expect(about(2.5)).toEqual(['critical certificate-ends: the certificate of m1 expires on 2026-01-03, in 2 days']);
    expect(about(-1)).toEqual(['critical certificate-ends: the certificate of m1 expired on 2025-12-31']);
  });
});

it('doctor reports members whose prefix quotas differ, ignoring their order', () => {
  const usageOf = (prefixes: string[]) => ({
    clients: [],
    periodMs: 1,
    largestPrefixes: [],
    quotas: prefixes.map((prefix) => ({ prefix: Buffer.from(prefix), quotaBytes: 100, usedBytes: 0 })),
  });
  const idsWith = (...members: string[][]) =>
    findings({ usage: new Map(members.map((prefixes, i) => [BigInt(i + 1), usageOf(prefixes)])) }).map((f) => f.id);
  expect(idsWith(['a', 'b'], ['b', 'a'])).toEqual([]);
  expect(idsWith(['a', 'b'], ['a'])).toEqual(['prefix-quotas-differ']);
});

describe('doctor on a cluster with certificates', () => {
  const validFor = (days: number) => ({ fromMs: nowMs - 9000 * hourMs, untilMs: nowMs + days * 24 * hourMs });
  const withThird = (more: Partial<EndpointProbe>) => ({
    probes: [visitOf(1), visitOf(2), visitOf(3, { secure: true, ...more })],
  });

  it.each<[LoadedCertificate['setting'], number[], string[]]>([
    ['cert-file', [100], []],
    ['cert-file', [100, 2], ['critical']],
    ['client-cert-file', [20], ['warning']],
    ['trusted-ca-file', [2], ['critical']],
    ['trusted-ca-file', [100, 2], ['warning']],
    ['trusted-ca-file', [100, -1], []],
  ])('judges a peer %s with %j days left from the metrics as %j', (setting, days, severities) => {
    const registry = new MetricsRegistry();
    const certificates = () =>
      days.map((left) => ({ setting, subject: 'CN="x"', issuer: 'CN=ca', serial: `${left}`, ...validFor(left) }));
    registerCertificateMetrics(registry, { client: undefined, peer: { certificates } });
    const metrics = new ScrapedMetrics(`etcd_server_id{server_id="3"} 1\n${registry.text()}`);
    expect(report(withThird({ metrics }))).toMatchObject({
      findings: severities.map((severity) => ({ severity, what: mentioning('m3', `--peer-${setting}`) })),
      unseen: [],
    });
  });

  it.each([
    ['has expired', validFor(-1)],
    ['is not valid yet', { ...validFor(900), fromMs: nowMs + hourMs }],
  ])("reports one of several CAs that %s only if it issued the member's certificate", (_, validity) => {
    const judge = (issuer: string): string[] => {
      const registry = new MetricsRegistry();
      const certificates = (): LoadedCertificate[] => [
        { setting: 'cert-file', subject: 'm3', issuer, serial: '1', ...validFor(100) },
        { setting: 'trusted-ca-file', subject: 'valid', issuer: 'valid', serial: '2', ...validFor(100) },
        { setting: 'trusted-ca-file', subject: 'invalid', issuer: 'invalid', serial: '3', ...validity },
      ];
      registerCertificateMetrics(registry, { client: undefined, peer: { certificates } });
      const metrics = new ScrapedMetrics(`etcd_server_id{server_id="3"} 1\n${registry.text()}`);
      return findings(withThird({ metrics })).map(({ severity }) => severity);
    };
    expect([judge('valid'), judge('invalid')]).toEqual([[], ['critical']]);
  });

  it('names a peer certificate that it could not check', () => {
    const members = membersOf({}, {}, { peerURLs: ['https://10.0.0.3:2380'] });
    expect(report({ members }).unseen).toEqual([mentioning('presents to its peers', 'm3')]);
  });

  it.each<[string, string, Partial<DoctorFacts>, boolean]>([
    ['a certificate', 'user name is empty', { ownCertificate: validFor(100) }, true],
    ['a certificate', 'permission denied', { ownCertificate: validFor(100) }, false],
    ['a new token', 'invalid auth token', { sendsPassword: true }, true],
    ['a saved token', 'invalid auth token', { sendsPassword: true, sendsSavedToken: true }, false],
    ['no credentials', 'user name is empty', {}, false],
  ])('judges the only member that answers %s with "%s"', (_, text, facts, isReported) => {
    const refused = withThird({ status: undefined, failure: { kind: 'login', text: `etcdserver: ${text}` } });
    expect(findings({ ...facts, ...refused }).some(({ id }) => id === 'credentials-refused')).toBe(isReported);
  });
});

describe('doctor on peer URLs', () => {
  const scraped = (id: number, peers: Record<number, number>, differs = 0): EndpointProbe => {
    const links = Object.entries(peers).map(
      ([to, up]) => `etcd_network_active_peers{Local="${id}",Remote="${to}"} ${up}`,
    );
    const lines = [`etcd_server_id{server_id="${id}"} 1`, `tsetcd_peer_urls_differ ${differs}`, ...links, ''];
    return visitOf(id, { metrics: new ScrapedMetrics(lines.join('\n')) });
  };
  const url = `http://${host(1)}:2380`;
  const single = (portState: PeerPortProbe['portState'], differs: number): Partial<DoctorFacts> => ({
    members: membersOf({}),
    probes: [scraped(1, {}, differs)],
    peerProbes: [{ url, portState, why: '' }],
  });
  const first = scraped(1, { 2: 1, 3: 1 });
  const [second, third] = [scraped(2, { 1: 0, 3: 1 }), scraped(3, { 1: 0, 2: 1 })];

  it.each<[string, Partial<DoctorFacts>, boolean]>([
    ['a port with the other scheme', { wrongSchemeUrls: [url] }, true],
    ['a single member that has moved', single('silent', 1), true],
    ['a single member whose peer port is not published', single('closed', 0), false],
    ['a single member with an outdated flag', single('open', 1), false],
    ['a member to which no peer connects', { probes: [first, second, third] }, true],
    ['a peer without metrics', { probes: [first, second, visitOf(3)] }, false],
    [
      'an outdated flag behind a firewall',
      { probes: [scraped(1, { 2: 1 }, 1), scraped(2, { 1: 1, 3: 1 }), third] },
      false,
    ],
  ])('judges %s', (_, facts, isReported) => {
    expect(findings(facts).filter(({ id }) => id === 'wrong-peer-url')).toMatchObject(
      isReported ? [{ member: '1', remedy: mentioning('member update 1') }] : [],
    );
  });

  it('mentions the firewall only if the port itself was not found to be wrong', () => {
    const remedy = (facts: Partial<DoctorFacts>) => findings(facts).find(({ id }) => id === 'wrong-peer-url').remedy;
    const probes = [first, second, third];
    const peerProbes = [1, 2, 3].map((id) => ({
      url: `http://${host(id)}:2380`,
      portState: id === 1 ? 'closed' : 'open',
      why: 'refused',
    }));
    expect(remedy({ probes })).toContain('check the firewall');
    expect(remedy({ probes, peerProbes })).not.toContain('firewall');
  });
});

it.each<[string, Partial<DoctorFacts>, string[]]>([
  [
    'a full quota',
    {
      probes: [visitOf(1, {}, { dbSize: 1e9, dbSizeInUse: 1e9 }), visitOf(2), visitOf(3)],
      alarms: [{ memberID: 1n, alarm: 1 }],
    },
    ['compaction', 'alarm disarm'],
  ],
  [
    'a full disk',
    { probes: [visitOf(1, { metrics: new ScrapedMetrics('tsetcd_disk_free_bytes 1\n') }), visitOf(2), visitOf(3)] },
    ['compaction', 'defrag'],
  ],
  ['a refused login', { loginRefused: 'wrong password' }, ['reset-root-password.md']],
  ['a lone learner', { members: undefined, probes: [visitOf(2, {}, { isLearner: true })] }, ['cluster rescue']],
  [
    'a member that does not answer',
    {
      members: undefined,
      probes: [visitOf(1, { status: undefined, failure: { kind: 'silent', text: '', hangs: true } })],
    },
    ['quorum-loss.md', 'rotate-certificates.md', 'change-addresses.md', 'enable-tls.md'],
  ],
])("doctor's first remedy for %s leads to the end of the incident", (_, facts, texts) => {
  expect(findings(facts)[0]?.remedy).toEqual(mentioning(...texts));
});
