// Tests that our .proto files match etcd's recorded schema: messages, field numbers, types, enums, methods and HTTP
// paths.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { describe, expect, it } from 'vitest';
import { loadRoot } from '../../../scripts/generate/api.mjs';

const recorded = protobuf.Root.fromJSON(
  JSON.parse(readFileSync(join(import.meta.dirname, '../../data/wire/etcd-3.7.1.json'), 'utf8')),
);
recorded.resolveAll();
const ours: protobuf.Root = loadRoot();

function describeAll(root: protobuf.Root): Map<string, unknown> {
  const out = new Map<string, unknown>();
  const walk = (ns: protobuf.NamespaceBase): void => {
    for (const t of ns.nestedArray) {
      if (t instanceof protobuf.Type) {
        out.set(t.fullName, {
          fields: Object.fromEntries(
            t.fieldsArray.map((f) => [
              f.name,
              [f.id, f.resolvedType?.fullName ?? f.type, f.repeated, f.partOf?.name ?? ''],
            ]),
          ),
        });
        walk(t);
      } else if (t instanceof protobuf.Enum) out.set(t.fullName, t.values);
      else if (t instanceof protobuf.Service)
        out.set(
          t.fullName,
          Object.fromEntries(
            t.methodsArray.map((m) => {
              m.resolve();
              const http = m.getOption('(google.api.http).post');
              const types = [m.resolvedRequestType?.fullName, m.resolvedResponseType?.fullName];
              return [m.name, [...types, m.requestStream ?? false, m.responseStream ?? false, http]];
            }),
          ),
        );
      else if (t instanceof protobuf.Namespace) walk(t);
    }
  };
  walk(root);
  return out;
}

/** Packages that are not etcd's: gRPC health and reflection, OpenTelemetry, and tsetcd's own RPCs. */
const others = ['.grpc.', '.opentelemetry.', '.tsetcdpb.'];

describe('proto/', () => {
  const want = describeAll(recorded);
  const have = describeAll(ours);

  it('declares what the recorded schema declares and nothing else', () => {
    const ofEtcd = [...have.keys()].filter((name) => !others.some((o) => name.startsWith(o)));
    expect(ofEtcd.sort()).toEqual([...want.keys()].sort());
    expect(want.size).toBeGreaterThan(150);
  });

  const added = {
    '.etcdserverpb.RequestHeader': { time: [2000, 'uint64', false, ''] },
    '.membershippb.Attributes': { directory_id: [1000, 'string', false, ''] },
  };

  it.each(Object.entries(added))("adds to etcd's %s only %j", (name, extra) => {
    const { fields } = want.get(name) as { fields: object };
    expect(have.get(name)).toEqual({ fields: { ...fields, ...extra } });
  });

  it.each([...want.keys()].filter((name) => !(name in added)))("declares %s as etcd's recorded schema does", (name) => {
    expect(have.get(name)).toEqual(want.get(name));
  });
});
