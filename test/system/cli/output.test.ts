// Tests the flags that decode and select output, against both tsetcd and etcd.
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import {
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  type RunResult,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);
const pod = readFileSync(join(import.meta.dirname, '../../data/kubernetes/deployment.bin'));

describe.each(kinds)('CLI output options against %s', { timeout: 120_000 }, (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  const temp = scratch();

  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(() => client.close());
  const tsetcd = (words: readonly string[], more: Readonly<Record<string, string>> = {}): Promise<RunResult> =>
    run(launcher, [program, ...words], {
      cwd: temp.dir,
      env: { ETCDCTL_ENDPOINTS: member.endpoint, NO_COLOR: '1', TMPDIR: temp.dir, ...more },
    });
  const out = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await tsetcd(words);
    expect([code, stderr]).toEqual([0, '']);
    return stdout;
  };
  const editor = (name: string, lines: string): string => {
    const file = join(temp.dir, name);
    writeFileSync(file, `#!/bin/sh\n${lines}\n`);
    chmodSync(file, 0o755);
    return file;
  };

  it('get --decode renders JSON and Kubernetes protobuf values', async () => {
    await client.put('said/json', '{"n":12345678901234567890,"2":1,"1":2}');
    await client.put('said/pod', pod);
    await client.put('said/text', 'plain');
    expect(await out('get', 'said/json', '--decode=json')).toBe(
      'said/json\n{\n  "n": 12345678901234567890,\n  "2": 1,\n  "1": 2\n}\n',
    );
    expect(await out('get', 'said/pod', '--decode=auto', '--print-value-only')).toMatch(
      /^apiVersion: apps\/v1\nkind: Deployment\n/,
    );
    expect(await out('get', 'said/json', '--decode=auto', '-w', 'json')).toContain(
      '"value":{"n":12345678901234567890,"2":1,"1":2}',
    );
    const lines = (await out('get', 'said/', '--prefix', '--decode=auto', '-w', 'jsonl')).trim().split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { value: { kind?: string } }).value.kind)).toEqual([
      undefined,
      'Deployment',
      undefined,
    ]);
    expect(await out('get', 'said/json', '--decode=auto', '-w', 'yaml')).toContain(
      '    value:\n      "n": 12345678901234567890\n      "2": 1\n',
    );
  });

  it('get --decode prints undecodable values unchanged and warns once', async () => {
    for (const name of ['a', 'b']) await client.put(`odd/${name}`, 'no json');
    const result = await tsetcd(['get', 'odd/', '--prefix', '--decode=json']);
    expect([result.code, result.stdout]).toEqual([0, 'odd/a\nno json\nodd/b\nno json\n']);
    expect(result.stderr).toMatch(/^hint: values that cannot be decoded are shown unchanged: not valid JSON: .*\n$/);
    expect((await tsetcd(['get', 'odd/', '--prefix', '--decode=json', '--keys-only'])).stderr).toBe('');
    expect((await tsetcd(['get', 'odd/a', '--decode=jason'])).code).toBe(4);
    expect((await tsetcd(['get', 'odd/a', '--decode=json', '--raw'])).code).toBe(128);
    expect((await tsetcd(['get', 'odd/a', '--decode=json', '-w', 'protobuf'])).code).toBe(4);
  });

  it('get --proto-file decodes values with the given schema', async () => {
    writeFileSync(join(temp.dir, 'shop.proto'), 'package shop; message Order { string name = 1; } message Other {}');
    await client.put('order', Buffer.from('0a03637570', 'hex'));
    expect(await out('get', 'order', '--proto-file=shop.proto', '--proto-type=Order')).toBe('order\nname: cup\n');
    expect(parseFailure(await tsetcd([jsonErrors, 'get', 'order', '--proto-file=shop.proto']))).toEqual(
      exitsWith(128, 'unusableProtoSchema', 'shop.proto', 'shop.Order, shop.Other'),
    );
    expect((await tsetcd(['get', 'order', '--proto-file=none.proto'])).stderr).toContain(
      'none.proto: no such file or directory',
    );
    expect((await tsetcd(['get', 'order', '--decode=proto'])).code).toBe(128);
  });

  it('watch --decode decodes current and previous values', async () => {
    await client.put('followed', '{"a":1}');
    await client.put('followed', '{"a":2}');
    await client.delete('followed');
    const words = [
      'watch',
      'followed',
      '--rev=1',
      '--prev-kv',
      '--count=3',
      '--for=30s',
      '--decode=auto',
      '-w',
      'jsonl',
    ];
    const events = (await out(...words))
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, { value?: unknown }>);
    expect(events.map((e) => [e['prev_kv']?.value, e['kv']?.value])).toEqual([
      [undefined, { a: 1 }],
      [{ a: 1 }, { a: 2 }],
      [{ a: 2 }, undefined],
    ]);
  });

  it('diff --decode compares decoded values', async () => {
    for (const [key, value] of [
      ['old/same', '{"a": 1}'],
      ['new/same', '{"a":1}'],
      ['old/list', '{"a":[1,2,3]}'],
      ['new/list', '{"a":[1,9,3]}'],
      ['new/more', 'one\ntwo'],
    ] as const)
      await client.put(key, value);
    const result = await tsetcd(['diff', 'old/', 'new/', '--decode=auto']);
    expect([result.code, result.stdout]).toEqual([
      1,
      [
        ...[
          '~ list',
          '      {',
          '        "a": [',
          '          1,',
          '    -     2,',
          '    +     9,',
          '          3',
          '        ]',
          '      }',
        ],
        ...['+ more', '    + one', '    + two', ''],
      ].join('\n'),
    ]);
    expect((await tsetcd(['diff', 'old/same', 'new/same', '--decode=json'])).code).toBe(0);
    await client.put('new/pod', Buffer.concat([pod, Buffer.from([0x7a, 0])]));
    await client.put('old/pod', pod);
    expect((await tsetcd(['diff', 'old/pod', 'new/pod', '--decode=auto'])).stdout).toContain(
      'only in bytes that are not decoded',
    );
  });

  it('edit --decode edits decoded JSON and leaves a protobuf value unchanged', async () => {
    const change = editor('change', 'cp "$1" seen; sed -i s/1/7/ "$1"');
    await client.put('edited', '{"a":1,"b":[]}');
    expect(await tsetcd(['edit', 'edited', '--decode=auto'], { EDITOR: change })).toMatchObject({
      code: 0,
      stdout: 'OK\n',
    });
    expect(await client.getText('edited')).toBe('{"a":7,"b":[]}');
    expect(readFileSync(join(temp.dir, 'seen'), 'utf8')).toBe('{\n  "a": 1,\n  "b": []\n}\n');
    const spoilt = await tsetcd([jsonErrors, 'edit', 'edited', '--decode=auto'], {
      EDITOR: editor('spoil', 'echo "{" > "$1"'),
    });
    expect(parseFailure(spoilt)).toEqual(exitsWith(1, 'editRejected', 'JSON'));
    expect(spoilt.stderr).toMatch(/^Your text is in .*\n/);
    await client.put('edited-pod', pod);
    const refused = await tsetcd(['edit', 'edited-pod', '--decode=auto'], { EDITOR: change });
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('kubectl edit')]);
    expect(Buffer.from((await client.getOne('edited-pod'))?.value ?? []).equals(pod)).toBe(true);
    expect(await tsetcd(['edit', 'edited-pod', '--decode=auto'], { EDITOR: 'true' })).toMatchObject({ code: 0 });
  });

  it('tabular formats print the chosen --columns and reject unknown ones', async () => {
    await client.put('row/a', '=1+1');
    await client.put('row/b', 'x,\ty\n');
    await client.put('row/c', Buffer.from([0xff]));
    const [a, b, c] = (await client.get('row/', { prefix: true })).kvs.map((kv) => kv.modRevision);
    expect(await out('get', 'row/', '--prefix', '-w', 'csv')).toBe(
      [
        'key,value,version,createRevision,modRevision,lease',
        ...[`row/a,'=1+1,1,${a},${a},`, `row/b,"x,\ty\n",1,${b},${b},`, `row/c,base64:/w==,1,${c},${c},`, ''],
      ].join('\n'),
    );
    expect(await out('get', 'row/', '--prefix', '-w', 'csv', '--columns=size,key')).toBe(
      'size,key\n4,row/a\n5,row/b\n1,row/c\n',
    );
    expect(await out('get', 'row/', '--prefix', '--columns=key,mod_revision,value')).toBe(
      `row/a\t${a}\t=1+1\nrow/b\t${b}\t"x,\\ty\\n"\nrow/c\t${c}\t"\\xff"\n`,
    );
    expect(await out('get', 'row/a', '--columns=key,size', '-w', 'grid')).toMatch(/KEY +│ SIZE .*\n.*\n│ row\/a │ 4 /);
    expect(await out('watch', 'row/', '--prefix', `--rev=${a}`, '--count=1', '-w', 'csv', '--columns=key')).toBe(
      'event,key\nPUT,row/a\n',
    );
    expect(await out('endpoint', 'status', '-w', 'csv')).toMatch(
      /^endpoint,ID,version,.*\n127\.0\.0\.1:\d+,[0-9a-f]+,3\.[^\n]+\n$/,
    );
    expect(await out('member', 'list', '-w', 'csv')).toContain(',started,default,');
    expect((await tsetcd(['get', 'row/a', '--columns=colour'])).stderr).toContain('createRevision, modRevision');
    expect((await tsetcd(['get', 'row/a', '--columns=key', '-w', 'json'])).code).toBe(4);
  });

  it('--jsonpath and --template select fields of the response', async () => {
    await client.put('part/a', '{"port":80}');
    await client.put('part/b', '{"port":8080}');
    const get = ['get', 'part/', '--prefix'];
    expect(await out(...get, '--jsonpath={.kvs[*].key}')).toBe('part/a part/b');
    expect(await out(...get, '--decode=auto', '--jsonpath={range .kvs[*]}{.key} {.value.port}{"\\n"}{end}')).toBe(
      'part/a 80\npart/b 8080\n',
    );
    expect(await out(...get, '--decode=auto', '--jsonpath={.kvs[?(@.value.port>80)].key}')).toBe('part/b');
    expect(await out('member', 'list', '-w', 'jsonpath={.members[0].name}')).toBe('default');
    expect((await tsetcd([...get, '--jsonpath={.kvs'])).code).toBe(128);
    const template = '{{range .kvs}}{{.key}} {{.value.port}}\n{{end}}{{.count}}';
    expect(await out(...get, '--decode=auto', `--template=${template}`)).toBe('part/a 80\npart/b 8080\n2');
    expect(await out('endpoint', 'status', '-w', 'go-template={{range .}}{{.Status.version}}{{end}}')).toMatch(
      /^3\.\d+\.\d+$/,
    );
    expect(parseFailure(await tsetcd([jsonErrors, ...get, '--template={{nothing}}']))).toEqual(
      exitsWith(128, 'unknownTemplateFunction', '--template', 'nothing'),
    );
  });
});
