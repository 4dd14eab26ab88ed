// Tests that decoding hides and changes nothing, through the commands that use it.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deflateRawSync } from 'node:zlib';
import { beforeAll, describe, expect, it } from 'vitest';
import { ProtoWriter } from '../../../../src/api/proto-io.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { repoRoot, scratch } from '../../../support/member.ts';

let cli;
let dir;
beforeAll(async () => {
  cli = await CliFixture.open();
  ({ dir } = scratch());
});

const putBytes = (key, text) => cli.member.client.put(key, Buffer.from(text, 'latin1'));
function writeFile(name, text) {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}
const render = (prefix, text, ...flags) =>
  cli.ok(['render', prefix, '--template-file', writeFile('t', text), ...flags]);
const get = (prefix, ...flags) => cli.ok(['get', prefix, '--prefix', ...flags]);

describe('--decode auto', () => {
  const stored = '# mail\npostmaster: root\nversion: 1.20\n';

  it.each([
    ['{{.value}}', stored],
    ['{{$v := .value}}{{printf "%s" $v}}', stored],
    ['{{replace .value "root" "ops"}}', stored.replace('root', 'ops')],
    ['{{ne .value ""}} {{.value.postmaster}} {{len .value}}', 'true root 2'],
    ['{{json .value}}', '{"postmaster":"root","version":1.2}'],
  ])('gives %s the stored text or the fields of a YAML value', async (body, expected) => {
    await cli.put({ 'mail/0': stored });
    const text = `{{range .kvs}}${body}{{end}}`;
    expect(await render('mail/', text, '--decode=auto')).toBe(expected);
    expect(await get('mail/', '--decode=auto', '--template', text)).toBe(expected);
  });

  it('keeps JSON for JSONPath, -w json and --decode yaml', async () => {
    await cli.put({ 'mail/0': stored });
    const json = '{"postmaster":"root","version":1.2}';
    expect(await get('mail/', '--decode=auto', '--jsonpath={.kvs[0].value}')).toBe(json);
    expect(await get('mail/', '--decode=auto', '-w', 'json')).toContain(`"value":${json}`);
    expect(await render('mail/', '{{getv "0"}}', '--decode=yaml')).toBe(json);
  });

  it('renders several documents and a binary value unchanged', async () => {
    await cli.put({ 'mixed/0': 'a: 1\n---\nb: 2\n' });
    await putBytes('mixed/der', '\x30\x82\x01\xff');
    expect(await render('mixed/', '{{join (getlist "") ""}}{{getv "der"}}', '--decode=auto')).toBe(
      'a: 1\n---\nb: 2\nMIIB/w==',
    );
    await expect(render('mixed/', 'x', '--decode=json')).rejects.toThrow('cannot decode');
  });

  it('keeps the value of an empty or scalar YAML document for conditions, comparisons and json', async () => {
    await cli.put({ 'one/empty': '---\n# nothing yet\n', 'one/off': '---\nfalse\n', 'one/port': '---\n8080\n' });
    const text = '{{range .kvs}}{{if .value}}{{gt .value 1024}} {{end}}{{json .value}};{{end}}';
    expect(await render('one/', text, '--decode=auto')).toBe('null;false;true 8080;');
  });

  it.each([
    ['a: 644', 'a: 0644', 1],
    ['a: 1.2', 'a: 1.20', 1],
    ['a: db', 'a: !secret db', 1],
    ['a: [b]', 'a: !Join [b]', 1],
    ['a: no', 'a: "no"', 1],
    ['on: 1', '"on": 1', 1],
    ['1: a', '"1": a', 1],
    ['a: [1, 2]', 'a: # two\n  - 1\n  - 2', 0],
    ['a: db', '\'a\': "db"', 0],
    ['a: |\n  x\n  y', 'a: "x\\ny\\n"', 0],
    ['a: &a {x: 1}\nb: {<<: *a}', 'a: {x: 1}\nb: {x: 1}', 0],
  ])('makes diff compare %j and %j with the status %i', async (before, after, code) => {
    await cli.put({ 'old/app': `name: shop\n${before}\n`, 'new/app': `name: shop\n${after}\n` });
    for (const form of ['auto', 'yaml'])
      expect(await cli.run(['diff', 'old/', 'new/', '--decode', form])).toMatchObject({ code });
  });
});

describe('--decode proto', () => {
  let proto;
  beforeAll(async () => {
    const schema = `syntax = "proto3";
      message Backend {
        enum State { NEW = 0; UP = 1; }
        string addr = 1; bool on = 2; State state = 3; repeated string tags = 4; optional int32 port = 5;
        Backend next = 6; oneof kind { int32 id = 7; }
      }`;
    proto = ['--proto-file', writeFile('b.proto', schema)];
    await putBytes('web/a', '\x0a\x01a\x10\x01');
    await putBytes('web/b', '\x0a\x01b');
    await putBytes('web/c', '');
  });

  it.each([
    ['{{if .value.on}}{{.value.addr}}{{end}}', 'a;;;'],
    [
      '{{.value.on}} {{eq .value.on false}} {{index .value "on"}}',
      'true false true;false true false;false true false;',
    ],
    ['{{.value.state}} {{or .value.state "-"}} {{len .value.tags}}', 'NEW - 0;'.repeat(3)],
    [
      '{{exists .value "on"}} {{exists .value.on}} {{.value.on}}',
      'true true true;false false false;false false false;',
    ],
    ['{{$on := index .value "on"}}{{exists $on}} {{ne $on nil}}', 'true true;false false;false false;'],
    ['{{or (exists .value "port") (exists .value "next") (exists .value "id")}}', 'false;'.repeat(3)],
    [
      '{{if .value}}{{.value}} {{json .value}}{{end}}',
      '{"addr":"a","on":true} {"addr":"a","on":true};{"addr":"b"} {"addr":"b"};;',
    ],
  ])('gives %s the defaults of omitted fields, which do not exist', async (body, expected) => {
    const text = `{{range .kvs}}${body};{{end}}`;
    expect(await render('web/', text, ...proto)).toBe(expected);
    expect(await get('web/', ...proto, '--template', text)).toBe(expected);
  });

  it.each([
    ['{.kvs[?(@.value.on==false)].key}', 'web/b web/c'],
    ['{.kvs[?(@.value.on)].key}', 'web/a'],
    ['{.kvs[*].value.on}', 'true false false'],
    ['{range .kvs[*]}{range .value.on}on{end};{end}', 'on;;;'],
    ['{.kvs[*].value}', '{"addr":"a","on":true} {"addr":"b"}'],
    ['{.kvs[*].value.port}{.kvs[*].value.next}{.kvs[*].value.id}', ''],
  ])('evaluates the JSONPath %s', async (path, expected) => {
    expect(await get('web/', ...proto, '--jsonpath', path)).toBe(expected);
  });

  it.each([
    ['syntax = "proto2"; message M { optional string addr = 1; optional bool on = 2; }', ''],
    ['edition = "2023"; message M { string addr = 1; bool on = 2; }', ''],
    [
      'edition = "2023"; option features.field_presence = IMPLICIT; message M { string addr = 1; bool on = 2; }',
      'false',
    ],
  ])('follows the presence rules of %s', async (schema, expected) => {
    expect(await get('web/b', '--proto-file', writeFile('m.proto', schema), '--jsonpath={.kvs[0].value.on}')).toBe(
      expected,
    );
  });

  it('gives no defaults for values that were not requested', async () => {
    expect(await get('web/', ...proto, '--keys-only', '--jsonpath={.kvs[*].value.on}')).toBe('');
  });

  it('names each unknown field once', async () => {
    await putBytes('newer/a', '\x0a\x01a\x48\x01\x32\x02\x50\x01');
    await putBytes('newer/b', '\x48\x01');
    const { code, stdout, stderr } = await cli.run(['get', 'newer/', '--prefix', '--print-value-only', ...proto]);
    expect({ code, stdout }).toEqual({ code: 0, stdout: 'addr: a\nnext: {}\n{}\n' });
    expect(stderr).toMatch(/^hint: .*number 9 of Backend, 10 of Backend;.*\n$/);
  });
});

describe('Kubernetes objects', () => {
  const show = async (value) => {
    await cli.member.client.put('object', value);
    return cli.run(['get', 'object', '--decode=auto', '--print-value-only']);
  };
  const readSample = (name) => readFileSync(join(repoRoot, 'test/data/kubernetes', `${name}.bin`));

  function frame(algorithm, body) {
    const bytes = Buffer.concat([Buffer.from('\0k8s'), Buffer.from([algorithm, 0, 0, 0, 0]), body]);
    bytes.writeUInt32LE(crc32c(0, Buffer.concat([bytes.subarray(0, 5), body])), 5);
    return bytes;
  }
  function compress(object, length = object.length) {
    const writer = new ProtoWriter();
    writer.varint32(length);
    return frame(1, Buffer.concat([writer.finish(), deflateRawSync(object)]));
  }

  it.each(['deployment', 'ingress', 'lease', 'pod', 'request', 'secret', 'JSON'])(
    'decodes a compressed %s',
    async (name) => {
      const object = name === 'JSON' ? Buffer.from('{"kind":"Widget"}\n') : readSample(name);
      const { stdout } = await show(object);
      for (const value of [object, compress(object), frame(0, object)])
        expect(await show(value)).toMatchObject({ code: 0, stdout, stderr: '' });
    },
  );

  it.each([
    ['more than', compress(Buffer.alloc(1472 * 1024 + 1))],
    ['corrupt', compress(Buffer.alloc(100_000), 10)],
    ['another length', compress(Buffer.from('{}'), 10)],
    ['unknown algorithm', frame(2, Buffer.from('{}'))],
    ['checksum', frame(0, Buffer.from('{}')).fill(0, 5, 9)],
  ])('shows a frame unchanged, with the hint "%s"', async (cause, value) => {
    const { code, out, stderr } = await show(value);
    expect({ code, out: out.subarray(0, -1) }).toEqual({ code: 0, out: value });
    expect(stderr).toContain(cause);
  });

  it('names an unknown field', async () => {
    const value = Buffer.from('k8s\0\x0a\x0f\x0a\x02v1\x12\x09ConfigMap\x12\x08\x0a\x03\x0a\x01a\x4a\x01x', 'latin1');
    expect(await show(value)).toMatchObject({ code: 0, stderr: expect.stringContaining('9 of ConfigMap') });
  });

  it('keeps the digits of embedded JSON', async () => {
    const head = 'k8s\0\x0a\x1d\x0a\x07apps/v1\x12\x12ControllerRevision';
    const value = Buffer.from(`${head}\x12\x1a\x12\x18\x0a\x16{"n":9007199254740993}`, 'latin1');
    expect((await show(value)).stdout).toContain('9007199254740993');
  });
});

describe('export files', () => {
  it('warns on a terminal if the name of a JSON Lines file says otherwise', async () => {
    const words = ['export', 'none/', '-o', join(dir, 'keys.yaml')];
    expect((await cli.run(words, { terminal: true })).stderr).toContain('JSON Lines');
    expect((await cli.run(words)).stderr).not.toContain('JSON Lines');
    expect(readFileSync(join(dir, 'keys.yaml'), 'utf8')).toMatch(/^\{"export":1/);
  });

  it('imports the blank lines of a block before the end marker', async () => {
    const file = writeFile(
      'e.yaml',
      'export: 1\nrevision: 2\nkeys:\n  - key: block\n    value: |+\n      a\n\nend: true\n',
    );
    await cli.run(['import', file]);
    expect(await cli.pairs('block')).toEqual({ block: 'a\n\n' });
  });

  it('refuses a header whose version was rewritten as 1.0', async () => {
    const file = writeFile(
      'e.jsonl',
      '{"export":1.0,"prefix":"a","revision":2}\n{"key":"a","value":"b"}\n{"end":true}\n',
    );
    expect(await cli.failure(['import', file])).toMatchObject({ reason: 'unsupportedExportVersion' });
  });
});
