// Sends 200 logins per second to a member that can check 16 passwords per second, along with password guesses. Other
// clients must be unaffected, the leader must not change, and every correct password must be accepted.
// Longer, on an idle machine: TSETCD_FULL=1 npx vitest run test/system/robustness/login-storm.test.ts
// @module-tag slow
// @module-tag long
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Auth, KV } from '../../../src/api/gen/methods.ts';
import { Code, RpcError } from '../../../src/api/status.ts';
import { rpc } from '../../../src/client/index.ts';
import type { Channel } from '../../../src/wire/channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { httpGet } from '../../support/member.ts';
import { sleep } from '../../support/wait.mjs';

const full = process.env['TSETCD_FULL'] === '1';
const seconds = process.env['TSETCD_FULL'] === '1' ? 20 : 3;
const loginRate = 200;
const probeRate = 100;

let cluster: ProcessCluster;
const channels: Channel[] = [];
const channel = (endpoint: string): Channel => {
  const c = connectHttp2(
    { text: endpoint, address: endpoint, secure: false, unix: false },
    {
      tls: undefined,
      connectTimeoutMs: 30_000,
      keepaliveMs: 0,
      keepaliveTimeoutMs: 0,
      sendBytesMax: 1e9,
      receiveBytesMax: 1e9,
    },
  );
  channels.push(c);
  return c;
};

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    kinds: ['tsetcd', 'tsetcd', 'tsetcd'], // The short run lowers the bcrypt cost, or the backlog could take minutes.
    args: ['--log-level', 'error', '--bcrypt-cost', full ? '10' : '8'],
  });
}, 120_000);
afterAll(async () => {
  for (const c of channels) c.close();
});

/** Calls `work` at a steady rate, without waiting for earlier calls to finish. */
async function steadily(rate: number, ms: number, work: (i: number) => Promise<void>): Promise<void> {
  const open: Promise<void>[] = [];
  const start = performance.now();
  for (let i = 0; performance.now() - start < ms; i++) {
    const wait = start + (i * 1000) / rate - performance.now();
    if (wait > 0) await sleep(wait);
    open.push(work(i));
  }
  await Promise.all(open);
}
const quantile = (ms: readonly number[], q: number): number =>
  [...ms].sort((a, b) => a - b)[Math.min(ms.length - 1, Math.floor(ms.length * q))] ?? 0;

describe('a login storm', () => {
  it(`of ${loginRate}/s for ${seconds} s causes no leader change and does not block other clients`, async () => {
    const leader = await cluster.leader();
    const admin = cluster.client(leader);
    await admin.call(rpc.Auth.userAdd, { name: 'root', password: 'long-enough' });
    await admin.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    for (let i = 0; i < 5; i++) await admin.call(rpc.Auth.userAdd, { name: `u${i}`, password: 'long-enough' });
    await admin.call(rpc.Auth.authEnable, {});
    const ours = channel(leader.endpoint);
    const stormy = channel(leader.endpoint);
    const guessing = channel(leader.endpoint);
    const { token } = await ours.unary(
      Auth.authenticate,
      { name: 'root', password: 'long-enough' },
      { timeoutMs: 30_000 },
    );
    const options = { metadata: { token }, timeoutMs: 30_000 };
    const figure = async (name: string): Promise<number> =>
      Number(new RegExp(`^${name} (\\d+)$`, 'm').exec((await httpGet(`${leader.url}/metrics`, 20_000)).body)?.[1] ?? 0);
    const probe = async (ms: number): Promise<number[]> => {
      const out: number[] = [];
      await steadily(probeRate, ms, async (i) => {
        const at = performance.now();
        await (i % 2 === 0
          ? ours.unary(KV.put, { key: Buffer.from(`p${i % 50}`) }, options)
          : ours.unary(KV.range, { key: Buffer.from('p') }, options));
        out.push(performance.now() - at);
      });
      return out;
    };
    await probe(full ? 3_000 : 500);
    const before = await probe(full ? 5_000 : 1_000);
    const late = await figure('etcd_server_heartbeat_send_failures_total');
    const changes = await figure('etcd_server_leader_changes_seen_total');
    const outcomes = { right: 0, served: 0, wrong: 0, refusedGuesses: 0, other: [] as string[] };
    const storm = steadily(loginRate, seconds * 1000, async (i) => {
      const wrong = i % 7 === 0;
      if (!wrong) outcomes.right++;
      await (wrong ? guessing : stormy)
        .unary(
          Auth.authenticate,
          { name: `u${i % 5}`, password: wrong ? 'wrong' : 'long-enough' },
          { timeoutMs: 60_000 },
        )
        .then(
          () => void outcomes.served++,
          (e: unknown) => {
            if (wrong && e instanceof RpcError && e.code === Code.ResourceExhausted) outcomes.refusedGuesses++;
            else if (wrong && e instanceof RpcError && e.message.includes('authentication failed')) outcomes.wrong++;
            else outcomes.other.push(String(e));
          },
        );
    });
    const during = await probe(seconds * 1000);
    await storm;
    expect(outcomes.other).toEqual([]);
    expect(outcomes.served).toBe(outcomes.right);
    expect(outcomes.wrong).toBeGreaterThan(0);
    expect(await figure('tsetcd_auth_passwords_refused_total')).toBe(outcomes.refusedGuesses);
    expect(await figure('tsetcd_auth_passwords_checked_total')).toBeGreaterThan(0);
    expect(await figure('etcd_server_leader_changes_seen_total')).toBe(changes);
    expect(await figure('etcd_server_is_leader')).toBe(1);
    const p = (ms: readonly number[]): string => `${quantile(ms, 0.5).toFixed(2)}/${quantile(ms, 0.99).toFixed(2)}`;
    if (full) {
      const heartbeats = (await figure('etcd_server_heartbeat_send_failures_total')) - late;
      const rate = (n: number): string => `${(n / seconds).toFixed(1)}/s`;
      console.log(
        `STORM | ${rate(outcomes.served)} served, ${rate(outcomes.wrong)} wrong, ${rate(outcomes.refusedGuesses)} guesses refused | others ${p(before)} → ${p(during)} ms | ${heartbeats} late heartbeats |`,
      );
      expect(heartbeats).toBe(0);
      expect(quantile(during, 0.99)).toBeLessThan(2 * quantile(before, 0.99));
    }
  }, 240_000);
});
