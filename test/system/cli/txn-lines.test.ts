// Tests that random `txn` input produces the same request or rejection as in etcdctl 3.7.1, using recorded results.
// `TSETCD_FULL=1 TSETCD_SEED=7` runs the real etcdctl on new input, and `TXN_RECORD=1` saves its results.
// @module-tag long
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from '@grpc/grpc-js';
import { expect, it } from 'vitest';
import { TxnRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { CommandError } from '../../../src/commands/process/exit.ts';
import { readTxn } from '../../../src/commands/kv/txn-syntax.ts';
import { bytesToArgument, argumentToBytes } from '../../../src/base/text/quote.ts';
import { referenceProgram, repoRoot } from '../../support/member.ts';
import { random } from '../../support/random.ts';

const file = join(repoRoot, 'test/data/commands/txn-lines.jsonl');

interface Recorded {
  /** The command's standard input. Invalid UTF-8 is encoded with `bytesToArgument`. */
  readonly input: string;
  readonly exit: number;
  /** The request that was sent, in base64; absent when there was none. */
  readonly request?: string;
}

const soup = [
  ...[
    'a',
    'b',
    ' ',
    '  ',
    '\t',
    '"',
    '"',
    "'",
    "'",
    '\\',
    '\\"',
    "\\'",
    '\\n',
    '\\x41',
    '\\xff',
    '\\101',
    '\\u00e9',
    '\\U0001F600',
    '\\ud800',
  ],
  ...[
    'é',
    '\u00a0',
    '\u3000',
    '\u2028',
    '\u0085',
    '\ufeff',
    '\udcff',
    '\v',
    '\f',
    '\r',
    '--',
    '-',
    '=',
    '(',
    ')',
    '`',
    '#',
    ',',
    '$x',
    '|',
  ],
  ...['"a b"', "'c d'", '"q\\"r"', '\\t', '\\0', '--prev-kv', '0012', '1.10', '""', "''"],
];
const flags = [
  ...[
    '--prev-kv',
    '--prefix',
    '--from-key',
    '--keys-only',
    '--count-only',
    '--limit=2',
    '--limit 3',
    '--rev=4',
    '--order=DESCEND',
  ],
  ...[
    '--order=descend',
    '--sort-by VERSION',
    '--sort-by=modify',
    '--consistency=s',
    '--prefix=false',
    '--min-mod-rev=2',
    '--rev=-1',
    '--',
  ],
];
const oddFlags = [
  '--sort-by=MOD',
  '--hex',
  '-w json',
  '--nope',
  '--limit=x',
  '--lease=1f',
  '--range',
  '--print-value-only',
  '--max-create-rev 9',
];
const targets = ['value', 'val', 'mod', 'm', 'create', 'c', 'version', 'ver'];
const oddTargets = ['lease', 'v', 'Value', '', ' mod'];
const operators = ['=', '!=', '>', '<'];
const oddOperators = ['==', '<=', '', '~'];
const operands = ['"1"', '"0"', '"-5"', '"007"', '`2`', '"\\x31"'];
const oddOperands = ["'1'", '1', '"x"', '"99999999999999999999"', '""', '"é\xff"', '"a b"', '"1_0"'];

/** Generates `txn` inputs that each have one, possibly malformed, line in one of the three sections. */
function makeInputs(seed: number, count: number): string[] {
  const next = random(seed);
  const pick = <T>(list: readonly T[]): T => list[Math.floor(next() * list.length)] as T;
  const some = (list: readonly string[], most: number, between = ''): string =>
    Array.from({ length: Math.floor(next() * (most + 1)) }, () => pick(list)).join(between);
  /** Picks from `usual` 90% of the time, and otherwise from `odd`. */
  const mostly = (usual: readonly string[], odd: readonly string[]): string => pick(next() < 0.9 ? usual : odd);
  const request = (): string => {
    if (next() < 0.45) return `put k ${some(soup, 6)}`;
    const name = mostly(['put', 'get', 'del'], ['pu', 'g', 'd', 'PUT', 'delete', '']);
    const own = name.startsWith('p')
      ? ['--prev-kv', '--ignore-lease', '--lease=1f', '--prev-kv=0', '--lease zz', '--ignore-value']
      : flags;
    const first = next() < 0.2 ? mostly(own, oddFlags) : '';
    const rest = [some(own, 2, ' '), mostly(['', 'z', '"v w"', "'v'"], oddFlags)];
    return [name, first, mostly(['k', '"k"', "'k'"], ['""', some(soup, 2)]), ...rest].join(
      pick([' ', ' ', '\t', '  ']),
    );
  };
  const comparison = (): string => {
    const key = mostly(['"k"', '`k`', `"${pick(soup)}"`], ["'k'", 'k', '""', `"${some(soup, 3)}"`]);
    const operand = mostly(operands, oddOperands) + mostly([''], [' x']);
    const blanks = [mostly([''], [' ']), mostly([' ', '\t'], ['', '\u00a0']), mostly([' ', ''], ['  ', '\v'])] as const;
    return `${mostly(targets, oddTargets)}(${blanks[0]}${key}${mostly([')'], [' )', ''])}${blanks[1]}${mostly(operators, oddOperators)}${blanks[2]}${operand}`;
  };
  return Array.from({ length: count }, () => {
    const kind = next();
    if (kind < 0.35) return `${comparison()}\n\nput yes 1\n\nput no 1\n\n`;
    return kind < 0.85 ? `\n${request()}\n\n\n` : `\n\n${request()}\n${request()}\n\n`;
  });
}

/** Parses an input with our `txn` parser, and returns the exit code and the request. */
function ours(input: string): Pick<Recorded, 'exit' | 'request'> {
  const lines = input.split('\n');
  try {
    const request = readTxn({
      next: () => (lines.length > 1 ? lines.shift() : undefined),
      unread: () => new Uint8Array(0),
    });
    return { exit: 0, request: Buffer.from(TxnRequest.encode(request)).toString('base64') };
  } catch (error) {
    if (error instanceof CommandError) return { exit: error.exit };
    throw error;
  }
}

/** Runs etcdctl on each input against a stub server, which records the requests. */
async function record(etcdctl: string, inputs: readonly string[]): Promise<Recorded[]> {
  let last: Buffer | undefined;
  const server = new Server();
  const same = (b: Buffer): Buffer => b;
  const path = { path: '/etcdserverpb.KV/Txn', requestStream: false, responseStream: false, originalName: 'txn' };
  const codec = {
    requestSerialize: same,
    requestDeserialize: same,
    responseSerialize: same,
    responseDeserialize: same,
  };
  server.addService(
    { Txn: { ...path, ...codec } },
    {
      Txn: (call: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>) => {
        last = call.request;
        done(null, Buffer.alloc(0));
      },
    },
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, p) =>
      error === null ? resolve(p) : reject(error),
    ),
  );
  const out: Recorded[] = [];
  for (const input of inputs) {
    last = undefined;
    const child = spawn(etcdctl, ['--endpoints', `127.0.0.1:${port}`, 'txn'], {
      stdio: ['pipe', 'ignore', 'ignore'],
      timeout: 20_000,
    });
    child.stdin.on('error', () => undefined).end(argumentToBytes(input));
    const exit = await new Promise<number>((resolve) => child.once('close', (code) => resolve(code ?? ended)));
    const request = last as Buffer | undefined;
    out.push({
      input: bytesToArgument(argumentToBytes(input)),
      exit,
      ...(request === undefined ? {} : { request: request.toString('base64') }),
    });
  }
  server.forceShutdown();
  return out;
}

/** `crashed` is the exit code of a Go panic. `ended` marks an etcdctl that hung and was killed. */
const crashed = 2;
const ended = -1;

/** Decodes a request for comparison, because equal messages can have different encodings. */
const message = (base64: string | undefined): unknown =>
  base64 === undefined ? undefined : TxnRequest.decode(Buffer.from(base64, 'base64'));

const count = process.env['TSETCD_FULL'] === '1' ? 1000 : 0;
const etcdctl = count > 0 ? referenceProgram('etcdctl') : undefined;

it(
  `txn parses ${count || 'recorded'} random lines into the same requests or errors as etcdctl`,
  { timeout: 900_000 },
  async () => {
    let all: Recorded[];
    if (etcdctl === undefined)
      all = readFileSync(file, 'utf8')
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as Recorded);
    else all = await record(etcdctl, makeInputs(Number(process.env['TSETCD_SEED'] ?? 1), count));
    if (process.env['TXN_RECORD'] === '1') writeFileSync(file, all.map((r) => `${JSON.stringify(r)}\n`).join(''));
    const wrong = all.flatMap(({ input, exit, request }) => {
      const got = ours(input);
      // Skip inputs on which etcdctl crashes (unknown operators, lease comparisons) or hangs (invalid requests).
      if (exit === crashed || exit === ended || (exit !== 0 && exit === got.exit)) return [];
      const [a, b] = [message(request), message(got.request)];
      return exit === got.exit && JSON.stringify(a, bigint) === JSON.stringify(b, bigint)
        ? []
        : [{ input, exit, sent: a, ours: got.exit, would: b }];
    });
    expect(wrong).toEqual([]);
    expect(all.length).toBeGreaterThanOrEqual(count || 1000);
  },
);

function bigint(_: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}
