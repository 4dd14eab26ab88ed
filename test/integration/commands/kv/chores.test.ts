// Tests the flags that make a script's chore one command: conditions, counters, waits and reviewed plans.
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { freePorts } from '../../../support/member.ts';
import { Relay } from '../../../support/net/relay.ts';
import { rpc } from '../../../../src/client/index.ts';
import { until } from '../../../support/wait.mjs';

let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));
beforeEach(async () => void (await cli.member.client.delete('', { prefix: true })));
const words = (line: string): string[] => line.split(' ');

it.each([
  ['put k v --if-value a --if-rev 1', 'conflictingFlags'],
  ['put k v --if-value a --if-absent', 'conflictingFlags'],
  ['del k --prefix --if-value a --dry-run', 'singleKeyRequired'],
  ['put k v --conflict-exit-code 0', 'conditionRequired'],
  ['put k v --if-absent=false --conflict-exit-code 0', 'conditionRequired'],
  ['del k --conflict-exit-code 0', 'conditionRequired'],
  ['put k v --if-absent --conflict-exit-code 256', 'flagOutOfRange'],
  ['txn --conflict-exit-code -1', 'flagOutOfRange'],
  ['put k 5 --add 1', 'oneArgumentRequired'],
  ['put k --add 0x10', 'invalidValue'],
  ['put k --add 1 --ttl 5', 'conflictingFlags'],
  ['get k --count-only --min-mod-rev 2', 'conflictingFlags'],
  ['wait web --prefix', 'openPrefix'],
  ['wait web/ --prefix --value x', 'conflictingFlags'],
  ['wait web/ --min-keys 2', 'conflictingFlags'],
  ['wait web/ --prefix --deleted --min-keys 2', 'conflictingFlags'],
  ['wait web/ --prefix --min-keys 0', 'flagOutOfRange'],
])('`%s` is refused before any write', async (line, reason) => {
  await cli.put({ k: '1' });
  expect(await cli.failure(words(line))).toEqual(exitsWith(128, reason));
  expect(await cli.pairs('')).toEqual({ k: '1' });
});

describe('--if-value', () => {
  it.each(['put k new', 'del k', 'del k --dry-run'])('`%s` fails unless the key has the value', async (line) => {
    const run = (value: string) => cli.failure([...words(line), '--if-value', value]);
    expect(await run('')).toEqual(exitsWith(1, 'noSuchKey'));
    await cli.put({ k: 'secret\n' });
    const failure = await run('guess');
    expect(failure).toEqual(exitsWith(1, 'keyChanged'));
    expect(failure.message).not.toMatch(/secret|guess|newline/);
    expect(await run('secret')).toEqual(exitsWith(1, 'keyChanged', 'newline'));
    expect(await cli.pairs('')).toEqual({ k: 'secret\n' });
  });

  it('changes a key that has the value, except in a dry run', async () => {
    await cli.put({ k: '' });
    await cli.ok(['put', 'k', 'a', '--if-value', '']);
    expect(await cli.ok(words('del k --if-value a --dry-run'))).toContain('would delete 1 key');
    expect(await cli.failure(words('del k --if-rev 1 --dry-run'))).toEqual(exitsWith(1, 'keyChanged'));
    expect(await cli.ok(words('del k --if-value a'))).toBe('1\n');
  });
});

describe('--conflict-exit-code', () => {
  const stdin = 'value("k") = "other"\n\n\n\n';
  const lines = ['put k v --if-absent', 'put k v --if-value other', 'del none --if-rev 1', 'txn', 'txn --dry-run'];

  it.each(lines)('replaces the status of `%s` after a conflict, and 0 prints no error', async (line) => {
    await cli.put({ k: '1' });
    expect((await cli.failure(words(`${line} --conflict-exit-code 99`), { stdin })).code).toBe(99);
    await cli.ok(words(`${line} --conflict-exit-code 0`), { stdin });
    expect(await cli.pairs('')).toEqual({ k: '1' });
  });

  it.each(lines)('does not hide an outage from `%s`', async (line) => {
    const env = { ETCDCTL_ENDPOINTS: `127.0.0.1:${(await freePorts(1))[0]}` };
    const { code, reason } = await cli.failure(words(`${line} --conflict-exit-code 0 --command-timeout 50ms`), {
      stdin,
      env,
    });
    expect({ code, reason }).toEqual({
      code: 1,
      reason: line.includes('dry-run') ? 'comparisonUnknown' : 'contextDeadlineExceeded',
    });
  });
});

describe('txn --fail', () => {
  it('names the comparisons that were false before the failure branch ran, and prints what txn prints', async () => {
    const stdin = 'value("a") = "1"\nvalue("b") = "secret"\n\n\nput a 2\nput b secret\n\n';
    await cli.put({ a: '1', b: '1' });
    expect(await cli.run(words('txn --fail'), { stdin })).toMatchObject({
      code: 1,
      stdout: 'FAILURE\n\nOK\n\nOK\n',
      stderr: 'Error: false comparison: 2 (b)\n',
    });
    expect(await cli.ok(['txn'], { stdin })).toBe('FAILURE\n\nOK\n\nOK\n');
    expect(await cli.ok(words('txn --fail'), { stdin: 'value("a") = "2"\n\nput c 1\n\n\n' })).toBe('SUCCESS\n\nOK\n');
  });

  it.each([
    ['comparisons', `${'version("a") = "9"\n'.repeat(128)}\n\n\n`],
    ['requests', `version("a") = "9"\n\n${'get a\n'.repeat(128)}\n\n`],
    ['bytes', `value("a") = "${'x'.repeat(1_100_000)}"\n\n\nput b 1\n\n`],
  ])('runs a transaction whose %s are too many to name the false one', async (_, stdin) => {
    expect(await cli.failure(words('txn --fail'), { stdin })).toEqual(exitsWith(1, 'comparisonFailed'));
  });
});

describe('put --add', () => {
  it('counts from 0 in both directions, with 64 bits', async () => {
    expect(await cli.ok(words('put n --add -2'), { stdin: 'unread' })).toBe('-2\n');
    await cli.put({ n: '9223372036854775806\n' });
    expect(JSON.parse(await cli.ok(words('put n --add 1 -w json')))).toMatchObject({ value: '9223372036854775807' });
    expect(await cli.ok(words('put n --add -7 --jsonpath {.value}'))).toMatch(/^9223372036854775800\b/);
  });

  it('reads a number with leading zeros as decimal', async () => {
    expect(await cli.ok(words('put n --add 010'))).toBe('10\n');
    expect(await cli.ok(words('put n --add 08'))).toBe('18\n');
  });

  it.each(['', '1.5', '0x10', '1 1', '9223372036854775807', '-9223372036854775809'])(
    'leaves the value %j alone',
    async (value) => {
      await cli.put({ n: value });
      expect(await cli.failure(words('put n --add 1'))).toEqual(exitsWith(3, 'invalidValue'));
      expect(await cli.pairs('')).toEqual({ n: value });
    },
  );

  it('keeps the lease, and does not add if it cannot print the sum', async () => {
    const { ID: lease } = await cli.member.client.grantLease(600);
    await cli.member.client.put('n', '1', { lease });
    expect((await cli.run(words('put n --add 1 -w table'))).code).toBe(4);
    expect(await cli.ok(words('put n --add 1'))).toBe('2\n');
    expect((await cli.member.client.get('n')).kvs[0]?.lease).toBe(lease);
  });
});

it('get --count-only prints a number, or JSON that includes a zero', async () => {
  const revision = await cli.put({ 'web/a': '', 'web/b': '' });
  expect(await cli.ok(words('get web/ --prefix --count-only'))).toBe('2\n');
  expect(JSON.parse(await cli.ok(words('get none --count-only -w json')))).toEqual({ count: 0, revision });
  expect(await cli.ok(words('get web/ --prefix --count-only -w fields'))).toContain('"Count" : 2');
});

describe('wait --prefix', () => {
  it('gives the last count after a timeout', async () => {
    await cli.put({ 'web/a': '', 'web-canary/a': '' });
    await cli.ok(words('wait web/ --prefix'));
    for (const goal of ['--min-keys=2', '--deleted'])
      expect(await cli.failure(words(`wait web/ --prefix ${goal} --for 0s`))).toEqual(
        exitsWith(1, 'waitTimedOut', '1 key'),
      );
  });

  it.each([
    ['--min-keys=2', () => cli.put({ 'web/b': '' })],
    ['--deleted', () => cli.member.client.delete('web/a')],
  ])('with %s ends after the change', async (goal, change) => {
    await cli.put({ 'web/a': '' });
    const relay = await Relay.start(cli.member.endpoints[0]!);
    onTestFinished(() => relay.close());
    const { done } = cli.start(words(`wait web/ --prefix ${goal}`), { env: { ETCDCTL_ENDPOINTS: relay.endpoint } });
    await until('the first count', () => relay.responseBytes > 100);
    await change();
    expect(await done).toMatchObject({ code: 0, stderr: '' });
  });

  it('is suggested on a terminal for a key that ends in a slash', async () => {
    expect((await cli.run(words('wait web/ --for 0s'), { terminal: true })).stderr).toContain('wait web/ --prefix');
    expect((await cli.run(words('wait web/ --for 0s'))).stderr).not.toContain('hint');
  });
});

describe('apply --if-plan', () => {
  const stdin = 'app/a: "1"\napp/b: "2"\n';
  const apply = (flags: string): string[] => words(`apply -f - --format yaml --prune app/ ${flags}`);
  const review = async (): Promise<string> => JSON.parse(await cli.ok(apply('--dry-run -w json'), { stdin })).plan;
  beforeEach(() => cli.put({ 'app/a': '1', 'app/b': 'old' }).then(() => undefined));

  it.each([
    ['a key that it would change', { 'app/b': 'newer' }, stdin, ''],
    ['a key that it would have left alone', { 'app/a': 'off' }, stdin, ''],
    ['the keys to prune', { 'app/c': '' }, stdin, ''],
    ['the file', {}, stdin.replace('2', '3'), ''],
    ['the namespace', {}, stdin, ' --namespace other/'],
  ])('writes nothing after a change of %s', async (_, keys, file, flags) => {
    const plan = await review();
    await cli.put(keys);
    const before = await cli.pairs('');
    expect(await cli.failure(apply(`--if-plan ${plan}${flags}`), { stdin: file })).toEqual(exitsWith(1, 'planChanged'));
    expect(await cli.pairs('')).toEqual(before);
  });

  it('applies the reviewed plan despite unrelated writes, and can be repeated', async () => {
    const plan = await review();
    expect((await cli.run(apply('--dry-run'), { stdin, terminal: true })).stderr).toContain(`--if-plan ${plan}`);
    await cli.put({ elsewhere: '' });
    expect(await cli.ok(apply(`--if-plan ${plan}`), { stdin })).toBe('changed 1\n');
    expect(await cli.ok(apply(`--if-plan ${plan}`), { stdin })).toBe('nothing to do\n');
  });
});

describe('endpoint health', () => {
  it.each(['endpoint health', 'endpoint health --wait 1m', 'defrag'])(
    '`%s` fails without an endpoint',
    async (line) => {
      const env = { ETCDCTL_ENDPOINTS: undefined };
      expect(await cli.failure([...words(line), '--endpoints='], { env })).toEqual(exitsWith(2, 'noEndpoints'));
    },
  );

  it('--wait prints only its last attempt', async () => {
    const alarm = (action: number) => cli.member.client.call(rpc.Maintenance.alarm, { action, memberID: 1n, alarm: 1 });
    await alarm(1);
    const late = await cli.run(words('endpoint health --wait 600ms'));
    expect(late.code).toBe(1);
    expect(late.stderr.match(/NOSPACE/g)).toHaveLength(1);
    const relay = await Relay.start(cli.member.endpoints[0]!);
    onTestFinished(() => relay.close());
    const { done } = cli.start(words('endpoint health --wait 1m'), { env: { ETCDCTL_ENDPOINTS: relay.endpoint } });
    await until('the first attempt', () => relay.responseBytes > 0 && relay.socketCount === 0);
    await alarm(2);
    expect(await done).toMatchObject({ code: 0, stderr: '', stdout: expect.stringContaining('is healthy') });
  });

  it('--wait --cluster counts a member that has not started', async () => {
    const { client } = cli.member;
    const peerURLs = [`http://127.0.0.1:${(await freePorts(1))[0]}`];
    const { member } = await client.call(rpc.Cluster.memberAdd, { peerURLs, isLearner: true });
    await cli.ok(words('endpoint health --cluster'));
    expect(await cli.failure(words('endpoint health --cluster --wait 0s'))).toEqual(
      exitsWith(1, 'memberUnstarted', member!.ID.toString(16)),
    );
    await client.call(rpc.Cluster.memberRemove, { ID: member!.ID });
    await cli.ok(words('endpoint health --cluster --wait 1m'));
  });
});

it('after a compaction, rollback advises only flags that it has', async () => {
  await cli.member.client.compact(await cli.put({ 'app/a': '1', 'app/b': '1' }));
  const { reason, hint } = await cli.failure(words('rollback app/ --to 1'));
  const flags = hint?.replace(/`history [^`]*`/, '').match(/--\w+/g);
  expect({ reason, flags }).toEqual({ reason: 'compacted', flags: ['--to', '--from'] });
});

describe('a lone # in a request of a transaction', () => {
  it.each([
    ['tsetcd', 'get k # note', 'k\nv\n', { k: 'v' }],
    ['tsetcd', "get k --prefix # it's a --note", 'k\nv\n', { k: 'v' }],
    ['tsetcd', 'del k # not --prefix', '1\n', {}],
    ['tsetcd', 'put k "a # b" # note', 'OK\n', { k: 'a # b' }],
    ['tsetcd', 'put k --ignore-value # note', 'OK\n', { k: 'v' }],
    ['tsetcd', 'put k #', 'OK\n', { k: '#' }],
    ['tsetcd', 'put k # # note', 'OK\n', { k: '#' }],
    ['tsetcd', 'del k "#" --range', '0\n', { k: 'v' }],
    ['etcdctl', 'put k # note', 'OK\n', { k: '#' }],
    ['etcdctl', 'del k #', '0\n', { k: 'v' }],
  ])('%s: %s', async (program, request, output, after) => {
    await cli.put({ k: 'v', k2: 'v' });
    expect(await cli.ok(['txn'], { program, stdin: `\n${request}\n\n\n` })).toContain(`SUCCESS\n\n${output}`);
    expect(await cli.pairs('')).toEqual({ ...after, k2: 'v' });
  });
});
