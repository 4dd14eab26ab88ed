// Tests decoding Kubernetes objects, against protobuf and JSON fixtures that Kubernetes' own libraries wrote.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ProtoDecodeError } from '../../../src/api/proto-io.ts';
import { createValueDecoder } from '../../../src/decode/values.ts';
import { decodeKubernetes, isKubernetesProtobuf } from '../../../src/decode/kubernetes.ts';

const data = join(import.meta.dirname, '../../data/kubernetes');
const names = readdirSync(data).flatMap((f) => (f.endsWith('.bin') ? [f.slice(0, -4)] : []));

describe('Kubernetes protobuf decoding', () => {
  it.each(names)('decodes %s to the JSON that Kubernetes produces', (name) => {
    const stored = readFileSync(join(data, `${name}.bin`));
    expect(isKubernetesProtobuf(stored)).toBe(true);
    expect(decodeKubernetes(stored)).toEqual(JSON.parse(readFileSync(join(data, `${name}.json`), 'utf8')));
  });

  it('throws only ProtoDecodeError for truncated or corrupt input', () => {
    const stored = readFileSync(join(data, 'deployment.bin'));
    for (let i = 0; i < stored.length; i++)
      for (const damaged of [stored.subarray(0, i), Buffer.from(stored).fill(0xff, i, i + 1)]) {
        try {
          decodeKubernetes(damaged);
        } catch (error) {
          expect(error).toBeInstanceOf(ProtoDecodeError);
        }
      }
  });

  it('ignores a trailing newline', () => {
    const stored = readFileSync(join(data, 'deployment.bin'));
    const printed = Buffer.concat([stored, Buffer.from('\n')]);
    for (const form of ['auto', 'kubernetes'] as const)
      expect(createValueDecoder(form)(printed).json()).toBe(createValueDecoder(form)(stored).json());
  });

  it('rejects an unknown kind and names it', () => {
    const body = Buffer.from('k8s\0\x0a\x0f\x0a\x04x/v1\x12\x07Unknown', 'latin1');
    expect(() => decodeKubernetes(body)).toThrow(ProtoDecodeError);
    expect(() => decodeKubernetes(body)).toThrow('x/v1 Unknown');
  });
});

describe('a Kubernetes field whose protobuf and JSON names differ', () => {
  const field = (number: number, ...parts: (string | Buffer)[]): Buffer => {
    const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
    const tag = (number << 3) | 2;
    return Buffer.concat([
      Buffer.from(tag < 128 ? [tag, body.length] : [(tag & 127) | 128, tag >> 7, body.length]),
      body,
    ]);
  };
  const decoded = (apiVersion: string, kind: string, body: Buffer): unknown =>
    decodeKubernetes(
      Buffer.concat([Buffer.from('k8s\0'), field(1, field(1, apiVersion), field(2, kind)), field(2, body)]),
    );

  it('is decoded under its JSON name', () => {
    expect(
      decoded('admissionregistration.k8s.io/v1', 'ValidatingWebhookConfiguration', field(2, field(1, 'a'))),
    ).toMatchObject({
      webhooks: [{ name: 'a' }],
    });
    expect(decoded('networking.k8s.io/v1', 'IngressClass', field(2, field(2, field(1, 'g'))))).toMatchObject({
      spec: { parameters: { apiGroup: 'g' } },
    });
    expect(decoded('v1', 'Pod', field(2, field(34, field(1, field(1, 'debug')))))).toMatchObject({
      spec: { ephemeralContainers: [{ name: 'debug' }] },
    });
  });

  it('is decoded under its JSON name in a CustomResourceDefinition schema', () => {
    const schema = Buffer.concat([
      field(3, 'r'),
      field(24, field(1, field(5, 'string'))),
      field(30, Buffer.from([8, 0])),
    ]);
    expect(
      decoded('apiextensions.k8s.io/v1', 'CustomResourceDefinition', field(2, field(7, field(4, field(1, schema))))),
    ).toMatchObject({
      spec: {
        versions: [
          { schema: { openAPIV3Schema: { $ref: 'r', items: { type: 'string' }, additionalProperties: false } } },
        ],
      },
    });
  });
});
