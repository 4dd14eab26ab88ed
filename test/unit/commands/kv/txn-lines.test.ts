import { describe, expect, it } from 'vitest';
import { LineError, parseTypedCompare, parseTypedRequest } from '../../../../src/commands/kv/txn-lines.ts';
import { parseCompare, parseRequest } from '../../../../src/commands/kv/txn-syntax.ts';

/** Expects the mistake of a line at the position of its `‸`. */
function expectMistake(parse: (line: string) => unknown, marked: string): void {
  const attempt = (): unknown => parse(marked.replace('‸', ''));
  expect(attempt).toThrow(LineError);
  expect(attempt).toThrow(expect.objectContaining({ at: marked.indexOf('‸') }) as Error);
}

describe('a typed compare', () => {
  it.each([
    ['value(foo) = bar', 'value("foo") = "bar"'],
    ['version(foo) > 0', 'version("foo") > "0"'],
    ['value("foo")="bar"', 'value("foo") = "bar"'],
    [`val( 'a b' ) == 'it "is"'`, 'value("a b") = "it \\"is\\""'],
    ['value(/ü)!=""', 'value("/ü") != ""'],
    ['value("\\xff") < "\\n"', 'value("\\xff") < "\\n"'],
    ['lease(a) = 694d', 'lease("a") = "694d"'],
  ])('%s', (typed, strict) => expect(parseTypedCompare(typed)).toEqual(parseCompare(strict)));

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
  ])('is refused: %s', (marked) => expectMistake(parseTypedCompare, marked));
});

describe('a typed request', () => {
  it.each(['put a "b c"', `put a '{"b": 1}'`, 'put a ""', 'put a -- -1', 'get a b', 'del a --prefix'])('%s', (line) =>
    expect(parseTypedRequest(line)).toEqual(parseRequest(line)),
  );

  it('get --prefix reads all keys', () => expect(parseTypedRequest('get --prefix')).toEqual(parseRequest('get "" --prefix')));

  it.each(['‸pt a 1', 'put a‸', 'put a b ‸c', 'put a ‸"b', 'put a ‸"\\q"', 'get a ‸--prefx', 'del --prefix‸', 'put a 1 ‸--lease'])(
    'is refused: %s',
    (marked) => expectMistake(parseTypedRequest, marked),
  );
});
