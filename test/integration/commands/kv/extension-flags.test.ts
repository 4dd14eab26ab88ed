// Tests `wait`, and tsetcd's extra flags for put, get, del and watch: conditions, leases, output selection and watch
// limits.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';
import { exitsWith } from '../../../support/error-reason.ts';

let cli: CliFixture;
const dir = scratch().dir;
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
});

describe('put', () => {
  it('--if-absent fails when the key exists', async () => {
    expect(await cli.ok(['put', 'a', '1', '--if-absent'])).toBe('OK\n');
    expect(await cli.failure(['put', 'a', '2', '--if-absent'])).toEqual(exitsWith(1, 'keyExists'));
    expect(await cli.pairs('')).toEqual({ a: '1' });
  });

  it("--if-rev makes put and del conditional on the key's mod_revision", async () => {
    const then = await cli.put({ a: '1' });
    expect(await cli.ok(['put', 'a', '2', `--if-rev=${then}`])).toBe('OK\n');
    for (const words of [
      ['put', 'a', '3'],
      ['del', 'a'],
    ])
      expect(await cli.failure([...words, `--if-rev=${then}`])).toEqual(exitsWith(1, 'keyChanged', then + 1));
    expect(await cli.failure(['put', 'b', '3', `--if-rev=${then}`])).toEqual(exitsWith(1, 'noSuchKey'));
    expect(await cli.ok(['del', 'a', `--if-rev=${then + 1}`])).toBe('1\n');
    expect(await cli.failure(['del', 'a', '--prefix', '--if-rev=1'])).toEqual(
      exitsWith(128, 'singleKeyRequired', '--if-rev'),
    );
    expect(await cli.fails(['put', 'a', '3', '--if-absent', '--if-rev=1'])).toMatchObject({ code: 128 });
    expect(await cli.pairs('')).toEqual({});
  });

  it('--ttl grants a lease, and revokes it if nothing is written', async () => {
    const { client } = cli.member;
    await cli.ok(['put', 'a', '1', '--ttl=5m']);
    const [kv] = (await client.get('a')).kvs;
    expect((await client.leaseTimeToLive(kv?.lease ?? 0n)).grantedTTL).toBe(300);
    const before = await client.leases();
    expect(await cli.fails(['put', 'a', '2', '--ttl=5m', '--if-absent'])).toMatchObject({ code: 1 });
    expect(await client.leases()).toEqual(before);
    for (const flag of ['--lease=1', '--ignore-lease'])
      expect(await cli.fails(['put', 'a', '1', '--ttl=5m', flag])).toMatchObject({ code: 128 });
    await cli.ok(['put', 'a', '3', '--ttl=0s', '--if-rev=' + String(kv?.modRevision)]);
    expect((await client.get('a')).kvs[0]?.lease).toBe(0n);
  });

  it("--file stores the file's content unchanged", async () => {
    const file = join(dir, 'value');
    writeFileSync(file, 'two\nlines');
    await cli.ok(['put', 'a', `--file=${file}`]);
    expect(await cli.pairs('')).toEqual({ a: 'two\nlines' });
    for (const more of [['1'], ['--ignore-value']])
      expect(await cli.fails(['put', 'a', ...more, `--file=${file}`])).toMatchObject({ code: 128 });
    expect(await cli.fails(['put', 'a', `--file=${file}x`])).toEqual({
      code: 6,
      error: `open ${file}x: no such file or directory`,
    });
  });
});

describe('get', () => {
  it('--raw prints exactly the bytes of a single value', async () => {
    await cli.put({ a: 'x', ab: 'y' });
    expect(await cli.ok(['get', 'a', '--raw'])).toBe('x');
    expect(await cli.failure(['get', 'none', '--raw'])).toEqual(exitsWith(1, 'noSuchKey'));
    expect(await cli.fails(['get', 'a', '--prefix', '--raw'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['get', 'a', '--columns=key', '--raw'])).toMatchObject({ code: 128 });
  });

  it('--columns selects the fields of plain, CSV and table output', async () => {
    const revision = await cli.put({ a: 'x\ty', b: '=1+1', c: '-1.5', d: 'a "b", c', e: "'" });
    expect(await cli.ok(['get', '', '--prefix', '--columns=key,size,mod-revision'])).toBe(
      [4, 3, 2, 1, 0].map((n, i) => `${'abcde'[i]}\t${[3, 4, 4, 8, 1][i]}\t${revision - n}\n`).join(''),
    );
    expect(await cli.ok(['get', '', '--prefix', '-w', 'csv', '--columns=value,key'])).toBe(
      `value,key\n"x\ty",a\n'=1+1,b\n-1.5,c\n"a ""b"", c",d\n'',e\n`,
    );
    expect(await cli.ok(['get', 'a', '-w', 'csv'])).toBe(
      `key,value,version,createRevision,modRevision,lease\na,"x\ty",1,${revision - 4},${revision - 4},\n`,
    );
    const grid = (await cli.ok(['get', 'c', '-w', 'grid', '--columns=key,version'])).split('\n');
    expect(grid.filter((l) => l.startsWith('│'))).toEqual(['│ KEY │ VERSION │', '│ c   │ 1       │']);
    expect(await cli.fails(['get', 'a', '--columns=colour'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['get', 'a', '--columns=key', '-w', 'json'])).toMatchObject({ code: 4 });
  });

  it('formats the response with --jsonpath or --template', async () => {
    await cli.put({ a: '1', b: '2' });
    expect(await cli.ok(['get', '', '--prefix', '--jsonpath={.kvs[*].key}'])).toBe('a b');
    expect(await cli.ok(['get', '', '--prefix', '--jsonpath={range .kvs[*]}{.key}={.value};{end}'])).toBe('a=1;b=2;');
    expect(await cli.ok(['get', '', '--prefix', '--jsonpath={.count}'])).toBe('2');
    expect(await cli.ok(['get', '', '--prefix', '-w', 'jsonpath={.kvs[1].value}'])).toBe('2');
    expect(await cli.ok(['get', '', '--prefix', '--template={{range .kvs}}{{.key}}-{{end}}'])).toBe('a-b-');
    expect(await cli.ok(['get', 'a', '--jsonpath={.kvs[0].key}'], { terminal: true })).toBe('a\n');
    expect(await cli.fails(['get', 'a', '--jsonpath={.x}', '--template=x'])).toMatchObject({ code: 128 });
  });

  it('--decode pretty-prints JSON values, and rejects invalid flag combinations', async () => {
    await cli.put({ j: '{"a":[1,2]}', t: 'plain' });
    expect(await cli.ok(['get', 'j', '--decode=json'])).toBe('j\n{\n  "a": [\n    1,\n    2\n  ]\n}\n');
    expect(await cli.ok(['get', 'j', '--decode=json', '-w', 'fields'])).toContain('"Value" : "{\\"a\\":[1,2]}"');
    const shown = await cli.run(['get', 't', '--decode=json']);
    expect(shown).toMatchObject({ code: 0, stdout: 't\nplain\n' });
    expect(shown.stderr).toMatch(/^hint: values that cannot be decoded are shown unchanged: /);
    for (const words of [['--hex'], ['-w', 'protobuf']])
      expect(await cli.fails(['get', 'j', '--decode=json', ...words])).toMatchObject({ code: 4 });
    expect(await cli.fails(['get', 'j', '--decode=xml'])).toMatchObject({ code: 4 });
    expect(await cli.fails(['get', 'j', '--decode=proto'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['get', 'j', '--decode=json', '--proto-file=x'])).toMatchObject({ code: 128 });
  });

  it('--at rejects invalid times and times before the recorded history', async () => {
    await cli.put({ a: '1' });
    expect(await cli.fails(['get', 'a', '--at=soon'])).toMatchObject({
      code: 128,
      error: expect.stringContaining('"soon"') as string,
    });
    expect(await cli.fails(['get', 'a', '--at=2026-02-31'])).toMatchObject({ code: 128 });
    expect(await cli.failure(['get', 'a', '--at=2999-01-01'])).toEqual(exitsWith(128, 'timeInFuture', '"2999-01-01"'));
    expect(await cli.fails(['get', 'a', '--at=1m', '--rev=2'])).toMatchObject({ code: 128 });
    // The resolution of revision timestamps depends on the member, so check only that the commands succeed.
    for (const time of ['0s', '1ns'])
      expect(JSON.parse(await cli.ok(['get', 'a', `--at=${time}`, '-w', 'json']))).toHaveProperty('header');
    for (const time of ['1000h', '2001-01-01', '1960-01-01T00:00:00Z']) {
      const failure = await cli.failure(['get', 'a', `--at=${time}`]);
      expect(failure).toEqual(exitsWith(1, 'timeNotRecorded'));
      // The message names the requested time, then the oldest recorded one.
      expect(failure.message).toMatch(/(1000h|(2001|1960)-01-01T).* \d{4}-\d\d-/);
    }
  });

  it('--stream prints the same result as a unary read', async () => {
    await cli.put({ a: 'x'.repeat(700_000), b: 'y'.repeat(700_000), c: 'z' });
    for (const words of [['', '--prefix'], ['a', 'c'], ['c'], ['none'], ['', '--prefix', '--limit=2']]) {
      const plain = await cli.ok(['get', ...words, '-w', 'json']);
      expect(await cli.ok(['get', ...words, '-w', 'json', '--stream']), words.join(' ')).toBe(plain);
    }
    expect(await cli.fails(['get', '', '--prefix', '--stream', '--rev=99999'])).toMatchObject({ code: 1 });
  });
});

describe('watch', () => {
  it('--count exits after that many events, without splitting a revision', async () => {
    const { client } = cli.member;
    const first = await cli.put({ 'w/a': '1', 'w/b': '2' });
    await client.delete('w/', { prefix: true });
    const watch = (...words: string[]): Promise<string> =>
      cli.ok(['watch', 'w/', '--prefix', `--rev=${first - 1}`, ...words]);
    expect(await watch('--count=1')).toBe('PUT\nw/a\n1\n');
    expect(await watch('--count=2')).toBe('PUT\nw/a\n1\nPUT\nw/b\n2\n');
    const all = 'PUT\nw/a\n1\nPUT\nw/b\n2\nDELETE\nw/a\n\nDELETE\nw/b\n\n';
    expect(await watch('--count=3')).toBe(all);
    expect(await watch('--count=4')).toBe(all);
    expect(await watch('--count=4', '--columns=key,value')).toBe(
      'PUT\tw/a\t1\nPUT\tw/b\t2\nDELETE\tw/a\t\nDELETE\tw/b\t\n',
    );
    expect(await watch('--count=4', '-w', 'csv', '--columns=key')).toBe(
      'event,key\nPUT,w/a\nPUT,w/b\nDELETE,w/a\nDELETE,w/b\n',
    );
    expect((await watch('--count=4', '-w', 'jsonl')).trimEnd().split('\n')).toHaveLength(4);
    expect(await watch('--count=4', '--prev-kv')).toContain('DELETE\nw/a\n1\nw/a\n\n');
  });

  it('--for exits after the duration, with status 1 only if --count was not reached', async () => {
    expect(await cli.run(['watch', 'w', '--for=50ms'])).toMatchObject({ code: 0, stdout: '' });
    expect(await cli.run(['watch', 'w', '--for=50ms', '--count=1'])).toMatchObject({ code: 1, stdout: '' });
  });

  it('runs a command for each event with ETCD_WATCH_* variables', async () => {
    const revision = await cli.put({ 'w/a': 'v "1"' });
    const script = 'echo "$ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE"';
    const words = ['watch', 'w/', '--prefix', `--rev=${revision}`, '--count=1', '--'];
    const env = { PATH: process.env['PATH'] };
    expect(await cli.ok([...words, 'sh', '-c', script], { env })).toBe(
      `PUT\nw/a\nv "1"\n${revision} "PUT" "w/a" "v \\"1\\""\n`,
    );
    expect(await cli.run([...words, 'false'], { env })).toMatchObject({
      code: 1,
      stderr: 'command ["false"] error (exit status 1)\n',
    });
    expect(await cli.run([...words, 'no-such-program'], { env })).toMatchObject({ code: 1 });
  });

  it('exits with status 5 when the start revision is compacted', async () => {
    const revision = await cli.put({ w: '1', x: '2' });
    await cli.member.client.compact(revision);
    const result = await cli.run(['watch', 'w', '--rev=1']);
    expect(result).toMatchObject({ code: 5 });
    expect(result.stderr).toMatch(/^watch was canceled \(.*compacted\)\nError: watch is canceled by the server\n/);
  });

  it('exits with status 130 on Ctrl-C in a non-interactive shell', async () => {
    const revision = await cli.put({ w: '1' });
    const shell = cli.start(['shell'], { stdin: `watch w --rev=${revision}\n` });
    await shell.waitForOutput('PUT\nw\n1\n');
    shell.interrupt();
    expect(await shell.done).toMatchObject({ code: 130 });
  });
});

describe('wait', () => {
  it('returns immediately when the condition already holds', async () => {
    await cli.put({ k: 'v' });
    for (const words of [['k'], ['k', '--value=v'], ['none', '--deleted']])
      expect(await cli.ok(['wait', ...words])).toBe('');
  });

  it.each([
    ['a value', ['k', '--value=new'], { k: 'new' }],
    ['a key', ['made'], { made: '' }],
    ['an empty value', ['k', '--value='], { k: '' }],
  ])('waits for %s', async (_what, words, then) => {
    await cli.put({ k: 'v' });
    const waiting = cli.start(['wait', ...words]);
    let over = false;
    void waiting.done.then(() => (over = true));
    await cli.put({ k: 'other', kk: 'new' });
    expect(over).toBe(false);
    await cli.put(then);
    expect(await waiting.done).toMatchObject({ code: 0, stderr: '' });
  });

  it('reads the key again when its watch revision was compacted', async () => {
    const seen = await cli.put({ k: 'v' });
    await cli.member.client.compact(await cli.put({ k: 'w' }), { physical: true });
    const { watchRange } = Client.prototype;
    const began = vi.spyOn(Client.prototype, 'watchRange').mockImplementationOnce(function (this: Client, range) {
      return watchRange.call(this, range, { startRevision: seen });
    });
    const waiting = cli.start(['wait', 'k', '--value=x']);
    await expect.poll(() => began.mock.calls.length, { timeout: 30_000 }).toBe(2);
    began.mockRestore();
    await cli.put({ k: 'x' });
    expect(await waiting.done).toMatchObject({ code: 0, stderr: '' });
  });

  it('--deleted waits for a deletion, and times out after --for', async () => {
    await cli.put({ k: 'v' });
    expect(await cli.failure(['wait', 'k', '--deleted', '--for=50ms'])).toEqual(
      exitsWith(1, 'waitTimedOut', '"k"', '0.05 s'),
    );
    expect(await cli.failure(['wait', 'k', '--deleted', '--for=0s'])).toEqual(
      exitsWith(1, 'waitTimedOut', '"k"', ' 0 s'),
    );
    const waiting = cli.start(['wait', 'k', '--deleted']);
    await cli.put({ k: 'w' });
    await cli.member.client.delete('k');
    expect(await waiting.done).toMatchObject({ code: 0 });
    for (const words of [[], [''], ['a', 'b'], ['a', '--deleted', '--value=x']])
      expect(await cli.fails(['wait', ...words])).toMatchObject({ code: 128 });
  });
});

describe('lock and elect', () => {
  it('lock holds the lock until interrupted or until its command exits', async () => {
    const first = cli.start(['lock', 'l']);
    await first.waitForOutput(/^l\/[0-9a-f]+\n/);
    expect(Object.keys(await cli.pairs('l/'))).toHaveLength(1);
    first.interrupt();
    expect(await first.done).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('l/')).toEqual({});
    expect(
      await cli.ok(['lock', 'l', '--ttl=30', '--', 'sh', '-c', 'exit 0'], { env: { PATH: process.env['PATH'] } }),
    ).toBe('');
    expect(
      await cli.run(['lock', 'l', '--', 'sh', '-c', 'exit 7'], { env: { PATH: process.env['PATH'] } }),
    ).toMatchObject({ code: 7 });
    expect(await cli.pairs('l/')).toEqual({});
  });

  it('lock removes its key when interrupted while waiting', async () => {
    const { ID } = await cli.member.client.grantLease(600);
    await cli.member.client.put(`l/${ID.toString(16)}`, '', { lease: ID });
    const waiting = cli.start(['lock', 'l']);
    await expect.poll(async () => Object.keys(await cli.pairs('l/')).length, { timeout: 30_000 }).toBe(2);
    waiting.interrupt();
    expect(await waiting.done).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('context canceled') as string,
    });
    expect(Object.keys(await cli.pairs('l/'))).toHaveLength(1);
  });

  it('elect leads until interrupted, then resigns', async () => {
    const leader = cli.start(['elect', 'e', 'me']);
    await leader.waitForOutput(/^e\/[0-9a-f]+\nme\n/);
    expect(Object.values(await cli.pairs('e/'))).toEqual(['me']);
    leader.interrupt();
    expect(await leader.done).toMatchObject({ code: 0 });
    expect(await cli.pairs('e/')).toEqual({});
  });

  it('elect --listen prints the leader and each new value', async () => {
    await cli.put({ 'e/1': 'one' });
    const listener = cli.start(['elect', 'e', '--listen']);
    await listener.waitForOutput('e/1\none\n');
    await cli.put({ 'e/1': 'again' });
    await listener.waitForOutput('e/1\nagain\n');
    listener.interrupt();
    expect((await listener.done).code).toBe(0);
  });
});

describe('leases', () => {
  it('keep-alive runs until the lease is revoked', async () => {
    const { ID } = await cli.member.client.grantLease(3);
    const id = ID.toString(16).padStart(16, '0');
    const kept = cli.start(['lease', 'keep-alive', id]);
    await kept.waitForOutput(`lease ${id} keepalived with TTL(3)\n`);
    await cli.member.client.revokeLease(ID);
    const { code, stdout } = await kept.done;
    expect(code).toBe(0);
    expect(stdout.endsWith(`lease ${id} expired or revoked.\n`)).toBe(true);
  });

  it('revoke --dry-run lists the attached keys, and grant accepts durations', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    for (let i = 10; i < 31; i++) await client.put(`k${i}`, '', { lease: ID });
    const id = ID.toString(16).padStart(16, '0');
    const said = await cli.ok(['lease', 'revoke', id, '--dry-run']);
    expect(said).toMatch(
      new RegExp(`^would revoke lease ${id} and delete its 21 keys\\n( {2}k\\d\\d\\n){20} {2}… and 1 more\\n$`),
    );
    expect(await cli.ok(['lease', 'revoke', id])).toBe(`lease ${id} revoked\n`);
    expect(await cli.pairs('k')).toEqual({});
    expect(await cli.fails(['lease', 'revoke', id])).toMatchObject({
      code: 1,
      error: expect.stringContaining('failed to revoke lease (') as string,
    });
    expect(await cli.ok(['lease', 'grant', '1.5m'])).toContain('TTL(90s)');
    expect(await cli.ok(['lease', 'grant', '2500ms'])).toContain('TTL(3s)');
  });
});

describe('very long durations', () => {
  it('put refuses the largest TTL instead of granting a short lease', async () => {
    const { code, stderr } = await cli.start(['put', 'a', '1', '--ttl=9223372036854775807']).done;
    expect([code, await cli.pairs('')]).toEqual([1, {}]);
    expect(stderr).toContain('too large lease TTL');
  });

  it.each([
    'watch a --rev={revision} --count=1 --for=720h',
    'history a --command-timeout=720h',
    'get a --prefix --stream --command-timeout=720h',
    'wait a --for=1m --command-timeout=720h',
  ])('%s sets no timer that overflows', async (line) => {
    const revision = await cli.put({ a: '1' });
    using timers = vi.spyOn(globalThis, 'setTimeout');
    await cli.ok(line.replace('{revision}', String(revision)).split(' '));
    expect(timers.mock.calls.filter(([, ms = 0]) => ms >= 2 ** 31)).toEqual([]);
  });
});
