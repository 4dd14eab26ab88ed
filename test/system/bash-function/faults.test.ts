// @module-tag long
// Tests that the function of `shell --bash` makes no write twice, and gives each caller its own reply.
import { writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { random } from '../../support/random.ts';
import { runSeed } from '../../support/run-seed.ts';
import { until } from '../../support/wait.mjs';
import { countConnections, hasEnded, signalIfAlive, startRelayedMember } from './bash-session.ts';

/** A script whose helper has an open connection. */
async function startScript() {
  const started = await startRelayedMember();
  const { bash, member } = started;
  const helper = await bash.define();
  await bash.ok('kv get k');
  /** How often each key has been written. */
  const readVersions = async (): Promise<Record<string, number>> => {
    const body = JSON.stringify({ key: btoa('\0'), range_end: btoa('\0') });
    const { kvs = [] } = await (await fetch(`${member.url}/v3/kv/range`, { method: 'POST', body })).json();
    return Object.fromEntries(kvs.map(({ key, version }) => [atob(key), Number(version)]));
  };
  return { ...started, helper, readVersions };
}

/** Starts a line whose put of `k` is applied, but gets no response. */
async function startUnansweredWrite(line: string) {
  const script = await startScript();
  await script.bash.ok('export ETCDCTL_COMMAND_TIMEOUT=60s ETCDCTL_DIAL_TIMEOUT=60s; kv get k');
  script.relay.holdResponses();
  const result = script.bash.run(line);
  await until(async () => (await script.readVersions())['k'] === 1);
  return { ...script, result };
}

describe('a call', () => {
  it('fails with 137 if the helper dies after its write, and later calls work', async () => {
    const { bash, relay, helper, result, readVersions } = await startUnansweredWrite('kv put k v');
    process.kill(helper, 'SIGKILL');
    relay.heal();
    expect(await result).toMatchObject({ status: 137, stderr: expect.stringContaining('may have been made') });
    await bash.ok('kv put later v');
    expect(await readVersions()).toEqual({ k: 1, later: 1 });
  });

  it('runs the program if the helper dies before its write', async () => {
    const { bash, relay, helper, readVersions } = await startScript();
    relay.holdResponses();
    const before = relay.responseBytes;
    const result = bash.run('kv put k --add 1 --command-timeout 60s');
    await until(() => relay.responseBytes > before);
    process.kill(helper, 'SIGKILL');
    await until(() => hasEnded(helper));
    relay.heal();
    expect(await result).toEqual({ status: 0, stdout: '1\n', stderr: '' });
    expect(await readVersions()).toEqual({ k: 1 });
  });

  it('fails if its response is lost, and the next call has a new connection', async () => {
    const { bash, relay, result, readVersions } = await startUnansweredWrite('kv put k v');
    relay.closeConnections();
    relay.heal();
    expect(await result).toMatchObject({ status: 1, stdout: '' });
    const calls = () => bash.ok('for i in {1..10}; do kv get k; done');
    expect(await countConnections(relay, calls)).toBeLessThanOrEqual(2);
    expect(await readVersions()).toEqual({ k: 1 });
  });

  it("delays the script's trap until it has ended", async () => {
    const line = `trap 'echo trap; kv del k' TERM; kv put k v; true`;
    const { bash, relay, result, readVersions } = await startUnansweredWrite(line);
    bash.child.kill('SIGTERM');
    relay.heal();
    expect((await result).stdout).toBe('OK\ntrap\n1\n');
    expect(await readVersions()).toEqual({});
  });

  it('leaves no reply for the next one if it is killed', async () => {
    const line =
      'kv put k v & until [[ -e kill ]]; do sleep 0.01; done; kill -9 $(</proc/$!/task/$!/children) $!; wait';
    const { bash, relay, result } = await startUnansweredWrite(line);
    writeFileSync(`${bash.dir}/kill`, '');
    await result;
    relay.heal();
    expect(await bash.ok('kv get k')).toBe('k\nv\n');
  });

  it('makes no write after Ctrl-C', async () => {
    const { bash, relay, helper, readVersions } = await startScript();
    relay.holdResponses();
    const before = relay.responseBytes;
    const result = bash.run('trap : INT; kv put k --add 1 --command-timeout 60s');
    await until(() => relay.responseBytes > before);
    process.kill(-bash.child.pid!, 'SIGINT');
    expect((await result).status).toBe(130);
    await until(() => hasEnded(helper));
    relay.heal();
    expect(await readVersions()).toEqual({});
  });
});

it(`keeps parallel callers apart under faults (TSETCD_SEED=${runSeed})`, { timeout: 3_600_000 }, async () => {
  const { bash, relay, readVersions } = await startScript();
  const next = random(runSeed);
  const faults: Record<string, (helper: number) => Promise<void> | void> = {
    signal: () => void bash.child.kill('SIGUSR2'),
    'killed helper': (helper) => signalIfAlive(helper, 'SIGKILL'),
    'closed connections': () => relay.closeConnections(),
    async 'lost response'() {
      relay.holdResponses();
      const before = relay.responseBytes;
      await until(() => relay.responseBytes > before || isRoundOver);
      relay.closeConnections();
      relay.heal();
    },
  };
  let isRoundOver = false;
  const rounds = Array.from({ length: process.env['TSETCD_FULL'] ? 25 : 1 }, () => Object.entries(faults)).flat();
  for (const [round, [name, inject]] of rounds.entries()) {
    const helper = await bash.define();
    const callers = 2 + Math.floor(next() * 2);
    const writesBeforeFault = 1 + Math.floor(next() * 10);
    isRoundOver = false;
    const finished = bash.ok(`trap 'kv get k' USR2
      for job in {1..${callers}}; do
        for i in {1..6}; do
          key=${round}/$job/$i; reply=$(kv put $key $key 2>/dev/null); status=$?
          echo "$key,$status,$reply,$(kv get $key --raw 2>/dev/null)"
        done &
      done; until wait; do :; done`);
    void finished.finally(() => (isRoundOver = true));
    const countWrites = async () =>
      Object.keys(await readVersions()).filter((key) => key.startsWith(`${round}/`)).length;
    await until('the writes before the fault', async () => (await countWrites()) >= writesBeforeFault, 120_000);
    await inject(helper);
    const calls = (await finished).trim().split('\n');
    const versions = await readVersions();
    expect(calls, name).toHaveLength(6 * callers);
    for (const call of calls) {
      const [key, status, reply, value] = call.split(',');
      const about = `${name}: ${call}`;
      if (status === '0' || name === 'signal') expect([reply, value, versions[key]], about).toEqual(['OK', key, 1]);
      else
        expect([status, reply, value], about).toEqual([
          expect.stringMatching(/^(1|137)$/),
          '',
          // A write without a response may be applied only after the read.
          expect.toBeOneOf(versions[key] ? [key, ''] : ['']),
        ]);
      expect(versions[key] ?? 0, about).toBeLessThanOrEqual(1);
    }
  }
});
