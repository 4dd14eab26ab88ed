// Tests a mirror whose prefix is a queue's own, so that the taken items lie beside it.
import { describe, expect, it, type TestContext } from 'vitest';
import { Auth } from '../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { type Client, PriorityQueue, Queue, Session } from '../../../../src/client/index.ts';
import { previewSync } from '../../../../src/commands/tools/sync-mirror.ts';
import { promote } from '../../../../src/ops/mirror/promotion.ts';
import { processClock as clock } from '../../../../src/host/process-clock.ts';
import { rangeOfPrefix } from '../../../../src/ops/mirror/compare.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../../../src/ops/mirror/sync-mirror.ts';
import { startMemoryTarget } from '../../../support/recovery/memory-target.ts';
import { until } from '../../../support/wait.mjs';

async function startSide({ onTestFinished }: TestContext, prefix: string) {
  const cluster = await startMemoryTarget({ members: 1, flags: {} });
  const clients = [cluster.connect({})];
  const [client] = clients;
  onTestFinished(() => (clients.forEach((one) => one.close()), cluster.close()));
  const side = { client, prefix: utf8Bytes(prefix) };
  /** Enables authentication, and returns the side of a user with only the runbook's permissions, and root's client. */
  async function restrict() {
    for (const name of ['root', 'mirror']) {
      await client.call(Auth.userAdd, { name, password: 'secret' });
      await client.call(Auth.roleAdd, { name });
      await client.call(Auth.userGrantRole, { user: name, role: name });
    }
    await client.call(Auth.authEnable, {});
    const [root, user] = ['root', 'mirror'].map((username) => cluster.connect({ username, password: 'secret' }));
    clients.push(root, user);
    const grant = (text: string) =>
      root.call(Auth.roleGrantPermission, { name: 'mirror', perm: { permType: 2, ...rangeOfPrefix(utf8Bytes(text)) } });
    for (const text of [prefix, 'tsetcd-mirror/']) await grant(text);
    return { root, grant, side: { ...side, client: user } };
  }
  return { ...side, restrict };
}

async function setUp(context: TestContext, from = 'app/jobs/', to = from) {
  const [source, destination] = await Promise.all([startSide(context, from), startSide(context, to)]);
  const defaults = { source, destination, txnOpsMax: 128, deletesMax: Infinity, force: false };
  /** Resolves once the mirror is in sync or has refused. */
  async function mirror(options: Partial<SyncMirrorOptions> = {}) {
    const [stop, status] = [new AbortController(), new MirrorStatus(clock)];
    const run = { lines: [] as string[], refusal: undefined as unknown, stop: () => (stop.abort(), ended) };
    const ended = new SyncMirror({ ...defaults, clock, status, log: (line) => run.lines.push(line), ...options })
      .run(stop.signal)
      .catch((error: unknown) => void (run.refusal = error));
    context.onTestFinished(run.stop);
    await until('a decision', () => run.refusal !== undefined || status.problem === undefined);
    return run;
  }
  const [queue, session] = [new Queue(source.client, 'app/jobs'), await Session.create(source.client)];
  return { source, destination, defaults, mirror, queue, session };
}

/** The values of the waiting and the taken items. */
const listItems = async (client: Client, revision?: number): Promise<string> =>
  (await client.get('', { prefix: true, revision })).kvs
    .filter(({ key }) => /\/\d{16,}$/.test(String(Buffer.from(key))) && !Buffer.from(key).includes('/taker/'))
    .map(({ key, value }) => `${Buffer.from(value)}${Buffer.from(key).includes('/taken/') ? ' taken' : ''}`)
    .sort()
    .join();
const awaitItems = (client: Client, items: string) =>
  until(`the items ${items}`, async () => (await listItems(client)) === items);

describe.concurrent('the mirror of a queue', { timeout: 60_000 }, () => {
  it.for([
    [Queue, 'app/jobs/', 'app/jobs/', 'app/jobs'],
    [Queue, 'app/jobs/', 'Copy/', 'Copy'],
    [Queue, 'app/j', 'app/j', 'app/jobs'],
    [Queue, 'app/', 'app/', 'app/jobs'],
    [PriorityQueue, 'app/jobs/', 'copy/work/', 'copy/work'],
  ] as const)('copies each move of an item atomically: %o from %s to %s', async ([Kind, from, to, name], context) => {
    const { source, destination, mirror, session } = await setUp(context, from, to);
    const queue = new Kind(source.client, 'app/jobs');
    for (const text of 'abcd') await (queue instanceof Queue ? queue.enqueue(text) : queue.enqueue(text, 1));
    await queue.take(session);
    await mirror();
    expect(await listItems(destination.client)).toBe('a taken,b,c,d');
    const first = (await destination.client.get('x')).header.revision;
    const [b, c] = [await queue.take(session), await queue.take(session)];
    await awaitItems(destination.client, 'a taken,b taken,c taken,d');
    await b.putBack();
    await awaitItems(destination.client, 'a taken,b,c taken,d');
    for (let revision = (await destination.client.get('x')).header.revision; revision >= first; revision--)
      expect((await listItems(destination.client, revision)).replaceAll(' taken', '')).toBe('a,b,c,d');
    await c.done();
    await awaitItems(destination.client, 'a taken,b,d');

    await promote(destination.client, {});
    const [copy, worker] = [new Kind(destination.client, name), await Session.create(destination.client)];
    const texts = await Promise.all([1, 2, 3].map(async () => (await copy.take(worker)).text));
    expect(texts.sort()).toEqual(['a', 'b', 'd']);
  });

  it('continues after the queue has drained, but not after other keys were deleted with it', async (context) => {
    const { source, destination, mirror, queue, session } = await setUp(context);
    for (const text of 'ab') await queue.enqueue(text);
    const item = await queue.take(session);
    await (await mirror()).stop();
    await Promise.all([item.done(), queue.dequeue()]);
    const second = await mirror();
    expect(second.refusal).toBeUndefined();
    expect(await listItems(destination.client)).toBe('');
    await source.client.put('app/jobs/7', 'setting');
    await until('the copy', () => destination.client.getText('app/jobs/7'));
    await second.stop();
    await source.client.delete('app/jobs/7');
    expect((await mirror()).refusal).toMatchObject({ reason: 'mirrorEmptySource' });
  });

  it('refuses to discard an item that a worker has taken at the standby', async (context) => {
    const { destination, mirror, queue } = await setUp(context);
    await queue.enqueue('a');
    const run = await mirror();
    await new Queue(destination.client, 'app/jobs').take(await Session.create(destination.client));
    expect(await until('a refusal', () => run.refusal)).toMatchObject({ reason: 'mirrorForeignWrites' });
  });

  it('leaves the taken items to a mirror that already copies them', async (context) => {
    const { source, destination, mirror, queue, session } = await setUp(context);
    const prefix = utf8Bytes('app/__jobs/');
    const other = await mirror({ source: { ...source, prefix }, destination: { ...destination, prefix } });
    await other.stop();
    for (const text of 'ab') await queue.enqueue(text);
    await queue.take(session);
    await mirror();
    expect(await listItems(destination.client)).toBe('b');
  });

  it.for([true, false])('fails back over taken items only if they were copied (%s)', async (wereCopied, context) => {
    const { source, destination, mirror, queue, session } = await setUp(context);
    for (const text of 'ab') await queue.enqueue(text);
    await queue.take(session);
    await (await mirror()).stop();
    if (!wereCopied) {
      const key = 'tsetcd-mirror/copy/app/jobs/';
      const { authorship: _, ...record } = JSON.parse((await destination.client.getText(key))!);
      await destination.client.put(key, JSON.stringify(record));
    }
    await promote(destination.client, {});
    await destination.client.delete('app/__jobs/', { prefix: true });
    const { refusal } = await mirror({ source: destination, destination: source });
    expect((refusal as { reason?: string })?.reason).toBe(wereCopied ? undefined : 'mirrorUnmirroredWrites');
    expect(await listItems(source.client)).toBe(wereCopied ? 'b' : 'a taken,b');
  });

  it.for(['source', 'destination'] as const)(
    'refuses a first run that finds items, until the user of the %s has the permission',
    async (name, context) => {
      const setting = await setUp(context);
      await setting.queue.enqueue('a');
      const { side, grant } = await setting[name].restrict();
      const message = expect.stringMatching(new RegExp(`grant the ${name}'s user .* "app/__jobs/taken/"$`));
      expect((await setting.mirror({ [name]: side })).refusal).toMatchObject({
        reason: 'mirrorTakenItemsDenied',
        message,
      });
      expect((await previewSync({ ...setting.defaults, [name]: side }, 30_000)).items.at(-1)).toEqual(message);
      await grant('app/__jobs/taken/');
      expect((await setting.mirror({ [name]: side })).refusal).toBeUndefined();
    },
  );

  it('continues without the permission if its first run found no item, and warns once per run', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await source.client.put('app/jobs/7', 'setting');
    const { side, root } = await source.restrict();
    const queue = new Queue(root, 'app/jobs');
    const listWarnings = ({ lines }: { lines: string[] }) => lines.filter((line) => line.startsWith('Warning'));
    const warning = expect.stringContaining('read permission for the prefix "app/__jobs/taken/"');
    const first = await mirror({ source: side });
    expect(listWarnings(first)).toEqual([]);
    for (const text of 'ab') await queue.enqueue(text);
    await awaitItems(destination.client, 'a,b');
    await first.stop();
    const second = await mirror({ source: side });
    expect([second.refusal, listWarnings(first), listWarnings(second)]).toEqual([undefined, [warning], [warning]]);
  });
});
