// Sends the same requests to etcd and tsetcd while users, roles and permissions change, and compares the responses,
// errors and revisions.
// Longer: TSETCD_FULL=1 TSETCD_SEED=1 npx vitest run test/system/etcd/auth/differential.test.ts
// @module-tag long
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { connectGrpcJs } from '../../../../src/wire/client/grpc-js-channel.ts';
import type { Channel } from '../../../../src/wire/channel.ts';
import { startSingleMember, referenceProgram, type MemberProcess } from '../../../support/member.ts';
import { StepGenerator, ServerUnderTest, type Step } from './steps.ts';

const count = process.env['TSETCD_FULL'] === '1' ? 5000 : 700;
const seed = Number(process.env['TSETCD_SEED'] ?? 11);

describe.skipIf(referenceProgram('etcd') === undefined)('S-083, S-096: auth compared with etcd', () => {
  const members: (MemberProcess & { remove(): Promise<void> })[] = [];
  const channels: Channel[] = [];
  const subjects: ServerUnderTest[] = [];

  beforeAll(async () => {
    for (const kind of ['etcd', 'tsetcd'] as const) {
      const member = await startSingleMember({ kind, args: ['--bcrypt-cost', '4', '--auth-token-ttl', '3000'] });
      members.push(member);
      const channel = connectGrpcJs(
        { text: member.endpoint, address: member.endpoint, secure: false, unix: false },
        {
          tls: undefined,
          connectTimeoutMs: 10_000,
          keepaliveMs: 0,
          keepaliveTimeoutMs: 0,
          sendBytesMax: 1e9,
          receiveBytesMax: 1e9,
        },
      );
      channels.push(channel);
      subjects.push(new ServerUnderTest(kind, channel));
    }
  });
  afterAll(async () => {
    for (const c of channels) c.close();
    for (const m of members) await m.remove();
  });

  it(`returns the same responses to ${count} random requests`, async () => {
    const steps = new StepGenerator(new SeededRandom(seed), Math.ceil(count / 350));
    const [theirs, ours] = subjects as [ServerUnderTest, ServerUnderTest];
    const outcomes = new Map<string, number>();
    const differences: string[] = [];
    const take = async (step: Step, at: number): Promise<void> => {
      const [a, b] = await Promise.all([theirs.execute(step), ours.execute(step)]);
      steps.slots = Math.min(theirs.tokens.length, ours.tokens.length);
      outcomes.set(`${step.method.name} ${a.slice(0, 60)}`, at);
      if (a !== b)
        differences.push(`seed ${seed} step ${at} ${step.method.name} ${show(step)}\n  etcd:   ${a}\n  tsetcd: ${b}`);
    };
    let at = 0;
    for (const step of steps.opening()) await take(step, at++);
    for (; at < count && differences.length < 20; at++) await take(steps.next(), at);
    expect(differences.join('\n')).toBe('');
    expect(outcomes.size).toBeGreaterThan(Math.min(100, count / 8));
  }, 1_200_000);
});

function show(step: Step): string {
  const text = JSON.stringify(step.request, (_, v: unknown) => (typeof v === 'bigint' ? String(v) : v));
  return `${text.replace(/\{"type":"Buffer","data":\[([\d,]*)\]\}/g, (_, d: string) => JSON.stringify(String.fromCharCode(...d.split(',').map(Number))))} token ${String(step.token)}`;
}
