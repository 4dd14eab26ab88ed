// Tests paginated reads from members without RangeStream, revision lookup by time, and interactive watches.
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { RangeRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV, Watch } from '../../../../src/api/gen/methods.ts';
import { History } from '../../../../src/api/gen/tsetcdpb.ts';
import { errors } from '../../../../src/api/status.ts';
import { Client } from '../../../../src/client/client.ts';
import { canPaginateRange, readRangeInParts } from '../../../../src/commands/kv/range-parts.ts';
import { drainStdout } from '../../../../src/commands/process/output.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { runCli, CliFixture, type CliResult, type RunningCli } from '../../../support/command-line.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

describe('paginated range reads', () => {
  let member: ScriptedMember;
  let client: Client;
  let requests: RangeRequest[];
  let keys: Buffer[];
  let value: Buffer;
  beforeEach(async () => {
    member = await ScriptedMember.start();
    client = new Client({ endpoints: [member.endpoint], connect: connectHttp2 });
    requests = [];
    value = Buffer.from('v');
    member.on(KV.range, (request) => {
      requests.push({ ...request, key: Buffer.from(request.key) });
      const from = keys.filter((key) => key.compare(request.key) >= 0);
      const some = request.limit > 0 ? from.slice(0, request.limit) : from;
      return {
        header: { revision: 7 },
        count: from.length,
        more: some.length < from.length,
        kvs: some.map((key) => ({ key, value })),
      };
    });
  });
  afterEach(async () => {
    await drainStdout();
    client.close();
    await member.close();
  });
  const names = (n: number): Buffer[] =>
    Array.from({ length: n }, (_, i) => Buffer.from(`k${String(i).padStart(4, '0')}`));
  async function read(limit = 0): Promise<string[]> {
    const all: string[] = [];
    const reader = { client, timeoutMs: 5000, restBytesMax: 0 };
    for await (const { kvs } of readRangeInParts(reader, { key: Buffer.from('k'), rangeEnd: Buffer.from('l'), limit }))
      all.push(...kvs.map((kv) => Buffer.from(kv.key).toString()));
    return all;
  }
  const limits = (): number[] => requests.map((r) => r.limit);

  it('use growing pages at one revision when RangeStream is unavailable', async () => {
    keys = names(600);
    expect(await read()).toEqual(keys.map(String));
    expect(limits()).toEqual([128, 128, 256, 512]);
    expect(requests.map((r) => r.revision)).toEqual([0, 7, 7, 7]);
    requests = [];
    expect(await read(300)).toEqual(keys.slice(0, 300).map(String));
    expect(limits()).toEqual([128, 128, 44]);
  });

  it('shrink the page size when values are large', async () => {
    keys = names(384);
    value = Buffer.alloc(70_000);
    expect(await read()).toHaveLength(384);
    expect(limits()).toEqual([128, 128, 64, 64]);
  });

  it('continue after the last streamed key when RangeStream fails midway', async () => {
    keys = names(400);
    member.onStream(KV.rangeStream, () => ({
      messages: [{ rangeResponse: { kvs: keys.slice(128, 200).map((key) => ({ key, value })) } }],
      end: errors.stopped,
    }));
    expect(await read()).toEqual(keys.map(String));
    expect(requests.map((r) => String(r.key))).toEqual(['k', 'k0199\0', 'k0327\0']);
    // No further request is sent if the limit was reached before the stream failed.
    requests = [];
    expect(await read(200)).toHaveLength(200);
    expect(requests).toHaveLength(1);
  });

  it('are not used for a small limit or a request that cannot be paginated', async () => {
    keys = names(300);
    expect(await read(128)).toHaveLength(128);
    expect(limits()).toEqual([128]);
    const range = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') };
    expect(canPaginateRange(range)).toBe(true);
    for (const more of [
      { rangeEnd: Buffer.alloc(0) },
      { sortOrder: 1 },
      { sortTarget: 1 },
      { countOnly: true },
      { minModRevision: 1 },
      { maxModRevision: 1 },
      { minCreateRevision: 1 },
      { maxCreateRevision: 1 },
    ])
      expect(canPaginateRange({ ...range, ...more }), Object.keys(more).join()).toBe(false);
  });
});

describe('resolving a time to a revision', () => {
  let a: ScriptedMember;
  let b: ScriptedMember;
  let read: number[];
  beforeEach(async () => {
    [a, b] = [await ScriptedMember.start(), await ScriptedMember.start()];
    read = [];
    for (const member of [a, b])
      member.on(KV.range, ({ revision }) => {
        read.push(revision);
        return { kvs: [{ key: Buffer.from('k'), value: Buffer.from('v') }], count: 1 };
      });
  });
  afterEach(() => Promise.all([a.close(), b.close()]));
  const get = (...words: string[]): Promise<CliResult> =>
    runCli(['get', 'k', ...words], { env: { ETCDCTL_ENDPOINTS: `${a.endpoint},${b.endpoint}` } });

  const answer = (fields: object): string => JSON.stringify({ ...fields, now: new Date() });

  it('takes the newest revision that any member reports', async () => {
    const known = (revision: number, since: string) => (): string => answer({ revision, since });
    Object.assign(a.pages, {
      '/revision?ago=600': known(5, '2026-01-02'),
      '/revision?at=1772359200': known(3, '2026-01-02'),
    });
    Object.assign(b.pages, {
      '/revision?ago=600': known(9, '2026-01-01'),
      '/revision?ago=7200': known(0, '2026-01-01'),
    });
    expect(await get('--at=10m')).toMatchObject({ code: 0, stdout: 'k\nv\n' });
    for (const second of ['00', '00.9'])
      expect(await get(`--at=2026-03-01T10:00:${second}Z`)).toMatchObject({ code: 0 });
    expect(read).toEqual([9, 3, 3]);
    a.pages['/revision?ago=7200'] = known(0, '2026-01-02');
    expect(parseFailure(await get('--at=2h', jsonErrors))).toEqual(exitsWith(1, 'timeNotRecorded', '2h', '2026-01-01'));
  });

  it('names the unreachable members when no other member knows the time', async () => {
    await b.close();
    expect(parseFailure(await get('--at=10m', jsonErrors))).toEqual(
      exitsWith(1, 'revisionTimeUnanswered', `${b.endpoint}: `),
    );
  });

  it('succeeds while another member hangs', async () => {
    a.pages['/revision?ago=600'] = () => answer({ revision: 5, since: '2026-01-01' });
    const waiting = new Set<Socket>();
    const hung = createServer((socket) => {
      socket.on('error', () => undefined).on('close', () => waiting.delete(socket));
      socket.once('data', (bytes) => String(bytes).startsWith('GET /revision') && waiting.add(socket));
    });
    await new Promise<void>((resolve) => hung.listen(0, '127.0.0.1', resolve));
    const { port } = hung.address() as AddressInfo;
    expect(await runCli(['get', 'k', '--at=10m', `--endpoints=${a.endpoint},127.0.0.1:${port}`])).toMatchObject({
      code: 0,
    });
    expect(waiting.size).toBe(1);
    for (const socket of waiting) socket.destroy();
    hung.close();
  });

  it('ignores members that have no leader', async () => {
    const behind = (): string => answer({ revision: 0, since: '2026-01-01', inDoubt: true, isBehind: true });
    a.pages['/revision?ago=600'] = behind;
    expect(parseFailure(await get('--at=10m', jsonErrors))).toEqual(exitsWith(1, 'noLeader'));
    b.pages['/revision?ago=600'] = () => answer({ revision: 5, since: '2026-01-01' });
    expect(await get('--at=10m')).toMatchObject({ code: 0 });
    expect(read).toEqual([5]);
  });

  it("fails when the members' clocks differ", async () => {
    a.pages['/revision?ago=600'] = () => answer({ revision: 0, since: '2026-01-01', inDoubt: true, isApart: true });
    expect(parseFailure(await get('--at=10m', jsonErrors))).toEqual(exitsWith(1, 'memberClocksDiffer'));
  });

  it('interprets HH:MM as its most recent occurrence', async () => {
    const asked: string[] = [];
    for (const hours of [-1, 1]) {
      const at = new Date();
      at.setHours(at.getHours() + hours, at.getMinutes(), 0, 0);
      const text = at.toTimeString().slice(0, 5);
      if (hours > 0) at.setDate(at.getDate() - 1);
      const page = `/revision?at=${at.getTime() / 1000}`;
      a.pages[page] = () => (asked.push(text), answer({ revision: 5, since: '2026-01-01' }));
      expect(await get(`--at=${text}`)).toMatchObject({ code: 0 });
    }
    expect([asked.length, read]).toEqual([2, [5, 5]]);
    expect(await get('--at=24:00')).toMatchObject({ code: 128 });
  });

  it('makes `rollback` print the full timestamp that HH:MM resolved to', async () => {
    const at = new Date();
    at.setHours(at.getHours() + 1, at.getMinutes(), 0, 0);
    const text = at.toTimeString().slice(0, 5);
    at.setDate(at.getDate() - 1);
    a.pages[`/revision?at=${at.getTime() / 1000}`] = () => answer({ revision: 5, since: '2026-01-01' });
    expect(await runCli(['rollback', 'k*', `--to=${text}`, `--endpoints=${a.endpoint}`])).toMatchObject({
      code: 0,
      stderr: `using revision 5, the newest at ${at.toISOString()}\n`,
    });
  });

  it('makes `rollback` print when the selected revision was written', async () => {
    a.pages['/revision?ago=600'] = () =>
      answer({ revision: 5, written: '2026-01-02T10:00:00.000Z', since: '2026-01-01' });
    expect(await runCli(['rollback', 'k*', '--to=10m', `--endpoints=${a.endpoint}`])).toMatchObject({
      code: 0,
      stderr: 'using revision 5, the newest 10m ago; it was written at 2026-01-02T10:00:00.000Z\n',
    });
  });

  it('fails with noRevisionTimes against a server without /revision, such as etcd', async () => {
    expect(parseFailure(await get('--at=10m', jsonErrors))).toEqual(
      exitsWith(1, 'noRevisionTimes', '--listen-client-http-urls', '--endpoints'),
    );
    a.pages['/revision?ago=600'] = () => '{"revision":"5","since":"x"}';
    expect(parseFailure(await get('--at=10m', jsonErrors))).toEqual(exitsWith(1, 'noRevisionTimes'));
    expect(read).toEqual([]);
  });
});

it('watch --times does not wait at each event for members that do not answer', async () => {
  const members = [await ScriptedMember.start(), await ScriptedMember.start()];
  const header = { revision: 4 };
  const event = (modRevision: number): object => ({ header, events: [{ kv: { key: Buffer.from('k'), modRevision } }] });
  for (const member of members)
    member
      .hold(History.written)
      .onStream(Watch.watch, () => ({ messages: [{ header, created: true }, event(2), event(3), event(4)] }));
  const endpoints = members.map(({ endpoint }) => endpoint).join();
  const words = [
    'watch',
    'k',
    '--rev=2',
    '--times',
    '--count=3',
    '--command-timeout=100ms',
    `--endpoints=${endpoints}`,
  ];
  const { stdout } = await runCli(words);
  expect(String(stdout).match(/^# .*$/gm)).toEqual([2, 3, 4].map((revision) => `# revision ${revision}, time unknown`));
  // Expect five timestamp requests: one for each of the three events, plus a single attempt on both members.
  expect(members.flatMap(({ requests }) => requests.filter((name) => name === 'Written'))).toHaveLength(5);
  await Promise.all(members.map((member) => member.close()));
});

it('watch --times does not repeat the login or the time lookup for each event', async () => {
  const members = [await ScriptedMember.start(), await ScriptedMember.start()];
  const header = { revision: 4 };
  const events = (modRevision: number): object => ({
    header,
    events: ['k1', 'k2'].map((key) => ({ kv: { key: Buffer.from(key), modRevision } })),
  });
  for (const member of members)
    member
      .on(Auth.authenticate, () => ({ token: 't' }))
      .on(History.written, () => ({}))
      .onStream(Watch.watch, () => ({ messages: [{ header, created: true }, events(2), events(3), events(4)] }));
  const endpoints = members.map(({ endpoint }) => endpoint).join();
  const words = ['watch', 'k', '--prefix', '--rev=2', '--times', '--count=6', '--user=u:p', `--endpoints=${endpoints}`];
  const { stdout } = await runCli(words);
  expect(String(stdout).match(/^# .*$/gm)).toEqual(
    [2, 2, 3, 3, 4, 4].map((revision) => `# revision ${revision}, time unknown`),
  );
  const count = (name: string): number =>
    members.flatMap(({ requests }) => requests.filter((one) => one === name)).length;
  expect([count('Authenticate'), count('Written')]).toEqual([3, 9]);
  await Promise.all(members.map((member) => member.close()));
});

describe('interactive watch', () => {
  let cli: CliFixture;
  let typed: PassThrough;
  const own = Object.getOwnPropertyDescriptor(process, 'stdin') as PropertyDescriptor;
  beforeAll(async () => {
    cli = await CliFixture.open();
  });
  beforeEach(() => {
    typed = new PassThrough();
    Object.defineProperty(process, 'stdin', { configurable: true, value: typed });
  });
  afterEach(() => {
    Object.defineProperty(process, 'stdin', own);
  });
  const watching = (env: NodeJS.ProcessEnv = {}): RunningCli => cli.start(['watch', '--interactive'], { env });

  it('runs several watches, and prints the revision on `progress`', async () => {
    const revision = await cli.put({ a: '1', b: '2' });
    const line = watching();
    typed.write(`watch a --rev=${revision - 1}\r\nwatch b c --rev=${revision}\n`);
    await line.waitForOutput('PUT\na\n1\n');
    await line.waitForOutput('PUT\nb\n2\n');
    typed.write('progress\n');
    await line.waitForOutput(`progress notify: ${revision}\n`);
    typed.end();
    expect(await line.done).toMatchObject({ code: 3, stderr: 'Error: error reading watch request line: EOF\n' });
  });

  it('reports invalid commands and continues reading', async () => {
    const line = watching();
    typed.end('\nnope\nwatch\nwatch a b --prefix\nwatch a b c\n');
    expect((await line.done).stderr.split('\n')).toEqual([
      'Invalid command:  (watch and progress supported)',
      'Invalid command nope (only support watch)',
      'Invalid command watch (command type or key is not provided)',
      'Invalid command watch a b --prefix (`range_end` and `--prefix` are mutually exclusive)',
      expect.stringMatching(/^Invalid command watch a b c \(unexpected argument "c"/),
      'Error: error reading watch request line: EOF',
      '',
    ]);
  });

  it.each([
    ['watch a --nope', 'unknown flag: --nope'],
    ['watch a --', 'bad number of arguments (found separator --, but no commands)'],
  ])('exits with status 128 on the line `%s`', async (text, why) => {
    const line = watching();
    typed.write(`${text}\n`);
    expect(await line.done).toMatchObject({ code: 128, stderr: `Error: ${why}\n` });
  });

  it('takes the key from ETCDCTL_WATCH_KEY and runs a command for each event', async () => {
    const revision = await cli.put({ a: '1' });
    const line = watching({ ETCDCTL_WATCH_KEY: 'a', PATH: process.env['PATH'] });
    typed.write(`watch --rev=${revision} -- sh -c 'echo "$ETCD_WATCH_REVISION"; exit 3'\n`);
    expect(await line.done).toMatchObject({
      code: 1,
      stdout: `PUT\na\n1\n${revision}\n`,
      stderr: `command ["sh" "-c" "echo \\"$ETCD_WATCH_REVISION\\"; exit 3"] error (exit status 3)\n`,
    });
  });
});
