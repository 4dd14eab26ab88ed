// Tests parsing the input lines of `txn`, and the errors for invalid lines.
import { describe, expect, it } from 'vitest';
import { parseCompare, parseTxnRequestOp } from '../../../../src/commands/kv/txn-syntax.ts';
import { parseWatchArgs } from '../../../../src/commands/kv/watch-request.ts';

const failure = (run: () => unknown): { exit: number; text: string } => {
  try {
    run();
  } catch (error) {
    const e = error as Error & { exit: number };
    return { exit: e.exit, text: e.message };
  }
  throw new Error('accepted');
};

describe('parseCompare', () => {
  it('parses the target, key, operator and value', () => {
    expect(parseCompare('mod("k") > "2"')).toMatchObject({ result: 1, target: 2, modRevision: 2 });
    expect(parseCompare('value("k")   !=  "a b"')).toMatchObject({ result: 3, target: 3, value: Buffer.from('a b') });
    expect(parseCompare('lease("k") = "1f"')).toMatchObject({ target: 4, lease: 31n });
    expect(parseCompare('ver("\\xff") < "3"').key).toEqual(Buffer.from([255]));
  });

  it('rejects a malformed comparison and quotes it in the error', () => {
    expect(failure(() => parseCompare('value("k") = v'))).toEqual({
      exit: 3,
      text: 'malformed comparison: value("k") = v; got value("k") = ""',
    });
    expect(failure(() => parseCompare('mod("k") = "x"'))).toEqual({
      exit: 3,
      text: 'invalid txn compare request: mod("k") = "x"',
    });
    expect(failure(() => parseCompare('value("k") ~ "x"')).exit).toBe(128);
  });
});

describe('parseTxnRequestOp', () => {
  it('parses put, get and del with their flags', () => {
    expect(parseTxnRequestOp('put a "b c" --prev-kv')).toMatchObject({
      requestPut: { prevKv: true, value: Buffer.from('b c') },
    });
    expect(parseTxnRequestOp('get a --prefix --limit 2')).toMatchObject({
      requestRange: { limit: 2, rangeEnd: Buffer.from('b') },
    });
    expect(parseTxnRequestOp('del a c')).toMatchObject({ requestDeleteRange: { rangeEnd: Buffer.from('c') } });
  });

  it("rejects invalid requests with etcdctl's messages", () => {
    expect(failure(() => parseTxnRequestOp('put'))).toEqual({ exit: 3, text: 'invalid txn compare request: put' });
    expect(failure(() => parseTxnRequestOp('bogus k'))).toEqual({ exit: 3, text: 'invalid txn request: bogus k' });
    // tsetcd's additional flags are accepted on the command line, but not inside a transaction.
    expect(failure(() => parseTxnRequestOp('del k --dry-run')).exit).toBe(3);
  });
});

describe('parseWatchArgs', () => {
  const none = { key: '', rangeEnd: '' };
  it('separates the key range from the command to execute', () => {
    expect(parseWatchArgs(['k', 'sh', '-c', 'x'], 1, none, true)).toEqual({ args: ['k'], exec: ['sh', '-c', 'x'] });
    expect(parseWatchArgs([], -1, { key: 'a', rangeEnd: 'c' }, false)).toEqual({ args: ['a', 'c'], exec: [] });
  });
  it('rejects a missing command, or a key that is also set in the environment', () => {
    expect(failure(() => parseWatchArgs(['k'], 1, none, true)).text).toBe(
      'bad number of arguments (found separator --, but no commands)',
    );
    expect(failure(() => parseWatchArgs(['k'], -1, { key: 'k', rangeEnd: '' }, false)).text).toBe(
      'bad number of arguments (found conflicting environment key)',
    );
  });
});
