// Tests that `doctor` never presents data that it could not compare as healthy.
import { expect, it, onTestFinished } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { Usage } from '../../../../src/api/gen/tsetcdpb.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { processClock } from '../../../../src/host/process-clock.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { collectFacts } from '../../../../src/ops/doctor/collect-facts.ts';
import { diagnoseCluster, type DoctorReport } from '../../../../src/ops/doctor/diagnose.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { ClientListener } from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';
import { mentioning } from '../../../support/error-reason.ts';

type HashReply = Status | { readonly hash: number; readonly compactRevision?: number };

interface Fake {
  readonly version?: string;
  /** The replies to successive hash requests; the last one is repeated. */
  readonly replies: readonly HashReply[];
  readonly isLearner?: boolean;
  readonly usageError?: Status;
}

async function examine(fakes: readonly Fake[], deep: boolean): Promise<DoctorReport> {
  const members: { ID: bigint; name: string; clientURLs: string[] }[] = [];
  for (const [i, { version = '3.7.1', replies, usageError, isLearner }] of fakes.entries()) {
    const header = { memberId: BigInt(i + 1), clusterId: 1n, revision: 9 };
    const table = new GrpcHandlerTable();
    let asked = 0;
    table.addUnary(Maintenance.status, (call) =>
      call.replyEncoded([Maintenance.status.response.encode({ header, version, leader: 1n, isLearner })]),
    );
    table.addUnary(Cluster.memberList, (call) =>
      call.replyEncoded([Cluster.memberList.response.encode({ header, members })]),
    );
    table.addUnary(Maintenance.hashKV, (call) => {
      const reply = replies[Math.min(asked++, replies.length - 1)]!;
      if ('hash' in reply) call.replyEncoded([Maintenance.hashKV.response.encode({ header, ...reply })]);
      else call.fail(reply);
    });
    if (usageError !== undefined) table.addUnary(Usage.report, (call) => call.fail(usageError));
    const listener = new ClientListener({
      grpc: new GrpcServer({ table, limits: defaultWireLimits, clock: new RealClock() }),
      http: (_request, response) => response.abort(),
    });
    await listener.listen({ host: '127.0.0.1', port: 0 });
    onTestFinished(() => listener.close(0));
    members.push({ ID: header.memberId, name: `m${i}`, clientURLs: [`http://127.0.0.1:${listener.port}`] });
  }
  const client = { connect: connectHttp2, endpoints: members.flatMap((m) => m.clientURLs) };
  const lookup = (): Promise<void> => Promise.resolve();
  return diagnoseCluster(
    await collectFacts({ client, clock: processClock, probeTimeoutMs: 20_000, deep, lookup }),
    'tsetcd',
  );
}

const same: Fake = { replies: [{ hash: 1 }] };
const denied: Fake = { replies: [errors.permissionDenied] };
const late = (hash: number): Fake => ({ replies: [errors.compacted, { hash }] });
const compacted: Fake = { replies: [{ hash: 2, compactRevision: 5 }] };
const learner: Fake = { isLearner: true, replies: [errors.notSupportedForLearner] };
const older: Fake = { version: '3.6.9', replies: [{ hash: 2 }] };

it.each([
  { when: 'all members refuse', fakes: [denied, denied, denied], outcome: 'unknown', unseen: 'permission denied' },
  { when: 'compactions differ', fakes: [same, compacted], outcome: 'unknown', unseen: 'the same revisions' },
  { when: 'versions differ', fakes: [same, older], outcome: 'passed', unseen: 'runs etcd version 3.6.9' },
  {
    when: 'the other member is a learner',
    fakes: [same, learner],
    outcome: 'passed',
    unseen: 'no other voting member',
  },
  { when: 'two of three are compared', fakes: [same, same, denied], outcome: 'passed', unseen: 'permission denied' },
  { when: 'the only member refuses', fakes: [denied], outcome: 'passed', unseen: 'records are readable' },
  { when: 'the retry finds equal data', fakes: [late(1), late(1)], outcome: 'passed' },
  { when: 'the retry finds different data', fakes: [same, same, late(2)], outcome: 'critical' },
])('doctor --deep is $outcome if $when', async ({ fakes, outcome, unseen }) => {
  const report = await examine(fakes, true);
  expect(['healthy', 'warning'].includes(report.verdict) ? 'passed' : report.verdict).toBe(outcome);
  const aboutData = report.unseen.filter((line) => /data|records/.test(line));
  if (unseen === undefined) expect(aboutData).toEqual([]);
  else expect(aboutData).toContainEqual(mentioning(unseen));
});

it('plain doctor keeps its verdict for a restricted user, and lists the skipped checks', async () => {
  const restricted = { ...denied, usageError: errors.permissionDenied };
  const { verdict, unseen } = await examine([restricted, restricted, restricted], false);
  expect(verdict).toBe('healthy');
  expect(unseen).toEqual(expect.arrayContaining([mentioning('a hash of the data'), mentioning('prefix quotas')]));
});
