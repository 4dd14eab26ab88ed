// Tests how errors in import files are reported.
import { expect, it } from 'vitest';
import { withReason } from '../../../support/error-reason.ts';
import { readPairs } from './read-pairs.ts';

it.each([
  ['a.env', 'A=1\nB=$x\nC=1\nD'],
  ['a.csv', 'key,value\na,"1"x\nb,1\nc,1,2'],
  ['a.properties', 'a=1\n=2\nb=1\nc=\\user'],
  ['a.jsonl', '{"a":1}\n{"b"}\n{"c":1}\n{"key":"d"}'],
  ['a.json', '{"a":1,\n"b":null,\n"c":1,\n"d":[]}'],
  ['a.yaml', 'a: 1\nb:\nc: 1\nd: []'],
  ['tags.yaml', 'a: 1\nb: !x 1\nc: 1\na: 2'],
])('reports all errors of %s in one run', async (name, text) => {
  await expect(readPairs(name, text)).rejects.toThrow(new RegExp(`^${name}:2: .*\n${name}:4: .*$`));
});

it('parsing an import file stops after 100 errors', async () => {
  await expect(readPairs('a.env', 'A=$x\n'.repeat(500))).rejects.toThrow(/:100: .*\nstopped after 100 errors$/);
});

const sortedRecord = '{"create_revision":2,"key":"YXBwL3BvcnQ=","mod_revision":2,"value":"ODA4MA==","version":1}';

it.each([
  ['indented.yaml', 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  data:\n    a: b\n', 'unknownField', 4],
  ['consul.json', '[{"key":"a","flags":0,"vaule":"MQ=="}]', 'unknownField', 1],
  ['no-value.json', '[{"key":"a","flags":0}]', 'missingValue', 1],
  ['sorted-dump.json', `[${sortedRecord}]`, 'jsonlDump', 1],
  ['sops.env', 'A=ENC[AES256_GCM,data:YWJj]\nsops_mac=ENC[AES256_GCM,data:YWJj]', 'encryptedBySops', 2],
  ['sops.yaml', 'a: ENC[AES256_GCM,data:YWJj]\nsops:\n  mac: x', 'encryptedBySops', 1],
  ['apostrophes.csv', "app/when,'@daily'", 'ambiguousCell', 1],
  ['sorted.csv', 'a,1,x\nkey,value,note\nz,2,x', 'rowAboveHeader', 1],
  ['two-values.csv', 'key,value,value\na,,2', 'duplicateColumn', 1],
])('rejects %s with the reason and line number', async (name, text, reason, line) => {
  await expect(readPairs(name, text)).rejects.toThrow(withReason(reason, `${name}:${line}:`));
});

it('reads a .properties file that uses `export` as an env file', async () => {
  expect(Object.fromEntries(await readPairs('a.properties', 'A=1\nexport B="2"'))).toEqual({ A: '1', B: '2' });
});

it('reads an export with sorted fields, even if its keys look like base64', async () => {
  expect(await readPairs('a.jsonl', `{"export":1,"revision":2}\n${sortedRecord}\n{"end":true}`)).toEqual([
    ['YXBwL3BvcnQ=', 'ODA4MA=='],
  ]);
});

it.each([
  ['dotenv', { A: '${HOME}/a', B: '$b' }],
  ['docker-env', { A: '${HOME}/a # logs', B: '"$b"' }],
] as const)('reads `$`, `#` and quotes in values by the rules of the %s format', async (format, expected) => {
  expect(Object.fromEntries(await readPairs('a', 'A=${HOME}/a # logs\r\nB="$b"\r\n', format))).toEqual(expected);
});
