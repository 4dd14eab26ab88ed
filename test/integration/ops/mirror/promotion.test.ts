// Tests which topic positions a promotion resets, and that a mirror continues after such a promotion is undone.
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { History } from '../../../../src/api/gen/tsetcdpb.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { type Client, connect, op, rpc, Topic } from '../../../../src/client/index.ts';
import { demote, promote } from '../../../../src/ops/mirror/promotion.ts';
import { processClock as clock } from '../../../../src/host/process-clock.ts';
import { findPairing } from '../../../../src/ops/mirror/pairing.ts';
import { readMirrorKeys } from '../../../../src/ops/mirror/record.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror } from '../../../../src/ops/mirror/sync-mirror.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { startCli } from '../../../support/command-line.ts';
import { until } from '../../../support/wait.mjs';

const subscription = '{"format":1,"createRevision":2}';
let primary: Client;
let standby: Client;

beforeEach(async () => {
  const members = await Promise.all([0, 1].map(() => startMember({ listen: 'http://127.0.0.1:0' })));
  [primary, standby] = members.map(({ endpoints }) => connect({ endpoints, transport: 'builtin' }));
  return async () => {
    for (const client of [primary, standby]) client.close();
    await Promise.all(members.map((member) => member.close()));
  };
});

const subscribe = (site: Client, topic: string, name = 's', record = subscription) =>
  site
    .txn()
    .then(op.put(`${topic}/positions/${name}`, '7'), op.put(`${topic}/subscriptions/${name}`, record))
    .commit();

/** Starts a mirror, and returns its log once it is in sync. */
async function startMirror(prefix: string, stop: AbortController): Promise<{ log: string[]; ended: Promise<void> }> {
  const [source, destination] = [primary, standby].map((client) => ({ client, prefix: Buffer.from(prefix) }));
  const [log, status] = [[] as string[], new MirrorStatus(clock)];
  const options = { source, destination, txnOpsMax: 128, deletesMax: Infinity, force: false, clock, status };
  const ended = new SyncMirror({ ...options, log: (line) => log.push(line) }).run(stop.signal);
  onTestFinished(() => stop.abort());
  let hasEnded = false;
  void ended.catch(() => (hasEnded = true));
  await until('the comparison', () => hasEnded || status.problem === undefined);
  return { log, ended };
}

async function mirror(prefix: string): Promise<string> {
  const stop = new AbortController();
  const { log, ended } = await startMirror(prefix, stop);
  stop.abort();
  await ended;
  return log.join('\n');
}

/** Processes messages up to the one with the text `last`. */
async function receive(site: Client, last: string): Promise<string[]> {
  const [texts, stop] = [[] as string[], new AbortController()];
  for await (const { text } of new Topic(site, 'app/t').subscribe('s', { from: 'oldest', signal: stop.signal }))
    if (texts.push(text) && text === last) stop.abort();
  return texts;
}

it('keeps a lagging subscriber from skipping if its position has the same create revision at the standby', async () => {
  // Both sites get the same history, as from a snapshot.
  for (const site of [primary, standby]) {
    await site.put('app/t/messages/0', 'old');
    await receive(site, 'old');
  }
  for (let i = 0; i < 10; i++) await primary.put('padding', '');
  for (const text of ['read', 'unread']) await new Topic(primary, 'app/t').publish(text);
  await mirror('app/');
  for (let i = 0; i < 20; i++) await standby.put('padding', '');
  await receive(primary, 'read');
  await mirror('app/');
  await promote(standby, {});
  expect(await new Topic(standby, 'app/t').trim()).toBe(0);
  await new Topic(standby, 'app/t').publish('new');
  expect(await receive(standby, 'new')).toEqual(['old', 'read', 'unread', 'new']);
});

it('resets only copied positions that have a subscription, in the transaction that promotes', async () => {
  await subscribe(standby, 'other/t');
  await subscribe(primary, 'app/t');
  await subscribe(primary, 'app/positions/t', 'a/positions/b');
  await subscribe(primary, 'app/t', 'claimed');
  await subscribe(primary, 'app/stocks', 'acme', '{"plan":"daily"}');
  await primary.put('app/t/positions/unrecorded', '7');
  await mirror('app/');
  await standby.put('app/t/positions/claimed', '9');
  const { code, stdout, stderr } = await startCli(['make-mirror', '--promote', '-w', 'json', ...standby.endpoints])
    .done;
  expect({ code, stdout }).toEqual({ code: 0, stdout: '{"promoted":true}\n' });
  expect(stderr).toContain('topic positions reset: 2;');
  const { modRevision } = await standby.getOne('tsetcd-mirror/promoted');
  const written = (await standby.list('')).filter((kv) => kv.modRevision >= modRevision);
  expect(written.map(({ key, value }) => `${key}=${value}`)).toEqual([
    'app/positions/t/positions/a/positions/b=0',
    'app/t/positions/s=0',
    'tsetcd-mirror/promoted=',
  ]);
  expect(await promote(standby, {})).toEqual({ resetCount: 0 });
});

it('resets more positions than one transaction admits', { timeout: 60_000 }, async () => {
  const member = await startMember({ flags: { 'max-txn-ops': '8' } });
  onTestFinished(() => member.close());
  for (let i = 0; i < 30; i++) await subscribe(member.client, 'app/t', `s${i}`);
  await member.client.put('tsetcd-mirror/copy/app/', '{}');
  expect(await promote(member.client, {})).toEqual({ resetCount: 30 });
  expect(new Set((await member.client.listText('app/t/positions/')).values())).toEqual(new Set(['0']));
});

it('also resets what a running mirror copies during the search', async () => {
  await subscribe(primary, 'app/t');
  await startMirror('app/', new AbortController());
  const operator = connect({ endpoints: [...standby.endpoints], transport: 'builtin' });
  onTestFinished(() => operator.close());
  const call = operator.call;
  let isFirstWrite = true;
  vi.spyOn(operator, 'call').mockImplementation(async (method, request, options) => {
    if (request.success?.[0]?.requestPut && isFirstWrite) {
      isFirstWrite = false;
      for (const name of ['s', 'new']) await subscribe(primary, 'app/t', name);
      await until('the copy', async () => (await standby.getOne('app/t/positions/new')) !== undefined);
    }
    return call(method, request, options);
  });
  await promote(operator, {});
  expect([...(await standby.listText('app/t/positions/')).values()]).toEqual(['0', '0']);
});

it.each([
  ['search', (request) => request.keysOnly],
  ['transaction', (request) => request.success?.[0]?.requestPut],
])('promotes and reports it if the %s fails, and resets the positions when repeated', async (_, fails) => {
  await subscribe(primary, 'app/t');
  await mirror('app/');
  const call = standby.call;
  const spy = vi
    .spyOn(standby, 'call')
    .mockImplementation((...args) => (fails(args[1]) ? Promise.reject(new Error('refused')) : call(...args)));
  expect(await promote(standby, {})).toEqual({ resetCount: 0, failure: new Error('refused') });
  spy.mockRestore();
  expect((await standby.call(rpc.KV.range, { key: Buffer.from('tsetcd-mirror/promoted') })).count).toBe(1);
  expect(await promote(standby, {})).toEqual({ resetCount: 1 });
  expect(await standby.getText('app/t/positions/s')).toBe('0');
});

it.each([
  ['repeats a write that was lost with the leader', errors.timeout, 'promoted', 1],
  ['does not repeat a write that was refused', errors.noSpace, errors.noSpace.message, 0],
] as const)('%s', async (_, status, outcome, count) => {
  const call = standby.call;
  const failures = [new RpcError(status)];
  vi.spyOn(standby, 'call').mockImplementation((...args) => {
    const failure = args[0].path === rpc.KV.put.path ? failures.pop() : undefined;
    return failure === undefined ? call(...args) : Promise.reject(failure);
  });
  const result = await promote(standby, {}).then(
    () => 'promoted',
    (error) => error.status.message,
  );
  expect(result).toBe(outcome);
  expect((await standby.call(rpc.KV.range, { key: Buffer.from('tsetcd-mirror/promoted') })).count).toBe(count);
});

it.each([1, 2])('lets two mirrors continue without a warning after %i promotions are undone', async (count) => {
  for (const prefix of ['a/', 'b/']) {
    await subscribe(primary, `${prefix}t`);
    await mirror(prefix);
  }
  for (let i = 0; i < count; i++) await promote(standby, {});
  await demote(standby, {});
  for (const prefix of ['a/', 'b/']) {
    expect(await mirror(prefix)).not.toContain('Warning');
    expect(await standby.getText(`${prefix}t/positions/s`)).toBe('7');
  }
  expect(await promote(standby, {})).toEqual({ resetCount: 2 });
});

it.each([
  ['app/t/positions/s', '9'],
  ['app/stocks/positions/acme', '0'],
])('keeps the mirror from discarding the write %s=%s of a client', async (key, value) => {
  await subscribe(primary, 'app/t');
  await mirror('app/');
  await promote(standby, {});
  await standby.put(key, value);
  await demote(standby, {});
  await expect(mirror('app/')).rejects.toMatchObject({ reason: 'mirrorUnmirroredWrites' });
});

it.each([false, true])(
  'continues from a source that was promoted meanwhile (compacted before: %s)',
  async (compacts) => {
    for (const value of ['1', '2']) await primary.put('app/a', value);
    await mirror('app/');
    const { revision } = (await primary.put('app/a', '3')).header;
    if (compacts) await primary.call(rpc.KV.compact, { revision });
    await primary.call(History.raise, { above: 100 });
    await primary.put('app/a', '4');
    await mirror('app/');
    expect(await standby.getText('app/a')).toBe('4');
  },
);

it.each([0, 1])('tells a drill from a fail-over by its %i writes, despite the raise', async (writes) => {
  await primary.put('app/a', '1');
  await mirror('app/');
  await standby.call(History.raise, { above: 100 });
  await promote(standby, {});
  if (writes > 0) await standby.delete('app/a');
  await demote(standby, {});
  const [source, destination] = [primary, standby].map((client) => ({ client, prefix: Buffer.from('app/') }));
  const options = { source, destination, force: false, hasMarker: async () => true };
  const pairing = await findPairing(
    options,
    (await primary.get('a')).header,
    await readMirrorKeys(destination, {}),
    {},
  );
  expect('isUnmirrored' in pairing).toBe(writes > 0);
});
