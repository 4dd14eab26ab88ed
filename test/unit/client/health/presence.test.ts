// Tests how members are classified as up or down, from single observations and from contradictory ones.
import { expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import { Maintenance } from '../../../../src/api/gen/methods.ts';
import type { PeerPortProbe } from '../../../../src/client/health/peer-port-probe.ts';
import { ScrapedMetrics } from '../../../../src/client/health/metrics-text.ts';
import { canCountOnForQuorum, type MemberHealth, classifyMembers } from '../../../../src/client/health/presence.ts';
import { metricsIfSameMember, type Observation } from '../../../../src/client/health/observation.ts';
import { faultTolerance, type QuorumParticipant } from '../../../../src/client/health/fault-tolerance.ts';
import type { ProbeFailureKind } from '../../../../src/client/health/endpoint-probe.ts';
import { computeClusterHealth } from '../../../../src/client/health/cluster-check.ts';

const host = (id: number): string => `10.0.0.${id}`;
const member = (id: number, more: Partial<Member> = {}): Member => ({
  ID: BigInt(id),
  name: `m${id}`,
  peerURLs: [`http://${host(id)}:2380`],
  clientURLs: [`http://${host(id)}:2379`],
  isLearner: false,
  ...more,
});
const at = (id: number): Pick<Observation, 'endpoint' | 'address'> => ({
  endpoint: `${host(id)}:2379`,
  address: `http://${host(id)}:2379`,
});
const metrics = (...lines: readonly string[]): ScrapedMetrics =>
  new ScrapedMetrics(lines.map((l) => `${l}\n`).join(''));
const connected = (from: number, to: number, value: 0 | 1): string =>
  `etcd_network_active_peers{Local="${from}",Remote="${to}"} ${value}`;

function answers(id: number, leader = 1, ...lines: readonly string[]): Observation {
  const { response } = Maintenance.status;
  const status = response.decode(response.encode({ header: { memberId: BigInt(id) }, leader: BigInt(leader) }));
  return { ...at(id), status, metrics: metrics(...lines) };
}
const trouble = (id: number, kind: ProbeFailureKind, ...lines: readonly string[]): Observation => ({
  ...at(id),
  failure: { kind, text: kind },
  ...(lines.length === 0 ? {} : { metrics: metrics(...lines) }),
});
const door = (id: number, is: PeerPortProbe['portState']): PeerPortProbe => ({
  url: `http://${host(id)}:2380`,
  portState: is,
  why: is === 'open' ? '' : is,
});

/** Classifies the third of three members, given that the first one is serving. */
const third = (
  signs: readonly Observation[],
  knocks: readonly PeerPortProbe[] = [],
  m: Partial<Member> = {},
): MemberHealth | undefined => classifyMembers([member(1), member(2), member(3, m)], signs, knocks)[2];

it.each<
  [string, readonly Observation[], readonly PeerPortProbe[], MemberHealth['presence'], takesPart: boolean | undefined]
>([
  ['a status response', [answers(3)], [], 'serves', true],
  ['a status response without a leader', [answers(1), answers(3, 0)], [], 'cut-off', false],
  ['a rejected login', [trouble(3, 'login')], [], 'refuses', undefined],
  [
    'a rejected login and metrics with a leader',
    [trouble(3, 'login', 'etcd_server_has_leader 1')],
    [],
    'refuses',
    true,
  ],
  [
    'a rejected login and metrics without a leader',
    [trouble(3, 'login', 'etcd_server_has_leader 0')],
    [],
    'cut-off',
    false,
  ],
  ['a certificate that is refused', [trouble(3, 'client-certificate')], [], 'refuses', undefined],
  ['TLS where none was expected', [trouble(3, 'needs-tls')], [], 'refuses', undefined],
  [
    'a timeout while a peer is connected to it',
    [answers(1, 1, connected(1, 3, 1)), trouble(3, 'silent')],
    [],
    'unreachable',
    true,
  ],
  [
    'a timeout while a peer is disconnected from it',
    [answers(1, 1, connected(1, 3, 0)), trouble(3, 'silent')],
    [],
    'gone',
    false,
  ],
  [
    'conflicting reports of a healthy and a partitioned peer',
    [answers(1, 1, connected(1, 3, 1)), answers(2, 0, connected(2, 3, 0)), trouble(3, 'refused')],
    [],
    'unreachable',
    true,
  ],
  ['a timeout with an open peer port', [trouble(3, 'silent')], [door(3, 'open')], 'unreachable', undefined],
  ['an open peer port that no peer uses', [answers(1, 1, connected(1, 3, 0))], [door(3, 'open')], 'unknown', false],
  ['closed client and peer ports', [trouble(3, 'refused')], [door(3, 'closed')], 'gone', false],
  ['timeouts on both ports', [trouble(3, 'silent')], [door(3, 'silent')], 'unknown', undefined],
  [
    'a timeout on one of its peer URLs',
    [trouble(3, 'refused')],
    [door(3, 'closed'), door(3, 'silent')],
    'unknown',
    undefined,
  ],
  [
    'a peer port timeout while a peer is disconnected from it',
    [answers(1, 1, connected(1, 3, 0))],
    [door(3, 'silent')],
    'gone',
    false,
  ],
  ['unresolvable host names', [trouble(3, 'unknown-name')], [door(3, 'unclear')], 'unknown', undefined],
  ['a closed client port alone', [trouble(3, 'refused')], [door(3, 'unclear')], 'unknown', undefined],
  [
    'a hanging process that peers report as connected',
    [answers(1, 1, connected(1, 3, 1)), { ...at(3), failure: { kind: 'silent', text: '', hangs: true } }],
    [],
    'unknown',
    undefined,
  ],
  ['no observations', [], [], 'unknown', undefined],
])("classifyMembers determines a member's state from %s", (_, signs, knocks, presence, takesPart) => {
  expect(third(signs, knocks)).toMatchObject({ presence, takesPart, mayLive: presence !== 'gone' });
});

it('computeClusterHealth ignores the stale leader that a partitioned learner reports', () => {
  const learner = (...lines: readonly string[]): Observation => {
    const seen = answers(3, 2, ...lines);
    return seen.status === undefined ? seen : { ...seen, status: { ...seen.status, isLearner: true } };
  };
  const members = [member(1), member(2), member(3, { isLearner: true })];
  const leaderOf = (...signs: readonly Observation[]): bigint =>
    computeClusterHealth(
      members,
      signs.map((s) => ({ ...s, given: false })),
      [],
    ).leader;
  const apart = learner(connected(3, 1, 0), connected(3, 2, 0));
  expect(leaderOf(answers(1, 0), trouble(2, 'refused'), apart)).toBe(0n);
  expect(classifyMembers(members, [answers(1, 0), trouble(2, 'refused'), apart], [])[2]?.presence).toBe('cut-off');
  // Member 2, which the learner still follows, reports that it no longer leads, so the cluster has no leader.
  expect(leaderOf(answers(2, 0), learner(connected(3, 2, 1)))).toBe(0n);
  // The leader is unreachable from this client, but the learner is still connected to it.
  expect(leaderOf(answers(1, 0), trouble(2, 'silent'), learner(connected(3, 2, 1)))).toBe(2n);
  // The link works in one direction: the leader can connect to the learner, but not the reverse.
  expect(leaderOf(answers(2, 2, connected(2, 3, 1)), apart)).toBe(2n);
  expect(classifyMembers(members, [answers(2, 2, connected(2, 3, 1)), apart], [])[2]?.presence).toBe('serves');
});

it('canCountOnForQuorum is false for a member that is down, partitioned or hung', () => {
  const hangs: Observation = { ...at(3), failure: { kind: 'silent', text: '', hangs: true } };
  for (const signs of [[hangs], [answers(3, 0)], [answers(1, 1, connected(1, 3, 0))]])
    expect(canCountOnForQuorum(third(signs))).toBe(false);
  for (const signs of [[], [answers(3)], [trouble(3, 'login')], [trouble(3, 'unknown-name')]])
    expect(canCountOnForQuorum(third(signs))).toBe(true);
});

it('classifyMembers does not infer that a remote member is down from a closed localhost port', () => {
  const local = { peerURLs: ['http://localhost:2380'], clientURLs: ['http://localhost:2379'] };
  const closed = [{ url: 'http://localhost:2380', portState: 'closed', why: 'refused' }] as const;
  expect(third([], closed, local)?.presence).toBe('unknown');
  expect(classifyMembers([member(3, local)], [], closed)[0]?.presence).toBe('gone');
});

it('classifyMembers identifies a member by its metrics when it rejects the login', () => {
  const met = { ...trouble(9, 'login', 'etcd_server_id{server_id="3"} 1', 'etcd_server_has_leader 1') };
  expect(third([met])).toMatchObject({ presence: 'refuses', takesPart: true });
});

it('classifyMembers handles status and metrics from different members behind a load balancer', () => {
  const metricsOf2 = [
    'etcd_server_id{server_id="2"} 1',
    'etcd_server_has_leader 1',
    connected(2, 1, 1),
    connected(2, 3, 1),
  ];
  const one = { ...answers(1, 1, ...metricsOf2), endpoint: 'balancer', address: 'http://balancer' };
  expect(classifyMembers([member(1), member(2), member(3)], [one], []).map((m) => m.takesPart)).toEqual([
    true,
    true,
    true,
  ]);
  expect([metricsIfSameMember(one), metricsIfSameMember(answers(1))?.size]).toEqual([undefined, 0]);
});

it("classifyMembers ignores a partitioned member's peer metrics behind a load balancer", () => {
  const metricsOf2 = [
    'etcd_server_id{server_id="2"} 1',
    'etcd_server_has_leader 0',
    connected(2, 1, 0),
    connected(2, 3, 0),
  ];
  const one = { ...answers(1, 1, ...metricsOf2), endpoint: 'balancer', address: 'http://balancer' };
  const found = classifyMembers([member(1), member(2), member(3)], [one], []);
  expect(found.map((m) => [m.takesPart, m.mayLive])).toEqual(
    [true, undefined, undefined].map((takesPart) => [takesPart, true]),
  );
});

it("classifyMembers does not mark peers as down from a partitioned member's metrics alone", () => {
  const alone = answers(1, 0, connected(1, 2, 1), connected(1, 3, 0));
  const found = classifyMembers(
    [member(1), member(2), member(3)],
    [alone, trouble(2, 'silent'), trouble(3, 'silent')],
    [door(3, 'silent')],
  );
  expect(found.map((m) => [m.presence, m.takesPart])).toEqual([
    ['cut-off', false],
    ['unreachable', true],
    ['unknown', undefined],
  ]);
  expect(
    classifyMembers([member(1), member(3)], [alone, trouble(3, 'refused')], [door(3, 'closed')])[1]?.presence,
  ).toBe('gone');
});

it('classifyMembers reports a member that was added but never started as unstarted', () => {
  expect(third([], [], { name: '', clientURLs: [] })).toMatchObject({ presence: 'unstarted', mayLive: false });
  // A peer is already connected to the member, so it is starting up and no longer counts as unstarted.
  expect(third([answers(1, 1, connected(1, 3, 1))], [], { name: '', clientURLs: [] })?.presence).toBe('unreachable');
});

it('classifyMembers detects two members that can reach the third but not each other', () => {
  const three = [member(1), member(2), member(3)];
  const apartOf = (signs: readonly Observation[], later = signs) =>
    classifyMembers(three, signs, [], later).map((m) => m.apartFrom);
  const view = (id: number, leader: number, ...lines: readonly string[]): Observation => ({
    ...answers(id, leader, ...lines),
    upMs: 60_000,
  });
  const hub = view(3, 3, connected(3, 1, 1), connected(3, 2, 1));
  const lost = [
    view(1, 3, connected(1, 3, 1), connected(1, 2, 0)),
    view(2, 3, connected(2, 3, 1), connected(2, 1, 0)),
    hub,
  ];
  expect(apartOf(lost)).toEqual([[2n], [1n], undefined]);
  expect(faultTolerance(classifyMembers(three, lost, []))).toBe(0);
  // The metrics omit peers that never connected. That counts as a broken link, unless the members have just started.
  const never = [view(1, 3, connected(1, 3, 1)), view(2, 3, connected(2, 3, 1)), hub];
  expect(apartOf(never)).toEqual([[2n], [1n], undefined]);
  expect(apartOf(never.map((s) => ({ ...s, upMs: 500 })))).toEqual([undefined, undefined, undefined]);
  // No link is reported broken if one side can connect, if the link has recovered, or if there are no metrics.
  const oneWay = [
    view(1, 3, connected(1, 3, 1), connected(1, 2, 0)),
    view(2, 3, connected(2, 3, 1), connected(2, 1, 1)),
    hub,
  ];
  for (const found of [
    apartOf(oneWay),
    apartOf(lost, oneWay),
    apartOf([1, 2, 3].map((id) => ({ ...answers(id, 3), metrics: undefined }))),
  ])
    expect(found).toEqual([undefined, undefined, undefined]);
});

it('faultTolerance accounts for broken links between voters', () => {
  const voters = (n: number, ...pairs: readonly (readonly [number, number])[]): QuorumParticipant[] =>
    Array.from({ length: n }, (_, id) => ({
      id: String(id),
      learner: false,
      takesPart: true,
      apartFrom: pairs.filter(([a]) => a === id).map(([, b]) => String(b)),
    }));
  expect(faultTolerance(voters(3, [0, 1]))).toBe(0);
  expect(faultTolerance(voters(3, [0, 1], [1, 2], [0, 2]))).toBe(-1);
  // Any three of the five voters include one that can reach the other two.
  expect(faultTolerance(voters(5, [0, 1]))).toBe(2);
  expect(faultTolerance(voters(5, [0, 1], [1, 2]))).toBe(1);
  // In a star topology, the failure of the central voter breaks the quorum.
  expect(faultTolerance(voters(5, [1, 2], [1, 3], [1, 4], [2, 3], [2, 4], [3, 4]))).toBe(0);
  expect(faultTolerance(voters(4, [0, 1]))).toBe(1);
  expect(faultTolerance(voters(21, [0, 1]))).toBe(10);
});

it('faultTolerance does not count learners or voters in an unknown state', () => {
  const voter = (takesPart: boolean | undefined, learner = false) => ({ takesPart, learner });
  expect(faultTolerance([voter(true)])).toBe(0);
  expect(faultTolerance([voter(true), voter(true)])).toBe(0);
  expect(faultTolerance([voter(true), voter(true), voter(true)])).toBe(1);
  expect(faultTolerance([voter(true), voter(true), voter(undefined)])).toBe(0);
  expect(faultTolerance([voter(true), voter(false), voter(false)])).toBe(-1);
  expect(faultTolerance([voter(true), voter(true), voter(true), voter(true, true)])).toBe(1);
});

/** Observations of members 1 (the leader) and 2, with the bytes that the leader has received from members 2 and 3. */
const withBytes = (from2: number, from3: number, leaderIsConnected: 0 | 1 = 1): Observation[] => [
  answers(
    1,
    1,
    'etcd_server_id{server_id="1"} 1',
    'etcd_server_is_leader 1',
    connected(1, 2, 1),
    connected(1, 3, leaderIsConnected),
    `etcd_network_peer_received_bytes_total{From="2"} ${from2}`,
    `etcd_network_peer_received_bytes_total{From="3"} ${from3}`,
  ),
  answers(2, 1, connected(2, 1, 1), connected(2, 3, 1)),
  trouble(3, 'silent'),
];
const healthBetween = (
  first: readonly Observation[],
  later: readonly Observation[],
): ReturnType<typeof computeClusterHealth> =>
  computeClusterHealth(
    [member(1), member(2), member(3)],
    first.map((s) => ({ ...s, given: true })),
    [door(3, 'silent')],
    later,
  );

it.each([1, 0] as const)(
  "a connected member that sends the leader nothing counts as inactive (leader's active_peers: %i)",
  (active) => {
    const { members, faultTolerance } = healthBetween(withBytes(100, 100, active), withBytes(900, 100, active));
    expect(faultTolerance).toBe(0);
    expect(members[2]).toMatchObject({ presence: 'unknown', takesPart: false, mayLive: true });
    expect(members.map((m) => m.apartFrom)).toEqual([undefined, undefined, undefined]);
  },
);

it.each([
  ['the leader receives data from it', withBytes(900, 900)],
  ['the leader has received no data from any peer', withBytes(100, 100)],
  ['the leader does not answer the second probe', withBytes(900, 100).slice(1)],
])('a member that only its peers can reach counts towards quorum when %s', (_, later) => {
  expect(healthBetween(withBytes(100, 100), later)).toMatchObject({
    faultTolerance: 1,
    members: [{}, {}, { presence: 'unreachable' }],
  });
});
