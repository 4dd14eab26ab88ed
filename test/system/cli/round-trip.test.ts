// Tests that random binary keys and values pass unchanged through files, standard input and output, `txn` and `shell`
// lines, every `get` format, the library, and arguments and shell variables (only a sample, as each needs three
// processes). The data is seeded. TSETCD_FULL=1 runs more of it.
// @module-tag slow
// @module-tag long
import { spawnSync } from 'node:child_process';
import { isUtf8 } from 'node:buffer';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { RangeResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { connect, op, stm, type Client } from '../../../src/client/index.ts';
import { quote, argumentToBytes } from '../../../src/base/text/quote.ts';
import { unquoteWord } from '../../../src/commands/cli/terminal/words.ts';
import { startSingleMember, launcher, program, scratch } from '../../support/member.ts';
import { random } from '../../support/random.ts';

const pairs = process.env['TSETCD_FULL'] === '1' ? 3000 : 300;
const seed = Number(process.env['TSETCD_SEED'] ?? 20261);

const pieces = [
  ...[
    'a',
    'ü',
    '😀',
    ' ',
    '\t',
    '\n',
    '\r',
    '\r\n',
    '\v',
    '\f',
    '\0',
    '\u0085',
    '\u00a0',
    '\u2028',
    '\u2029',
    '\u3000',
    '\ufeff',
    '\ufffd',
  ],
  ...[
    '"',
    "'",
    '`',
    '\\',
    '\\n',
    '$x',
    '#',
    ' #',
    ': ',
    '- ',
    '{',
    '}',
    '[',
    ',',
    '&a',
    '*a',
    '!!int 1',
    '|',
    '>',
    '%',
    '@',
    '--',
    '=',
    '\x1b[31m',
  ],
  ...[
    '0012',
    '1.10',
    '0x1F',
    '12e3',
    '1_000',
    'true',
    'True',
    'null',
    '~',
    'yes',
    '.inf',
    '2026-12-18',
    '12345678901234567890',
    'end: true',
  ],
].map((text) => Buffer.from(text, 'utf8'));

function makePairs(n: number, prefix: string): Map<string, Buffer> {
  const next = random(seed);
  const below = (end: number): number => Math.floor(next() * end);
  const bytes = (): Buffer => {
    const kind = next();
    if (kind < 0.05) return Buffer.alloc(0);
    if (kind < 0.25) return Buffer.from(Array.from({ length: 1 + below(12) }, () => below(256)));
    if (kind < 0.255) return Buffer.alloc(1 + below(20_000), pieces[below(pieces.length)]);
    return Buffer.concat(Array.from({ length: 1 + below(4) }, () => pieces[below(pieces.length)] ?? Buffer.alloc(0)));
  };
  const out = new Map<string, Buffer>();
  while (out.size < n) out.set(Buffer.concat([Buffer.from(prefix), bytes()]).toString('latin1'), bytes());
  return out;
}

/** The number of key-value pairs per transaction. */
const batchPairs = 2000;

type Member = Awaited<ReturnType<typeof startSingleMember>>;

describe(`${pairs} random binary key-value pairs`, { timeout: 3_600_000 }, () => {
  let member: Member;
  let client: Client;
  const temp = scratch();
  const made = makePairs(pairs, 'from/');

  beforeAll(async () => {
    member = await startSingleMember({
      args: ['--max-txn-ops', String(batchPairs), '--max-request-bytes', '67108864'],
    });
    client = connect({ endpoints: [member.endpoint], requestTimeoutMs: 300_000 });
    const all = [...made];
    for (let i = 0; i < all.length; i += batchPairs) {
      const puts = all.slice(i, i + batchPairs).map(([key, value]) => op.put(Buffer.from(key, 'latin1'), value));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
  }, 3_600_000);
  afterAll(() => client.close());

  /** Runs a command that must succeed. Input and output pass through files, as raw bytes. */
  const ok = (words: readonly string[], input: string | Uint8Array = ''): Buffer => {
    const [from, to] = [join(temp.dir, 'input'), join(temp.dir, 'output')];
    writeFileSync(from, input);
    const { status, stderr } = spawnSync(
      'sh',
      ['-c', `exec "$@" < "${from}" > "${to}"`, 'sh', launcher, program, '--max-request-bytes=67108864', ...words],
      {
        env: { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint, ETCDCTL_COMMAND_TIMEOUT: '300s', NO_COLOR: '1' },
        encoding: 'utf8',
        cwd: temp.dir,
      },
    );
    expect({ status, stderr }, words.join(' ')).toEqual({ status: 0, stderr: '' });
    return readFileSync(to);
  };
  /** Reads the keys under `prefix`, renamed to the `from/` prefix for comparison with the originals. */
  const below = async (prefix: string): Promise<Map<string, string>> => {
    const { kvs } = await client.get(prefix, { prefix: true });
    return new Map(
      kvs.map((kv) => [
        `from/${Buffer.from(kv.key).toString('latin1').slice(prefix.length)}`,
        Buffer.from(kv.value).toString('hex'),
      ]),
    );
  };
  const env = (): NodeJS.ProcessEnv => ({
    ...process.env,
    ETCDCTL_ENDPOINTS: member.endpoint,
    ETCDCTL_COMMAND_TIMEOUT: '300s',
  });
  const expected = new Map([...made].map(([key, value]) => [key, value.toString('hex')]));
  const same = async (prefix: string): Promise<void> => {
    const got = await below(prefix);
    const different = [...expected].filter(([key, value]) => got.get(key) !== value);
    expect({ size: got.size, different: different.slice(0, 3) }, `seed ${seed}`).toEqual({
      size: expected.size,
      different: [],
    });
  };

  it('round-trip through export and import, as piped JSON lines and as a YAML file', async () => {
    ok(['import', '--to=jsonl/'], ok(['export', 'from/']));
    await same('jsonl/');
    expect(
      spawnSync(launcher, [program, 'export', 'from/', '--format=yaml', '-o', 'pairs.yaml'], {
        cwd: temp.dir,
        env: env(),
      }).status,
    ).toBe(0);
    ok(['import', '--to=yaml/', 'pairs.yaml']);
    await same('yaml/');
  });

  const putLines = (prefix: string): string[] =>
    [...made].map(
      ([key, value]) => `put -- ${quote(Buffer.from(`${prefix}${key.slice(5)}`, 'latin1'))} ${quote(value)}\n`,
    );
  /**
   * Non-UTF-8 bytes to use unescaped in an input line. They contain no ASCII space or quote, so quoting is optional.
   */
  const raw = Buffer.from([0x61, 0xff, 0xfe, 0xc2, 0xa0, 0x62]);

  it('round-trip through `txn` input lines', async () => {
    const lines = putLines('txn/');
    for (let i = 0; i < lines.length; i += batchPairs) ok(['txn'], `\n${lines.slice(i, i + batchPairs).join('')}\n\n`);
    await same('txn/');
    ok(['txn'], Buffer.concat([Buffer.from('\nput raw/txn '), raw, Buffer.from('\n\n\n')]));
    expect(Buffer.from((await client.getOne('raw/txn'))?.value ?? [])).toEqual(raw);
  });

  it('round-trip through `shell` input lines', async () => {
    ok(['shell'], putLines('shell/').join(''));
    await same('shell/');
    ok(['shell'], Buffer.concat([Buffer.from('put raw/shell '), raw, Buffer.from('\n')]));
    expect(Buffer.from((await client.getOne('raw/shell'))?.value ?? [])).toEqual(raw);
  });

  it('round-trip through every output format of `get`', () => {
    const get = (...flags: string[]): Buffer => ok(['get', 'from/', '--prefix', ...flags]);
    const sorted = [...made]
      .map(([key, value]) => [Buffer.from(key, 'latin1'), value] as const)
      .sort(([a], [b]) => Buffer.compare(a, b));
    const newline = Buffer.from('\n');
    expect(get().equals(Buffer.concat(sorted.flatMap(([key, value]) => [key, newline, value, newline])))).toBe(true);
    expect(get('--print-value-only').equals(Buffer.concat(sorted.flatMap(([, value]) => [value, newline])))).toBe(true);
    const wanted = sorted.map((pair) => pair.map((b) => b.toString('base64')));
    type Pair = Record<'key' | 'value' | 'key_base64' | 'value_base64', string | undefined>;
    const plain = (kv: Pair): string[] => [kv.key ?? '', kv.value ?? ''];
    /** With --utf8, valid text is printed as is, and other bytes go into `key_base64` or `value_base64`. */
    const text = (kv: Pair): string[] =>
      (['key', 'value'] as const).map(
        (name) => kv[`${name}_base64`] ?? Buffer.from(kv[name] ?? '', 'utf8').toString('base64'),
      );
    const json = (b: Buffer): Pair[] => (JSON.parse(b.toString()) as { kvs: Pair[] }).kvs;
    const lines = (b: Buffer): Pair[] =>
      b
        .toString()
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as Pair);
    expect(json(get('-w', 'json')).map(plain)).toEqual(wanted);
    expect(lines(get('-w', 'jsonl')).map(plain)).toEqual(wanted);
    expect(json(get('-w', 'json', '--utf8')).map(text)).toEqual(wanted);
    expect(lines(get('-w', 'jsonl', '--utf8')).map(text)).toEqual(wanted);
    const yaml = (b: Buffer): Pair[] => (parse(b.toString(), { maxAliasCount: 0 }) as { kvs: Pair[] }).kvs;
    expect(yaml(get('-w', 'yaml')).map(plain)).toEqual(wanted);
    expect(yaml(get('-w', 'yaml', '--utf8')).map(text)).toEqual(wanted);
    const { kvs } = RangeResponse.decode(get('-w', 'protobuf'));
    expect(kvs.map((kv) => [kv.key, kv.value].map((b) => Buffer.from(b).toString('base64')))).toEqual(wanted);
    const fields = get('-w', 'fields')
      .toString()
      .matchAll(/^"(?:Key|Value)" : (".*")$/gm);
    expect(Array.from(fields, (m) => Buffer.from(argumentToBytes(unquoteWord(m[1] ?? ''))).toString('base64'))).toEqual(
      wanted.flat(),
    );
  });

  it('round-trip through command arguments and shell variables', async () => {
    // Shell arguments and variables cannot contain NUL bytes.
    const able = [...made].filter(([key, value]) => !key.includes('\0') && !value.includes(0));
    const chosen = able.slice(0, Math.max(6, Math.min(300, able.length >> 6)));
    const bash = (b: Buffer): string =>
      `$'${[...b].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('')}'`;
    const script = `set -e
t() { "${launcher}" "${program}" "$@"; }
pair() {
  t put -- "argument/$1" "$2" >&2
  # What is behind the value keeps the shell from dropping its last line ends.
  local value; value=$(t get --print-value-only -- "argument/$1"; printf .); value=\${value%??}
  t put -- "variable/$1" "$value" >&2
}
${chosen.map(([key, value]) => `pair ${bash(Buffer.from(key.slice(5), 'latin1'))} ${bash(value)}\n`).join('')}`;
    const { status } = spawnSync('bash', ['-c', script], { env: { ...env(), LC_ALL: 'C' }, stdio: 'ignore' });
    expect(status).toBe(0);
    for (const prefix of ['argument/', 'variable/']) {
      const got = await below(prefix);
      expect(got, prefix).toEqual(new Map(chosen.map(([key, value]) => [key, value.toString('hex')])));
    }
  });

  it('round-trip through standard input and output', async () => {
    const long = Buffer.concat([...made.values()].slice(0, 200));
    ok(['put', 'from-stdin'], long);
    expect(ok(['get', 'from-stdin', '--print-value-only']).subarray(0, -1).equals(long)).toBe(true);
    expect(Buffer.from((await client.getOne('from-stdin'))?.value ?? []).equals(long)).toBe(true);
  });

  it('round-trip through the client library, as text and as bytes', async () => {
    for (const [key, value] of [...made].slice(0, 100)) {
      await client.put('stm', value);
      await stm(client, async (view) => {
        const now = await view.getBytes('stm');
        view.put(Buffer.from(`stm/${key}`, 'latin1'), now ?? '');
      });
      expect(Buffer.from((await client.getOne(Buffer.from(`stm/${key}`, 'latin1')))?.value ?? []).equals(value)).toBe(
        true,
      );
      if (!isUtf8(value)) continue;
      await client.put('text', value.toString('utf8'));
      expect(await client.getText('text')).toBe(value.toString('utf8'));
      expect(Buffer.from((await client.getOne('text'))?.value ?? []).equals(value)).toBe(true);
    }
  });
});
