// Tests that `import` either reads a hand-edited file like a clean one or rejects it with a line number, and that an
// import survives disruptions while it runs.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect as connectTcp, createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Client } from '../../../src/client/index.ts';
import { startSingleMember, launcher, program, run, scratch, type RunResult } from '../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors, type Failure } from '../../support/error-reason.ts';

type Member = Awaited<ReturnType<typeof startSingleMember>>;

/** Starts a TCP proxy to a member that adds `ms` of latency in each direction. */
async function farAway(endpoint: string, ms: number): Promise<{ readonly endpoint: string; close(): void }> {
  const far = createServer((near) => {
    const there = connectTcp(Number(endpoint.split(':')[1]), '127.0.0.1');
    near.on('data', (d) => setTimeout(() => there.write(d), ms));
    there.on('data', (d) => setTimeout(() => near.write(d), ms));
    for (const [one, other] of [
      [near, there],
      [there, near],
    ] as const)
      one.on('error', () => undefined).on('close', () => other.destroy());
  });
  await new Promise<void>((resolve) => far.listen(0, '127.0.0.1', resolve));
  return { endpoint: `127.0.0.1:${(far.address() as AddressInfo).port}`, close: () => void far.close() };
}

describe('import', { timeout: 120_000 }, () => {
  let member: Member;
  let client: Client;
  const temp = scratch();

  beforeAll(async () => {
    member = await startSingleMember({ args: ['--max-txn-ops', '128'] });
    client = connect(member.endpoint);
  });
  afterAll(() => client.close());

  const env = (): Record<string, string> => ({ ETCDCTL_ENDPOINTS: member.endpoint, NO_COLOR: '1' });
  const take = (content: string | Uint8Array, flags: readonly string[] = []): Promise<RunResult> => {
    const name = join(temp.dir, 'given');
    writeFileSync(name, content);
    return run(launcher, [program, 'import', name, '--overwrite', ...flags], { env: env() });
  };
  const values = async (prefix: string): Promise<Record<string, string>> => {
    const { kvs } = await client.get(prefix, { prefix: true });
    return Object.fromEntries(
      kvs.map((kv) => [Buffer.from(kv.key).toString().slice(prefix.length), Buffer.from(kv.value).toString()]),
    );
  };

  it('keeps the literal text of YAML and JSON scalars such as 1.10', async () => {
    const written = ['1.10', '0012', '0x1F', '12e3', 'True', '1_000', '12345678901234567890', '.5', 'yes'];
    expect(
      await take(
        `keys:\n${written.map((v, i) => `- key: y/${i}\n  value: ${v}\n`).join('')}- {key: y/0042, value: ""}\n`,
      ),
    ).toMatchObject({ code: 0 });
    expect(await values('y/')).toEqual({ ...Object.fromEntries(written.map((v, i) => [String(i), v])), '0042': '' });
    expect(
      await take(
        '{"key":"j/a","value":12345678901234567890}\n{"key":"j/b","value":1.10}\n{"key":"j/c","value":true}\n',
      ),
    ).toMatchObject({ code: 0 });
    expect(await values('j/')).toEqual({ a: '12345678901234567890', b: '1.10', c: 'true' });
  });

  it('accepts plain maps, .env files, and other encodings and line endings', async () => {
    const map = '{"m/a":"ü","m/b":"2"}';
    const wanted = { a: 'ü', b: '2' };
    const clean = '{"key":"m/a","value":"ü"}\n{"key":"m/b","value":"2"}\n';
    const forms: Record<string, string | Uint8Array> = {
      'a map in JSON': map,
      'a map over lines': JSON.stringify(JSON.parse(map), null, 2),
      'a map in YAML': '# comment\nm/a: ü\nm/b: 2\n',
      'a list in JSON': '[{"key":"m/a","value":"ü"},\n {"key":"m/b","value":2}]',
      'a mark in front': `\ufeff${clean}`,
      'line ends of Windows': clean.replaceAll('\n', '\r\n'),
      'a comment between lines': clean.replace('\n', '\n# the other one\n'),
      'UTF-16': Buffer.from(`\ufeff${clean}`, 'utf16le'),
      'UTF-16, big end first': Buffer.from(`\ufeff${clean}`, 'utf16le').swap16(),
    };
    for (const [what, content] of Object.entries(forms)) {
      await client.delete('m/', { prefix: true });
      expect(await take(content), what).toMatchObject({ code: 0, stderr: '' });
      expect(await values('m/'), what).toEqual(wanted);
    }
    expect(await take('# of the service\nE_A=1.10\nexport E_B="two\\nlines"\nE_C=\'$x #\'\nE_D=\n')).toMatchObject({
      code: 0,
    });
    expect(await values('E_')).toEqual({ A: '1.10', B: 'two\nlines', C: '$x #', D: '' });
  });

  it('rejects input that would lose data, names the line and writes nothing', async () => {
    await client.put('r/a', 'kept');
    const good = '{"key":"r/b","value":"1"}\n';
    const wrong: readonly (readonly [string | Uint8Array, Failure])[] = [
      [`${good}{"key":"r/a","Value":"new"}\n`, exitsWith(3, 'unknownField', 'given:2:', '"Value"')],
      [`${good}{"key":"r/a","valeu":"new"}\n`, exitsWith(3, 'unknownField', 'given:2:', '"valeu"')],
      ['{"Key":"r/a","Value":"new"}\n', exitsWith(3, 'unknownField', 'given:1:', '"Key"')],
      [`${good}{"key":"r/a"}\n`, exitsWith(3, 'missingValue', 'given:2:')],
      [`${good}{"key":"r/a","value":null}\n`, exitsWith(3, 'nullValue', 'given:2:')],
      ['keys:\n- key: r/b\n  value: 1\n- key: r/a\n  value:\n', exitsWith(3, 'nullValue', 'given:4:')],
      [
        `${good}{"key":"r/a","value":"2"}\n{"key":"r/b","value":"3"}\n`,
        exitsWith(3, 'duplicateKeyInInput', 'given:3:', 'r/b', 'line 1'),
      ],
      [Buffer.from('{"key":"r/a","value":"Zo\xeb"}\n', 'latin1'), exitsWith(3, 'invalidUtf8', 'given:1:')],
      [Buffer.from('keys:\n- key: r/a\n  value: Zo\xeb\n', 'latin1'), exitsWith(3, 'invalidUtf8', 'given:3:')],
      ['{"key":"r/a","value_base64":"abcde"}\n', exitsWith(3, 'invalidBase64')],
      ['r/a:\n  b: 1\n', exitsWith(3, 'valueNotString')],
      ['', exitsWith(3, 'emptyFile', 'given:')],
      ['A=1\nB=a b # c\n', exitsWith(3, 'ambiguousValue', 'given:2:')],
    ];
    for (const [content, failure] of wrong) expect(parseFailure(await take(content, [jsonErrors]))).toEqual(failure);
    const listed = await run(launcher, [program, 'get', 'r/', '--prefix', '-w', 'jsonl'], { env: env() });
    expect((await take(listed.stdout)).stderr).toContain('use `export`');
    expect(await values('r/')).toEqual({ a: 'kept' });
  });

  it('txn and shell skip a UTF-8 BOM on standard input, while put keeps it in the value', () => {
    const given = (words: readonly string[], input: string | Uint8Array): ReturnType<typeof spawnSync> =>
      spawnSync(launcher, [program, ...words], { env: { ...process.env, ...env() }, input });
    expect(given(['txn'], '\ufeffversion("t/a") = "0"\n\nput t/a 1\n\n\n').status).toBe(0);
    expect(given(['shell'], '\ufeffput t/b 2').status).toBe(0);
    const wide = given([jsonErrors, 'txn'], Buffer.from('\ufeff\n\n\n', 'utf16le'));
    expect(parseFailure({ code: wide.status, stdout: '', stderr: String(wide.stderr) })).toEqual(
      exitsWith(3, 'utf16Input'),
    );
    const cut = given(['txn'], '\n\nput t/a 3');
    expect([cut.status, String(cut.stderr)]).toEqual([
      3,
      expect.stringContaining('each of the three sections ends with an empty line'),
    ]);
    // `put` treats its input as raw bytes, so the BOM is kept.
    expect(given(['put', 't/c'], '\ufeff').status).toBe(0);
    expect(String(given(['get', 't/', '--prefix', '--print-value-only'], '').stdout)).toBe('1\n2\n\ufeff\n');
  });

  it('reads a pipe given as /dev/stdin', () => {
    const line = `printf '{"key":"pipe/a","value":"1"}\\n' | "${launcher}" "${program}" import /dev/stdin`;
    const { status, stderr } = spawnSync('sh', ['-c', line], { env: { ...process.env, ...env() }, encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });

  it('updates more keys than fit into one transaction', async () => {
    const file = (value: string): string =>
      Array.from({ length: 300 }, (_, i) => `{"key":"many/${i}","value":"${value}"}\n`).join('');
    expect(await take(file('one'))).toMatchObject({ code: 0 });
    expect((await take(file('two'))).stdout).toContain('created 0, changed 300');
  });

  it('keeps its leases alive until it is done', async () => {
    const far = await farAway(member.endpoint, 60);
    const value = 'v'.repeat(400_000);
    const lines = Array.from(
      { length: 40 },
      (_, i) => `{"key":"leased/${String(i).padStart(3, '0')}","value":"${value}","lease":"1f","ttl":1}\n`,
    );
    writeFileSync(join(temp.dir, 'leased'), lines.join(''));
    const began = performance.now();
    const result = await run(launcher, [program, 'import', join(temp.dir, 'leased')], {
      env: { ...env(), ETCDCTL_ENDPOINTS: far.endpoint },
    });
    far.close();
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(performance.now() - began).toBeGreaterThan(4000);
  });

  it('completes when the revision that it planned against is compacted', async () => {
    const far = await farAway(member.endpoint, 20);
    const keys = 2000;
    writeFileSync(
      join(temp.dir, 'long'),
      Array.from({ length: keys }, (_, i) => `{"key":"long/${i}","value":"1"}\n`).join(''),
    );
    let compacted: Promise<unknown> | undefined;
    const result = await run(launcher, [program, 'import', join(temp.dir, 'long')], {
      env: { ...env(), ETCDCTL_ENDPOINTS: far.endpoint },
      onLine: (line) => {
        if (line.startsWith('plan as of'))
          compacted = client
            .put('long-ago', '')
            .then(({ header }) => client.compact(header?.revision ?? 0, { physical: true }));
      },
    });
    await compacted;
    far.close();
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(result.stdout).toContain(`created ${keys}, changed 0`);
  });
});
