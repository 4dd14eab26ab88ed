// Tests the input files of `import` and `apply`: the parsed key-value pairs, their line numbers, and invalid input.
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { openKeyValueFile, type KeyValueFile } from '../../../../src/bulk/formats/key-value-file.ts';
import { scratch } from '../../../support/scratch.ts';
import { withReason } from '../../../support/error-reason.ts';

const dir = scratch().dir;
const name = join(dir, 'file');
const table = join(dir, 'file.csv');

interface Row {
  readonly key: string;
  readonly value: string;
  readonly line: number;
}

async function rowsOf(file: KeyValueFile): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const { entry, line } of file.read())
    rows.push({
      key: Buffer.from(entry.key).toString('latin1'),
      value: Buffer.from(entry.value).toString('utf8'),
      line,
    });
  return rows;
}

/** Writes `content` to a file and parses it. Returns each key-value pair as `key=value@line`. */
async function read(content: string | Uint8Array, as = name): Promise<string[]> {
  writeFileSync(as, content);
  const file = await openKeyValueFile(as);
  try {
    return (await rowsOf(file)).map(({ key, value, line }) => `${key}=${value}@${line}`);
  } finally {
    file.close();
  }
}

const utf16 = (text: string, big = false): Buffer => {
  const bytes = Buffer.from(`\ufeff${text}`, 'utf16le');
  return big ? bytes.swap16() : bytes;
};

describe('openKeyValueFile', () => {
  it.each<readonly [string, string | Uint8Array, readonly string[]]>([
    ['JSON lines', '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n', ['a=1@1', 'b=2@2']],
    ['a last line without a newline', '{"key":"a","value":"1"}\n{"key":"b","value":"2"}', ['a=1@1', 'b=2@2']],
    [
      'blank lines and comments',
      '# mine\n\n{"key":"a","value":"1"}\n  \n # and\n{"key":"b","value":""}\n',
      ['a=1@3', 'b=@6'],
    ],
    ['base64', '{"key_base64":"/w==","value_base64":"eA"}\n', ['\xff=x@1']],
    [
      'numbers and booleans verbatim',
      '{"key":"a","value":1.10}\n{"key":"b","value":true}\n{"key":7,"value":-0.50}\n',
      ['a=1.10@1', 'b=true@2', '7=-0.50@3'],
    ],
    [
      'a 20-digit number next to a quoted digit',
      '{"key":"a \\"1\\"","value":12345678901234567890}\n',
      ['a "1"=12345678901234567890@1'],
    ],
    ['a map on one line', '{"a":"1","b":2.0,"c":false}\n', ['a=1@1', 'b=2.0@1', 'c=false@1']],
    ['an object over several lines', '{\n  "a": "1",\n  "b": "2"\n}\n', ['a=1@2', 'b=2@3']],
    ['an export', '{"export":1,"prefix":"p/","revision":9}\n{"key":"p/a","value":"1"}\n{"end":true}\n', ['p/a=1@2']],
    ['a YAML list', '- key: a\n  value: 0012\n- key: b\n  value: "~"\n', ['a=0012@1', 'b=~@3']],
    ['a YAML list under `keys`', 'keys:\n  - key: a\n    value: 1.10\n', ['a=1.10@2']],
    ['a YAML map', 'a/b: yes\nc: "null"\n', ['a/b=yes@1', 'c=null@2']],
    ['one YAML pair', 'key: a\nvalue: x\n', ['a=x@1']],
    [
      'a YAML export',
      'export: 1\nprefix: p/\nrevision: 3\nkeys:\n  - key: p/a\n    value: x\nend: true\n',
      ['p/a=x@5'],
    ],
    [
      'a .env file',
      '# of a shell\nexport A=1\nB="two\\n$"\nC=\'$x "y"\'\nD=\n',
      ['A=1@2', 'B=two\n$@3', 'C=$x "y"@4', 'D=@5'],
    ],
    ['a byte order mark', '\ufeff{"key":"a","value":"1"}\n', ['a=1@1']],
    [
      'a YAML map with entries named key and version',
      'name: shop\nversion: 1.10\nkey: k\nhost: db\n',
      ['name=shop@1', 'version=1.10@2', 'key=k@3', 'host=db@4'],
    ],
    [
      'a JSON map with entries named key, value and version',
      '{"version":2,"key":"k","value":"v","a":"1","b":"2"}\n',
      ['version=2@1', 'key=k@1', 'value=v@1', 'a=1@1', 'b=2@1'],
    ],
    ['a map with a revision', 'a: 1\nrevision: 2\nexport: /data\n', ['a=1@1', 'revision=2@2', 'export=/data@3']],
    ['numeric keys in file order', '{\n"b": "1",\n"10": "2",\n"9": "3"\n}\n', ['b=1@2', '10=2@3', '9=3@4']],
    ['a key named __proto__', '{"__proto__":"1","a":"2"}\n', ['__proto__=1@1', 'a=2@1']],
    [
      'the YAML tags !!binary, !!str and !!int',
      'a: !!binary aGVsbG8=\nb: !!str 5\nc: !!int 5\n',
      ['a=hello@1', 'b=5@2', 'c=5@3'],
    ],
    ['YAML aliases', 'a: &x 1\nb: *x\n', ['a=1@1', 'b=1@2']],
    ['several YAML documents', 'a: 1\n---\nb: 2\n---\n', ['a=1@1', 'b=2@3']],
    ['a list of pairs as JSON', '[{"key":"a","value":1.0},\n{"key":"b","value":"2"}]', ['a=1.0@1', 'b=2@2']],
    [
      'what etcdctl prints as JSON',
      '{"header":{"cluster_id":1,"revision":9},"kvs":[{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"MQ=="},{"key":"Yg==","create_revision":2,"mod_revision":2,"version":1}],"count":2}\n',
      ['a=1@1', 'b=@1'],
    ],
    [
      'pretty-printed etcdctl JSON',
      '{\n  "header": {},\n  "kvs": [\n    {\n      "key": "YQ==",\n      "value": "/w=="\n    }\n  ]\n}\n',
      ['a=\ufffd@4'],
    ],
    ['etcdctl JSON without keys', '{"header":{"revision":9}}\n', []],
    [
      'what Consul exports',
      '[\n\t{\n\t\t"key": "a/b",\n\t\t"flags": 0,\n\t\t"value": "MQ=="\n\t},\n\t{\n\t\t"key": "a/",\n\t\t"flags": 0,\n\t\t"value": ""\n\t}\n]\n',
      ['a/b=1@2', 'a/=@7'],
    ],
    [
      "what Consul's API answers",
      '[{"LockIndex":0,"Key":"a/","Flags":0,"Value":null},{"LockIndex":0,"Key":"a/b","Flags":0,"Value":"MQ=="}]',
      ['a/=@1', 'a/b=1@1'],
    ],
    [
      'a ConfigMap',
      'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: shop\ndata:\n  PORT: "80"\n  app.conf: |\n    a=1\nbinaryData:\n  logo: aGk=\n',
      ['logo=hi@10', 'PORT=80@6', 'app.conf=a=1\n@7'],
    ],
    [
      'a Secret',
      'apiVersion: v1\nkind: Secret\ndata:\n  user: YWRtaW4=\nstringData:\n  host: db\n',
      ['user=admin@4', 'host=db@6'],
    ],
    [
      'a Kubernetes List',
      '{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"ConfigMap","data":{"a":"1"}},{"apiVersion":"v1","kind":"Secret","data":{"b":"Mg=="}}]}\n',
      ['a=1@1', 'b=2@1'],
    ],
    ['CSV', 'key,value\na,1\n"b, c","say ""hi""\nthere"\nd,\n', ['a=1@2', 'b, c=say "hi"\nthere@3', 'd=@5']],
    [
      'semicolon-separated CSV from a spreadsheet',
      '\ufeffKey;Value;Remark\r\na;1;x\r\n;;\r\nb;"2;3";\r\n',
      ['a=1@2', 'b=2;3@4'],
    ],
    [
      'what `get -w csv` prints',
      "key,value,version,createRevision,modRevision,lease\na,'=1+1,1,2,2,\nb,base64:/w==,1,2,2,\n",
      ['a==1+1@2', 'b=\ufffd@3'],
    ],
    [
      'multi-line .env values',
      'A=1\r\nK=\'-----BEGIN\r\n\r\n  x "y"\r\n-----END\' # mine\r\nB="a\r\n\\"b"\r\n',
      ['A=1@1', 'K=-----BEGIN\n\n  x "y"\n-----END@2', 'B=a\n"b@6'],
    ],
    ['Spring properties', 'server.port=80\nspring.jpa.ddl-auto=\n', ['server.port=80@1', 'spring.jpa.ddl-auto=@2']],
    ['a key named "end"', '{"end":true}\n', ['end=true@1']],
    ['a byte order mark before YAML', '\ufeff- key: a\n  value: 1\n', ['a=1@1']],
    ['CRLF line endings', '{"key":"a","value":"1"}\r\n{"key":"b","value":"2"}\r\n', ['a=1@1', 'b=2@2']],
    ['UTF-16', utf16('{"key":"a","value":"ü"}\n'), ['a=ü@1']],
    ['UTF-16BE', utf16('{"key":"a","value":"ü"}\n', true), ['a=ü@1']],
    ['a carriage return in a later value', 'key,value\na,"1\r2"\n', ['a=1\r2@2']],
  ])('reads %s', async (_what, content, rows) => {
    expect(await read(content)).toEqual(rows);
  });

  it.each<readonly [string, string, readonly string[]]>([
    ['without a header', 'a,1\nb,2\n', ['a=1@1', 'b=2@2']],
    ['with other column names', 'Name;Value\na;1,5\n', ['a=1,5@2']],
    ['that declares its separator', 'sep=;\na;1,5\n', ['a=1,5@2']],
    ['with lines above its header', 'Report of May,\n,\nKEY,VALUE\na,1\n  \n', ['a=1@4']],
    ['with spaces after commas', 'key, value\na, 1\nb, "2, 3"\n', ['a=1@2', 'b=2, 3@3']],
    ['with a row that resembles the header', 'a,1\nkey,value\n', ['a=1@1', 'key=value@2']],
  ])('detects CSV by file extension and reads a table %s', async (_what, content, rows) => {
    expect(await read(content, table)).toEqual(rows);
  });

  it('rejects a CSV file whose columns cannot be identified', async () => {
    for (const content of ['a\nb\n', 'a,b,c\n', 'a;b,c\n', 'a, b\n'])
      await expect(read(content, table)).rejects.toMatchObject({
        kind: 'invalidInput',
        message: expect.stringContaining('cannot identify the columns') as string,
      });
  });

  it("reports an export's prefix and read progress, and can read it twice", async () => {
    const text =
      '{"export":1,"prefix_base64":"cC8=","revision":9}\n{"key":"p/a","value":"1"}\n{"key":"p/b","value":"2"}\n{"end":true}\n';
    writeFileSync(name, text);
    const file = await openKeyValueFile(name);
    expect(Buffer.from(file.prefix ?? []).toString()).toBe('p/');
    expect(file.bytes).toBe(text.length);
    expect(file.name).toBe(name);
    const at: number[] = [];
    for await (const placed of file.read()) at.push(placed.at);
    const lines = text.split('\n').map((l) => l.length + 1);
    expect(at).toEqual([lines.slice(0, 2), lines.slice(0, 3)].map((some) => some.reduce((a, b) => a + b)));
    expect(await rowsOf(file)).toHaveLength(2);
    file.close();
  });

  it('reports read progress for YAML, reaching the file size at the last record', async () => {
    writeFileSync(name, '- key: a\n  value: 1\n- key: b\n  value: 2\n');
    const file = await openKeyValueFile(name);
    const at: number[] = [];
    for await (const placed of file.read()) at.push(placed.at);
    expect(at).toEqual([file.bytes / 2, file.bytes]);
    expect(file.prefix).toBeUndefined();
    file.close();
  });

  it('reads the lease id and TTL of a record', async () => {
    writeFileSync(name, '{"key":"a","value":"1","lease":"00ff","ttl":60}\n{"key":"b","value":"1"}\n');
    const file = await openKeyValueFile(name);
    const leases: unknown[] = [];
    for await (const { entry } of file.read()) leases.push([entry.lease, entry.ttlSeconds]);
    expect(leases).toEqual([
      [255n, 60],
      [0n, 0],
    ]);
    file.close();
  });

  it('reads lines that span chunk boundaries in a long file', async () => {
    const lines = Array.from({ length: 3000 }, (_, i) => `{"key":"k${i}","value":"${'v'.repeat(i % 97)}ü"}\n`);
    const rows = await read(lines.join(''));
    expect(rows).toHaveLength(3000);
    expect(rows.at(-1)).toBe(`k2999=${'v'.repeat(2999 % 97)}ü@3000`);
  });
});

describe('openKeyValueFile with invalid input', () => {
  it.each<readonly [string, string | Uint8Array, Error]>([
    ['an empty file', '\n# nothing\n', withReason('emptyFile', `${name}:`)],
    [
      'an export that was cut off',
      '{"export":1,"revision":9}\n{"key":"a","value":"1"}\n',
      withReason('truncatedExport'),
    ],
    [
      'a YAML export that was cut off',
      'export: 1\nrevision: 9\nkeys:\n  - key: a\n    value: x\n',
      withReason('truncatedExport'),
    ],
    [
      'an unsupported export version',
      '{"export":2,"revision":9}\n{"end":true}\n',
      withReason('unsupportedExportVersion', 'version 2'),
    ],
    ['invalid JSON', '{"key":"a","value":"1"}\n{"key"}\n', withReason('invalidJson', `${name}:2:`)],
    ['an array as a JSON line', '{"key":"a","value":"1"}\n[1]\n', withReason('notJsonObject', `${name}:2:`)],
    ['null as a JSON line', '{"key":"a","value":"1"}\nnull\n', withReason('notJsonObject', `${name}:2:`)],
    ['a misspelt field', '{"key":"a","valu":"1"}\n', withReason('unknownField', `${name}:1:`, '"valu"')],
    ['a record without a value', '{"key":"a"}\n', withReason('missingValue', `${name}:1:`)],
    ['a record without a key', '{"value":"a"}\n', withReason('missingKey', `${name}:1:`)],
    ['an empty key', '{"key":"","value":"a"}\n', withReason('missingKey', `${name}:1:`)],
    ['an empty name in a map', '{"":"a"}\n', withReason('missingKey', `${name}:1:`)],
    ['a map in a map', '{"a":{"b":"1"}}\n', withReason('valueNotString', '"a"')],
    ['null as a value', '{"key":"a","value":null}\n', withReason('nullValue', 'value', '""')],
    ['null in YAML', '- key: a\n  value: ~\n', withReason('nullValue', `${name}:1:`, 'value')],
    ['a list as a value', '{"key":"a","value":[]}\n', withReason('valueNotString', 'value')],
    [
      'a record with both value and value_base64',
      '{"key":"a","value":"1","value_base64":"MQ=="}\n',
      withReason('conflictingFields', 'value_base64'),
    ],
    ['invalid base64', '{"key":"a","value_base64":"M*=="}\n', withReason('invalidBase64', 'value_base64')],
    ['an unpaired surrogate', '{"key":"a","value":"\\ud800"}\n', withReason('unpairedSurrogate', 'value_base64')],
    ['an invalid lease id', '{"key":"a","value":"1","lease":"xyz"}\n', withReason('invalidLeaseId')],
    [
      'a lease of too many digits',
      `{"key":"a","value":"1","lease":"${'1'.repeat(17)}"}\n`,
      withReason('invalidLeaseId'),
    ],
    ['a negative TTL', '{"key":"a","value":"1","lease":"1","ttl":-1}\n', withReason('invalidTtl')],
    ['a fractional TTL', '{"key":"a","value":"1","lease":"1","ttl":1.5}\n', withReason('invalidTtl')],
    [
      'what `get -w jsonl` prints',
      '{"key":"YQ==","create_revision":2,"mod_revision":2}\n',
      withReason('jsonlDump', '`export`'),
    ],
    ['plain text', 'just text\n', withReason('unknownFileFormat', `${name}:1:`)],
    ['invalid YAML', 'a: [\n', withReason('invalidYaml', `${name}:2:`)],
    [
      'a duplicate key in a JSON map',
      '{"a":"1","a":"2"}\n',
      withReason('duplicateKeyInInput', `${name}:1:`, '"a"', 'line 1'),
    ],
    [
      'a duplicate value field',
      '{"key":"a","value":"1","value":"2"}\n',
      withReason('duplicateKeyInInput', '"value"', 'line 1'),
    ],
    ['a duplicate key in YAML', 'a: 1\nb: 1\na: 2\n', withReason('duplicateKeyInInput', `${name}:3:`, '"a"', 'line 1')],
    [
      'a single record with an extra field',
      '{"key":"a","value":"1","about":"x"}\n',
      withReason('ambiguousRecord', '"about"', 3),
    ],
    [
      'an unknown field in a later record',
      '{"key":"a","value":"1"}\n{"key":"b","note":"1"}\n',
      withReason('unknownField', `${name}:2:`, '"note"'),
    ],
    [
      'a custom YAML tag on a value',
      'host: db\npassword: !secret db_password\n',
      withReason('unsupportedTag', `${name}:2:`, '!secret'),
    ],
    ['a custom YAML tag on a key', '!env A: 1\n', withReason('unsupportedTag', `${name}:1:`, '!env')],
    ['an encrypted value', 'a: !vault |\n  $ANSIBLE_VAULT;1.1\n', withReason('unsupportedTag', `${name}:1:`, '!vault')],
    ['an alias of an undefined anchor', 'a: *x\n', withReason('undefinedAnchor', `${name}:1:`, '&x')],
    [
      'exponentially expanding YAML aliases',
      `a: &a0 [x]\n${Array.from({ length: 30 }, (_, i) => `b${i}: &a${i + 1} [*a${i}, *a${i}]\n`).join('')}`,
      withReason('tooManyAliases'),
    ],
    [
      'an etcdctl --keys-only dump',
      '{"header":{},"kvs":[{"key":"YQ==","create_revision":2}],"count":1}\n',
      withReason('keysOnlyDump', '--keys-only'),
    ],
    [
      'a dump that --limit cut short',
      '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true,"count":2}\n',
      withReason('partialDump', '--limit'),
    ],
    [
      'a plain-text dump that resembles base64',
      '{"header":{},"kvs":[{"key":"app/port","value":"8080"}],"count":1}\n',
      withReason('dumpNotBase64', '`export`'),
    ],
    [
      'a dump that is not base64-encoded',
      '{"header":{},"kvs":[{"key":"app/a","value":"1"}],"count":1}\n',
      withReason('dumpNotBase64', '`export`'),
    ],
    [
      'a Deployment',
      'apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: x\n',
      withReason('unsupportedKind', 'Deployment'),
    ],
    [
      'a Secret that sops has encrypted',
      'apiVersion: v1\nkind: Secret\ndata:\n  a: ENC[x]\nsops:\n  mac: x\n',
      withReason('encryptedBySops'),
    ],
    [
      'a Secret with invalid base64',
      'apiVersion: v1\nkind: Secret\ndata:\n  a: "?"\n',
      withReason('invalidBase64', `${name}:4:`, '"a"'),
    ],
    ['an unclosed quote in CSV', 'key,value\na,"1\nb,2\n', withReason('unclosedQuote', `${name}:2:`)],
    [
      'a CSV row with too many cells',
      'key,value\nhosts,a,b\n',
      withReason('tooManyCells', `${name}:2:`, '3 cells', '","'),
    ],
    ['a time to live without a lease', '{"key":"a","value":"1","ttl":60}\n', withReason('ttlWithoutLease')],
    [
      'YAML that could be a map or a single record',
      'key: a\nvalue: b\nversion: 1.10\n',
      withReason('ambiguousRecord', 3),
    ],
    ['a row without a value', 'key,value\na\n', withReason('tooFewCells', `${name}:2:`, '1 cell')],
    [
      'a CSV cell that could be text or base64',
      'key,value\na,base64:/w==\n',
      withReason('ambiguousCell', `${name}:2:`, '"base64:/w=="'),
    ],
    ['an unclosed quote in a .env file', 'A=1\nB="x\nC=2\n', withReason('unclosedQuote', `${name}:2:`)],
    ['a variable in double quotes', 'A=1\nB="http://${A}/"\n', withReason('variableInQuotes', `${name}:2:`, '${A')],
    ['an unquoted apostrophe in a .env file', "A=it's\n", withReason('ambiguousValue', 'double quotes')],
    ['a YAML list of strings', '- a\n- b\n', withReason('notKeyValuePair', `${name}:1:`)],
    [
      'invalid UTF-8 in JSON',
      Buffer.from('{"key":"a","value":"\xff"}\n', 'latin1'),
      withReason('invalidUtf8', `${name}:1:`),
    ],
    ['invalid UTF-8 in YAML', Buffer.from('a: 1\nb: \xff\n', 'latin1'), withReason('invalidUtf8', `${name}:2:`)],
    ['half of a UTF-16 character', Buffer.concat([utf16('A=1\n'), Buffer.from([0])]), withReason('invalidUtf16', name)],
    ['UTF-16LE without a BOM', utf16('A=1\nB=2\n').subarray(2), withReason('invalidUtf8', `${name}:1:`)],
    ['UTF-16BE without a BOM', utf16('\nA=1\n', true).subarray(2), withReason('invalidUtf8', `${name}:1:`)],
    ['UTF-32', Buffer.from('fffe0000410000003d00000031000000', 'hex'), withReason('invalidUtf8', `${name}:1:`)],
    ['CR line endings', 'A=1\rB=2\r', withReason('invalidLineEnds', `${name}:1:`)],
    ['CR line endings in UTF-16', utf16('A=1\rB=2\r'), withReason('invalidLineEnds', `${name}:1:`)],
    ['a .env line without "="', 'A=1\nB\n', withReason('invalidEnvLine', `${name}:2:`)],
    ['an unquoted $VARIABLE in a .env file', 'A=1\nB=$HOME\n', withReason('ambiguousValue', `${name}:2:`)],
    ['two variables in one export', 'export A=1 B=2\n', withReason('ambiguousValue', 'one variable per line')],
    ['a space after "=" in a .env file', 'A= 1\n', withReason('ambiguousValue', `${name}:1:`)],
    ['an unknown escape', 'A="\\q"\n', withReason('unknownEscape', '\\q')],
  ])('rejects %s', async (_what, content, error) => {
    const refused = read(content);
    await expect(refused).rejects.toThrow(error);
    await expect(refused).rejects.toMatchObject({ kind: 'invalidInput' });
  });

  it('fails with an I/O error when the file does not exist', async () => {
    await expect(openKeyValueFile(join(dir, 'none'))).rejects.toMatchObject({
      kind: 'io',
      message: `open ${join(dir, 'none')}: no such file or directory`,
    });
  });
});

describe('file descriptors', () => {
  const open = (): number => readdirSync('/proc/self/fd').length;
  let before = 0;
  beforeAll(() => {
    before = open();
  });

  it.runIf(process.platform === 'linux').each([
    ['a file that was read', '{"key":"a","value":"1"}\n'],
    ['a UTF-16 file', utf16('A=1\n')],
    ['a rejected file', 'just text\n'],
    ['a file with invalid UTF-16', Buffer.concat([utf16('A=1\n'), Buffer.from([0])])],
  ])('are not leaked by %s', async (_what, content) => {
    await read(content).catch(() => undefined);
    expect(open()).toBe(before);
  });
});
