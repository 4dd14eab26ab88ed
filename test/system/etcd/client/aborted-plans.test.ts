// Tests that every member of each etcd release aborts a nested plan whole, and that its proxy notices one.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { GuardedChangeWriter } from '../../../../src/bulk/guarded-writer.ts';
import { type PlannedChange, planWrite } from '../../../../src/bulk/planned-change.ts';
import { writePlan } from '../../../../src/bulk/write/plan-writer.ts';
import { type Client, connect, rpc } from '../../../../src/client/index.ts';
import { withReason } from '../../../support/error-reason.ts';
import { freePorts, referenceBin, scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import { type ReleaseCluster, releases, startRelease } from './releases.ts';

const count = 300;

describe.each(releases)('a nested plan on three members of %s', (release) => {
  let cluster: ReleaseCluster;
  let clients: Client[];
  beforeAll(async () => {
    // An election would fail the writes that are under way.
    cluster = await startRelease(release, 3, 5000);
    clients = cluster.endpoints.map((endpoint) => connect({ endpoints: [endpoint] }));
  });
  afterAll(async () => {
    for (const client of clients ?? []) client.close();
    await cluster?.remove();
  });

  async function write(changes: readonly PlannedChange[], { call } = clients[0]): Promise<number | undefined> {
    const writer = new GuardedChangeWriter({ call, commandTimeoutMs: 30_000 });
    await writePlan(writer, [changes], { atomic: true });
    return writer.lastRevision;
  }
  const create = (prefix: string): PlannedChange[] =>
    Array.from({ length: count }, (_, i) => planWrite(Buffer.from(`${prefix}${i}`), undefined, {}));
  const read = (prefix: string) => clients[0].get(prefix, { prefix: true });
  const readMembers = (prefix: string) =>
    Promise.all(
      clients.map(async (client) => {
        const { header, kvs } = await client.get(prefix, { prefix: true });
        return { revision: header.revision, keys: kvs.length };
      }),
    );

  it.each([
    { prefix: 'puts/', puts: count },
    { prefix: 'deletions/', puts: 0 },
    { prefix: 'both/', puts: 100 },
  ])('of $prefix writes nothing after a conflict, and otherwise one revision', async ({ prefix, puts }) => {
    const plan = async () =>
      (await read(prefix)).kvs.map((kv, i) => planWrite(kv.key, kv, i < puts ? { value: kv.key } : undefined));
    await write(create(prefix));
    for (const position of [0, count / 2, count - 1]) {
      const changes = await plan();
      const { revision } = (await clients[0].put(changes[position].key, 'theirs')).header;
      await expect(write(changes)).rejects.toThrow(withReason('keyChanged'));
      expect(await readMembers(prefix)).toEqual(clients.map(() => ({ revision, keys: count })));
    }
    const revision = (await read(prefix)).header.revision + 1;
    expect(await write(await plan())).toBe(revision);
    expect(await readMembers(prefix)).toEqual(clients.map(() => ({ revision, keys: puts })));
  });

  it("leaves no old value in the cache of etcd's proxy", async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const flags = [`--endpoints=${cluster.endpoints[0]}`, `--listen-addr=${address}`, `--data-dir=${scratch().dir}`];
    const proxy = spawn(join(referenceBin, release), ['grpc-proxy', 'start', ...flags], { stdio: 'ignore' });
    const client = connect({ endpoints: [address] });
    onTestFinished(() => {
      client.close();
      proxy.kill('SIGKILL');
    });
    const keys = ['cached/0', `cached/${count - 1}`];
    const countCached = () =>
      Promise.all(keys.map(async (key) => (await client.get(key, { serializable: true })).count));
    await until('the proxy', () => countCached().then(Boolean, () => false));
    await write(create('cached/'), client);
    expect(await countCached()).toEqual([1, 1]);
  });

  it('deletes, but does not put, under a NOSPACE alarm', async () => {
    await write(create('full/'));
    const { header, kvs } = await read('full/');
    await clients[0].call(rpc.Maintenance.alarm, { action: 1, alarm: 1, memberID: header.memberId });
    await expect(write(create('more/'))).rejects.toMatchObject({ reason: 'noSpace' });
    expect(await write(kvs.map((kv) => planWrite(kv.key, kv)))).toBe(header.revision + 1);
  });
});
