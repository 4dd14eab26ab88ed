import { describe, expect, it } from 'vitest';
import {
  TxnLineError,
  parseInteractiveCompare,
  parseInteractiveRequestOp,
} from '../../../../src/commands/kv/txn-lines.ts';
import { parseCompare, parseTxnRequestOp } from '../../../../src/commands/kv/txn-syntax.ts';

/** Expects a parse error at the position that `‸` marks in the line. */
function expectMistake(parse: (line: string) => unknown, marked: string): void {
  const attempt = (): unknown => parse(marked.replace('‸', ''));
  expect(attempt).toThrow(TxnLineError);
  expect(attempt).toThrow(expect.objectContaining({ at: marked.indexOf('‸') }) as Error);
}

describe('parseInteractiveCompare', () => {
  it.each([
    ['value(foo) = bar', 'value("foo") = "bar"'],
    ['version(foo) > 0', 'version("foo") > "0"'],
    ['value("foo")="bar"', 'value("foo") = "bar"'],
    [`val( 'a b' ) == 'it "is"'`, 'value("a b") = "it \\"is\\""'],
    ['value(/ü)!=""', 'value("/ü") != ""'],
    ['value("\\xff") < "\\n"', 'value("\\xff") < "\\n"'],
    ['lease(a) = 694d', 'lease("a") = "694d"'],
  ])('parses %s like its strict form', (typed, strict) =>
    expect(parseInteractiveCompare(typed)).toEqual(parseCompare(strict)),
  );

  it.each([
    '‸valeu(a) = 1',
    '‸constructor(a) = 1',
    '‸put a 1',
    'value ‸a = 1',
    'value(‸) = 1',
    'value(a ‸b) = 1',
    'value(‸"a) = 1',
    'mod(a) ‸>= 1',
    'mod(a) > ‸x',
    'value(a) =‸',
    'value(a) = 1 ‸&& value(b) = 2',
  ])('reports an error at the marked position in %s', (marked) => expectMistake(parseInteractiveCompare, marked));
});

describe('parseInteractiveRequestOp', () => {
  it.each(['put a "b c"', `put a '{"b": 1}'`, 'put a ""', 'put a -- -1', 'get a b', 'del a --prefix'])(
    'parses %s as the non-interactive parser does',
    (line) => expect(parseInteractiveRequestOp(line)).toEqual(parseTxnRequestOp(line)),
  );

  it('treats get --prefix without a key as all keys', () =>
    expect(parseInteractiveRequestOp('get --prefix')).toEqual(parseTxnRequestOp('get "" --prefix')));

  it.each([
    '‸pt a 1',
    'put a‸',
    'put a b ‸c',
    'put a ‸"b',
    'put a ‸"\\q"',
    'get a ‸--prefx',
    'del --prefix‸',
    'put a 1 ‸--lease',
  ])('reports an error at the marked position in %s', (marked) => expectMistake(parseInteractiveRequestOp, marked));
});
