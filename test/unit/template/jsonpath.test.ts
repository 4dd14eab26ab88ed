// Tests kubectl-style JSONPath expressions. The first cases are the examples from kubectl's documentation.
import { describe, expect, it } from 'vitest';
import { compileJsonPath } from '../../../src/template/jsonpath.ts';
import { parseJsonTree, type JsonTree } from '../../../src/decode/json-text.ts';
import { OperationError } from '../../../src/base/operation-error.ts';

const list = parseJsonTree(`{
  "kind": "List",
  "items": [
    {"kind":"None","metadata":{"name":"127.0.0.1","labels":{"kubernetes.io/hostname":"127.0.0.1"}},
     "status":{"capacity":{"cpu":"4"},"addresses":[{"type":"LegacyHostIP","address":"127.0.0.1"}]}},
    {"kind":"None","metadata":{"name":"127.0.0.2"},
     "status":{"capacity":{"cpu":"8"},"addresses":[{"type":"LegacyHostIP","address":"127.0.0.2"},{"type":"another","address":"127.0.0.3"}]}}
  ],
  "users": [{"name":"myself","user":{}},{"name":"e2e","user":{"username":"admin","password":"secret"}}],
  "big": 12345678901234567890
}`);

describe('compileJsonPath', () => {
  it.each([
    ['kind is {.kind}', 'kind is List'],
    ["{.kind}{['kind']}{$.kind}{@.kind}", 'ListListListList'],
    ['{..name}', '127.0.0.1 127.0.0.2 myself e2e'],
    ['{.items[*].metadata.name}', '127.0.0.1 127.0.0.2'],
    ['{.users[0].name}', 'myself'],
    [
      '{.users[-1].name}{.users[-1:].name}{.users[0:2:2].name}{.users[:1].name}{.users[1,0].name}',
      'e2ee2emyselfmyselfe2e myself',
    ],
    ['{.items[0].metadata.labels.kubernetes\\.io/hostname}', '127.0.0.1'],
    ["{.items[0].metadata.labels['kubernetes.io/hostname']}", '127.0.0.1'],
    ["{.items[*]['metadata.name', 'status.capacity']}", '127.0.0.1 127.0.0.2 {"cpu":"4"} {"cpu":"8"}'],
    ['{.users[?(@.name=="e2e")].user.password}', 'secret'],
    ["{.users[?( @.user.username )].name}{.users[?(@.name != 'e2e')].name}", 'e2emyself'],
    ['{range .items[*]}[{.metadata.name}, {.status.capacity.cpu}] {end}', '[127.0.0.1, 4] [127.0.0.2, 8] '],
    [
      '{range .items[*]}{range .status.addresses[*]}{.type}{"\\t"}{end}{$.kind}{"\\n"}{end}',
      'LegacyHostIP\tList\nLegacyHostIP\tanother\tList\n',
    ],
    ['{.big}{.missing}{.big.deeper}', '12345678901234567890'],
    ['{.items[?(@.status.capacity.cpu > "4")].metadata.name}', '127.0.0.2'],
    ['{.users[1].user.*}', 'admin secret'],
    ['.users[*].name', 'myself e2e'],
    ['{"\\u00fc {}"}', 'ü {}'],
    ['{.items[?(@.status.addresses[*].type=="another")].metadata.name}', '127.0.0.2'],
  ])('evaluates %s', (expression, text) => {
    expect(compileJsonPath(expression).whole(list)).toBe(text);
  });

  it.each([
    '{',
    '{.a',
    '{.a]}',
    '{range .a}',
    '{end}',
    '{.a[?(@.b=]}',
    '{.a[x]}',
    '{.a[1:2:0]}',
    '{"a}',
    '{}',
    '{range .a}'.repeat(100),
    '{.a[1:2,3]}',
  ])('rejects %s', (expression) => {
    expect(() => compileJsonPath(expression)).toThrow(OperationError);
  });

  it('compares numbers of any size', () => {
    const numbers = parseJsonTree('{"n":[{"v":12345678901234567890},{"v":5},{"v":"5"}]}');
    expect(compileJsonPath('{.n[?(@.v>=12345678901234567890)]}{.n[?(@.v==5)]}{.n[?(@.v<6)]}').whole(numbers)).toBe(
      '{"v":12345678901234567890}{"v":5}{"v":5}',
    );
  });
});

describe('JSONPath over streamed keys', () => {
  const answer = parseJsonTree(
    '{"header":{"revision":7},"kvs":[{"key":"a","version":1},{"key":"b","version":2},{"version":3}],"count":3}',
  );
  const { kvs, ...others } = Object.fromEntries(answer as ReadonlyMap<string, JsonTree>);
  const head: JsonTree = new Map(Object.entries(others));

  it.each([
    '{.kvs[*].key}',
    '{.count}: {.kvs[?(@.version>1)].version}.{.header.revision}',
    '{range .kvs[*]}{.key}{"\\n"}{end}{.count}',
  ])('gives the same output for %s as over the full response', (expression) => {
    const { whole, pairs } = compileJsonPath(expression);
    const texts = (kvs as readonly JsonTree[]).flatMap((kv) => pairs?.pair(kv, head) ?? []);
    expect(`${pairs?.before(head)}${texts.join(pairs?.between)}${pairs?.after(head)}`).toBe(whole(answer));
  });

  it.each([
    '{.kvs[0].key}',
    '{.kvs[*].key}{.kvs[*].key}',
    '{..key}',
    "{.kvs[*]['key','version']}",
    '{range .kvs[*]}{$.count}{end}',
    '{.}',
  ])('is disabled for %s, which needs all keys', (expression) => {
    expect(compileJsonPath(expression).pairs).toBeUndefined();
  });
});
