// Runs six callers of `put --add`, `put --if-value` and `lock --once-per` through lost responses and a killed leader.
import { existsSync, readFileSync } from 'node:fs';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { jsonErrors, parseFailure } from '../../support/error-reason.ts';
import { launcher, program, referenceProgram, run, scratch } from '../../support/member.ts';

const conflictStatus = 99;
const callers = [1, 2, 3, 4, 5, 6];

/** Forwards to a member. A guarded write names its key twice; if `losesResponse` says so, only its request gets through. */
async function startLossyProxy(target: string, losesResponse: () => boolean): Promise<string> {
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect(Number(target.split(':').at(-1)), '127.0.0.1');
    let isCut = false;
    for (const socket of [near, far]) sockets.push(socket.on('error', () => undefined));
    far.on('data', (data) => near.write(data)).on('close', () => near.destroy());
    near.on('close', () => isCut || far.destroy());
    near.on('data', (data) => {
      far.write(data);
      isCut = data.toString('latin1').split('chores/').length > 2 && losesResponse();
      if (isCut) near.destroy();
    });
  });
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A key's values with their revisions, oldest first. */
async function readHistory(client: Client, key: string): Promise<{ value: string; revision: number }[]> {
  const history = [];
  for (let [kv] = (await client.get(key)).kvs; kv; [kv] = (await client.get(key, { revision: kv.modRevision - 1 })).kvs)
    history.unshift({ value: Buffer.from(kv.value).toString(), revision: kv.modRevision });
  return history;
}

it.for(['tsetcd', 'etcd'] as const)(
  'with %s, no number repeats, and no status claims a write that did not happen',
  { timeout: 300_000 },
  async (kind, { skip }) => {
    if (kind === 'etcd' && referenceProgram('etcd') === undefined) skip();
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    onTestFinished(() => cluster.remove());
    const leader = await cluster.leader();
    const client = cluster.client(cluster.members.find((member) => member !== leader)!);
    const { dir } = scratch();
    let onGuardedWrite = (): boolean => true;
    const proxies = await Promise.all(cluster.members.map((m) => startLossyProxy(m.endpoint, () => onGuardedWrite())));
    const tsetcd = (line: string, ...more: string[]) =>
      run(launcher, [program, jsonErrors, `--endpoints=${proxies.join()}`, ...line.split(' '), ...more], { cwd: dir });

    const additions = [];
    const swaps = [];
    const jobs = [];
    const add = async () => additions[additions.push(await tsetcd('put chores/number --add 1 -w json')) - 1];
    const swap = async (old: string, value: string) => {
      const result = await tsetcd(`put chores/live ${value} --if-value ${old} --conflict-exit-code ${conflictStatus}`);
      swaps.push({ old, value, ...result });
      return result;
    };
    const runJob = async (name: string) =>
      void jobs.push({ name, ...(await tsetcd(`lock chores/${name} --once-per 1h -- sh -c`, `echo >>${name}`)) });
    async function runRound(name: string): Promise<void> {
      const old = await client.getText('chores/live');
      const chores = [add, (caller) => swap(old, `${name}-${caller}`), () => runJob(name)];
      // Each caller begins with another chore, so that a fault meets all three.
      await Promise.all(
        callers.map(async (caller) => {
          for (const i of chores.keys()) await chores[(caller + i) % chores.length](caller);
        }),
      );
    }

    // A lone caller's write is applied although its response is lost. It must neither be repeated nor be a conflict.
    await client.put('chores/live', 'first');
    for (const result of [await add(), await swap('first', 'lost')]) {
      expect(result.stdout).toBe('');
      expect(parseFailure(result)).toMatchObject({ code: 1, reason: 'connectionLost' });
    }
    await expect.poll(() => client.getText('chores/live'), { timeout: 30_000 }).toBe('lost');
    await expect.poll(() => client.getText('chores/number'), { timeout: 30_000 }).toBe('1');

    let writes = 0;
    let killed: Promise<unknown> | undefined;
    onGuardedWrite = () => {
      if (++writes === 8) killed = leader.stop('SIGKILL');
      return writes % 3 === 0;
    };
    await runRound('faulty');
    expect(killed).toBeDefined();
    await killed;
    onGuardedWrite = () => false;
    await cluster.converged();
    await runRound('calm');

    const numbers = await readHistory(client, 'chores/number');
    const printed = additions.filter(({ code }) => code === 0).map(({ stdout }) => JSON.parse(stdout));
    expect(numbers.map(({ value }) => Number(value))).toEqual(numbers.map((_, i) => i + 1));
    expect(numbers).toEqual(expect.arrayContaining(printed));
    expect(new Set(printed.map(({ value }) => value)).size).toBe(printed.length);
    expect(numbers.length).toBeLessThanOrEqual(additions.length);
    expect(additions.filter(({ code, stdout }) => code !== 0 && stdout !== '')).toEqual([]);

    const values = (await readHistory(client, 'chores/live')).map(({ value }) => value);
    for (const { old, value, code } of swaps) {
      if (code === conflictStatus) expect(values).not.toContain(value);
      if (code === 0 || values.includes(value)) expect(values[values.indexOf(value) - 1], value).toBe(old);
    }

    for (const name of ['faulty', 'calm']) {
      const tries = jobs.filter((job) => job.name === name);
      const runs = existsSync(join(dir, name)) ? readFileSync(join(dir, name)).length : 0;
      const inDoubt = tries.filter(({ code, stderr }) => code === 75 || stderr.includes('may run again')).length;
      expect(tries.filter(({ code }) => ![0, 75, 125].includes(code))).toEqual([]);
      expect(runs).toBeGreaterThanOrEqual(tries.some(({ code }) => code === 0) ? 1 : 0);
      expect(runs).toBeLessThanOrEqual(1 + inDoubt);
    }
    expect({
      additions: printed.length > 0,
      swaps: swaps.some(({ code }) => code === 0),
      conflicts: swaps.some(({ code }) => code === conflictStatus),
      jobs: jobs.some(({ code }) => code === 0),
    }).toEqual({ additions: true, swaps: true, conflicts: true, jobs: true });
  },
);
