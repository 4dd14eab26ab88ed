// Input past a stated limit is refused before it is parsed or copied whole, so a small heap suffices.
import { truncateSync, writeFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { command, freePorts, isExecutable, run, scratch, startSingleMember } from '../../support/member.ts';

const { dir } = scratch();
const env = { NODE_OPTIONS: isExecutable ? '' : '--max-old-space-size=256', XDG_CONFIG_HOME: `${dir}/settings` };
let endpoint: string;
let site: string;
beforeAll(async () => {
  site = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  ({ endpoint } = await startSingleMember({ env, args: ['--console-listen-urls', site] }));
});

const brackets = '['.repeat(1_400_000);
const braces = '{"a":'.repeat(280_000);
const dashes = '- '.repeat(700_000);
/** A file of 5 GB without data on disk. Node could not read it whole. */
const huge = Symbol('huge');
/** A pipe with one line of 400 MB. Its writer must not get to the end. */
const endless = Symbol('endless');
const lines = `${'x'.repeat(9998)}\\\n`.repeat(3500);
const aliases = Array.from({ length: 12 }, (_, i) => `a${i}: &a${i} [${`${i > 0 ? `*a${i - 1}` : 'x'},`.repeat(9)}]\n`);
const tooDeep = /nested too deeply/;
const tooLarge = /file too large/;
const tooLong = /has more than \d+ bytes/;

/** Each input is in the file and the key `in`, or on standard input. A value that cannot be decoded is only reported. */
const cases: [line: string, input: string | Buffer | symbol, status: number, message: RegExp][] = [
  ['import in --format yaml', brackets, 3, /in:1: .*nested too deeply/],
  ['import in --format yaml', braces, 3, tooDeep],
  ['import in --format yaml', dashes, 3, tooDeep],
  ['import in --format yaml', '- a\n'.repeat(500_000), 3, /more than \d+ tokens/],
  ['import in --format yaml', `[${'{},'.repeat(600_000)}{}]`, 3, /more than \d+ values.*--format json/],
  ['get in --decode yaml', `[${'a,'.repeat(700_000)}]`, 0, /shown unchanged.*more than \d+ tokens/],
  ['import in --format json', brackets, 3, /in:1: .*nested too deeply/],
  ['import in --format json', braces, 3, tooDeep],
  ['import in --format csv', `key,value\n${','.repeat(2_000_000)}`, 3, /cells in one row/],
  ['import in --format yaml', `a: |\n ${lines}`, 3, /more than \d+ bytes/],
  ['import in --format yaml --flatten --to a/', aliases.join(''), 3, /too many aliases/],
  ['import in --format csv', `key,value\na,"${lines}"`, 3, /not closed within.*put --file/],
  ['import in --format env', `A='${lines}'`, 3, /not closed within.*put --file/],
  ['import in --format properties', `a=${lines}`, 3, /has more than.*put --file/],
  ['import in --format env', huge, 3, tooLong],
  ['import -', endless, 3, tooLong],
  ['apply -f in --format raw --to raw/', huge, 3, /more than \d+ bytes/],
  ['get in --decode yaml', brackets, 0, tooDeep],
  ['get in --decode yaml', braces, 0, tooDeep],
  ['get in --decode yaml', dashes, 0, tooDeep],
  ['get in --decode json', brackets, 0, /nested too deeply|not valid JSON/],
  ['get in --decode json', '['.repeat(700_000) + ']'.repeat(700_000), 0, tooDeep],
  ['get in --decode msgpack', Buffer.alloc(1_400_000, 0x91), 0, tooDeep],
  ['get in --decode cbor', Buffer.alloc(1_400_000, 0x81), 0, tooDeep],
  ['get in --proto-file in', 'message A {'.repeat(90_000), 128, /depth exceeded/],
  ['get in --proto-file in', huge, 6, tooLarge],
  [`get in -w jsonpath={${'.a[?(@'.repeat(10_000)}}`, '', 128, tooDeep],
  [`get in -w jsonpath=${'{range\t.a}'.repeat(6000)}`, '', 128, tooDeep],
  ['render in/ --template-file in', '{{if 1}}'.repeat(8000), 128, tooDeep],
  ['render in/ --template-file in', `{{${'('.repeat(60_000)}}}`, 128, tooDeep],
  ['render in/ --template-file in', brackets, 128, /too long/],
  ['render in/ --template-file in', huge, 6, tooLarge],
  ['put key', endless, 3, tooLong],
  ['put key --file in', huge, 6, tooLarge],
  ['txn', endless, 3, tooLong],
  ['shell', endless, 3, tooLong],
  ['watch --interactive', endless, 3, tooLong],
  ['get key --user u --password-file /dev/stdin', endless, 128, tooLarge],
  ['get key --cacert in', huge, 128, tooLarge],
  ['cert check in', huge, 1, tooLarge],
  ['backup verify --from . --encryption-key-file in', huge, 6, tooLarge],
  ['server --config-file in', brackets.slice(0, 900_000), 1, tooDeep],
  ['server --config-file in', huge, 1, tooLarge],
];

it.runIf(process.platform === 'linux').each(cases.map((row, i) => [row[0].slice(0, 50), i, ...row] as const))(
  '%s refuses input %i, which is past a limit',
  async (_title, _index, line, input, status, message) => {
    // A sparse file consists of NUL characters. In its first line, they would suggest another encoding.
    writeFileSync(`${dir}/in`, typeof input === 'symbol' ? 'A=1\n' : input);
    if (input === huge) truncateSync(`${dir}/in`, 5e9);
    if (line.includes('--decode')) {
      const client = connect({ endpoints: endpoint, transport: 'builtin' });
      await client.put('in', input as string).finally(() => client.close());
    }
    const script = `head -c ${input === endless ? '400M' : 0} /dev/zero | "$@" ${line.startsWith('cert') ? '>&2' : '> /dev/null'}; echo "\${PIPESTATUS[@]}"`;
    const options = { env: { ...env, ETCDCTL_ENDPOINTS: endpoint }, cwd: dir };
    const { stdout, stderr } = await run('bash', ['-c', script, '', ...command, ...line.split(' ')], options);
    const [writer, reader] = stdout.split(' ').map(Number);
    expect({ stderr: stderr.slice(0, 500), status: reader, isCutOff: writer !== 0 }).toEqual({
      stderr: expect.stringMatching(message),
      status,
      isCutOff: input === endless,
    });
  },
);

it.each([
  ['v3/kv/range', 'deep', /depth|deep/],
  ['v3/kv/txn', 'deep', /depth|deep/],
  ['v3/kv/put', 'large', /too large/],
  ['kv/key', 'large', /too large/],
  ['api/save', 'deep', /not valid JSON/],
  ['api/save', 'large', /too large/],
])('a member refuses a body for /%s that is too %s', async (path, kind, message) => {
  const deep = path.endsWith('txn') ? '{"success":[{"request_txn":'.repeat(50_000) : braces;
  const body = kind === 'deep' ? deep : `{"value":"${'A'.repeat(10_000_000)}"}`;
  const request = {
    method: path.startsWith('kv') ? 'PUT' : 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  };
  const response = await fetch(`${path.startsWith('api') ? site : `http://${endpoint}`}/${path}`, request);
  expect({ ok: response.ok, text: await response.text() }).toEqual({ ok: false, text: expect.stringMatching(message) });
});
