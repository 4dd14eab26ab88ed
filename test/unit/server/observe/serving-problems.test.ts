// Tests which causes of an outage a member logs, and how often. Each case changes facts about a healthy member.
import { expect, it } from 'vitest';
import type { LoadedCertificate } from '../../../../src/base/tls-info.ts';
import { startServingLog } from '../../../../src/server/observe/serving-log.ts';
import { findServingProblems, type ServingFacts } from '../../../../src/server/observe/serving-problems.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const members = [1n, 2n, 3n, 4n].map((id) => ({
  id,
  name: `m${id}`,
  peerUrls: [`http://m${id}:1`],
  clientUrls: [],
  isLearner: id === 4n,
}));
const urls = (advertised: string, listening = 'http://0.0.0.0:1') => ({
  config: { initialAdvertisePeerUrls: [advertised], listenPeerUrls: [listening] },
});
const leaf = (untilMs: number): LoadedCertificate => ({
  setting: 'cert-file',
  subject: 'm1',
  issuer: 'ca',
  serial: '1',
  fromMs: 0,
  untilMs,
});
const ca = (subject: string, untilMs: number): LoadedCertificate => ({
  ...leaf(untilMs),
  setting: 'trusted-ca-file',
  subject,
  issuer: subject,
});
const loaded = (...peer: LoadedCertificate[]) => ({ certificates: { client: [], peer } });
const healthy: ServingFacts = {
  memberId: 1n,
  leader: 2n,
  members,
  connected: new Set([2n, 3n]),
  nowMs: 10,
  ...urls('http://m1:1'),
  ...loaded(leaf(10), ca('ca', 10)),
};
const learner = { memberId: 4n, ...urls('http://m4:1') };
const alone = { leader: 0n, connected: new Set<bigint>() };

it.each<[string, Partial<ServingFacts>, string?]>([
  ['a healthy member', {}],
  ['an election', { leader: 0n, connected: new Set([2n]) }],
  ['a leader that has opened the only connection', { connected: new Set() }],
  ['a member that is still joining', { ...alone, members: [] }],
  ['a connection only to a learner', { leader: 0n, connected: new Set([4n]) }, 'quorumMissing'],
  ['a healthy learner', learner],
  ['a learner with an outdated leader', { ...learner, connected: new Set([3n]) }, 'quorumMissing'],
  ['a new address', urls('http://new:1'), 'peerUrlsDiffer'],
  ['a new scheme', urls('https://m1:1', 'https://m1:1'), 'peerUrlsDiffer'],
  ['a new scheme only in the listen URL', urls('http://m1:1', 'https://m1:1'), 'peerUrlsDiffer'],
  ['an outdated flag', urls('http://old:1', 'http://m1:1')],
  ['an omitted flag', urls('http://localhost:2380')],
  ['an expired certificate', loaded(leaf(9), ca('ca', 10)), 'certificateExpired'],
  ['an expired issuer', loaded(leaf(10), ca('ca', 9), ca('other', 10)), 'certificateExpired'],
  ['no valid CA', loaded(leaf(10), ca('other', 9)), 'certificateExpired'],
  ['an unused CA', loaded(leaf(10), ca('ca', 10), ca('other', 9))],
  ['a reissued CA', loaded(leaf(10), ca('ca', 9), ca('ca', 10))],
])('findServingProblems judges %s', (_, changes, event) => {
  expect(findServingProblems({ ...healthy, ...changes }).map((p) => p.event)).toEqual(event ? [event] : []);
});

it('findServingProblems names the flag of each expired certificate', () => {
  const [problem] = findServingProblems({ ...healthy, certificates: { client: [leaf(0)], peer: [ca('ca', 1)] } });
  expect(problem.fields.expired).toEqual([
    '--cert-file: m1, 1970-01-01T00:00:00.000Z',
    '--peer-trusted-ca-file: ca, 1970-01-01T00:00:00.001Z',
  ]);
});

it('startServingLog repeats the causes of an outage, but logs differing peer URLs alone only once', () => {
  const clock = new FakeClock();
  const events: unknown[] = [];
  let facts = healthy;
  startServingLog({ clock, log: { warn: (_, fields) => events.push(fields?.['event']) } }, () => facts);
  const logDuring = (seconds: number, changes: Partial<ServingFacts>): unknown[] => {
    facts = { ...healthy, ...changes };
    for (let i = 0; i < seconds; i++) clock.advance(1000);
    return events.splice(0);
  };
  const moved = urls('http://new:1');
  expect(logDuring(90, moved)).toEqual(['peerUrlsDiffer']);
  expect(logDuring(45, { ...moved, ...alone })).toEqual([
    'peerUrlsDiffer',
    'quorumMissing',
    'peerUrlsDiffer',
    'quorumMissing',
  ]);
  expect(logDuring(3, {})).toEqual([]);
  expect(logDuring(3, alone)).toEqual(['quorumMissing']);
});
