// Writes src/decode/kubernetes-schema.json, which maps field numbers to fields for every object that Kubernetes stores
// as protobuf. The data comes from Kubernetes' Go modules (Apache-2.0), fetched with the go command. Run this for each
// new Kubernetes version.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';

const version = 'v0.37.2';
const modules = ['api', 'apimachinery', 'apiextensions-apiserver', 'kube-aggregator'];
const out = join(dirname(fileURLToPath(import.meta.url)), '../../src/decode/kubernetes-schema.json');

const work = mkdtempSync(join(tmpdir(), 'tsetcd-schema-'));
writeFileSync(join(work, 'go.mod'), 'module schema\n');
const folders = new Map(
  modules.map((name) => {
    const text = execFileSync('go', ['mod', 'download', '-json', `k8s.io/${name}@${version}`], {
      cwd: work,
      encoding: 'utf8',
    });
    return [`k8s.io/${name}`, JSON.parse(text).Dir];
  }),
);
rmSync(work, { recursive: true });

const root = new protobuf.Root();
root.resolvePath = (_origin, target) => {
  const module = [...folders.keys()].find((name) => target.startsWith(`${name}/`));
  return module === undefined ? target : join(folders.get(module), target.slice(module.length + 1));
};
/** How Go writes each field as JSON, by `package.Message.number`. The names in protobuf often differ. */
const jsonTags = new Map();
/** Messages that are a list of strings in Go and in JSON: `package.Message`. */
const lists = new Set();
/** Package → API group. */
const groups = new Map();
const packages = [];
for (const [module, dir] of folders) {
  for (const file of readdirSync(dir, { recursive: true, encoding: 'utf8' })) {
    if (!file.endsWith('generated.proto')) continue;
    const folder = join(dir, dirname(file));
    const name = /^package (.*);/m.exec(readFileSync(join(dir, file), 'utf8'))[1];
    packages.push(name);
    root.loadSync(`${module}/${file}`, { keepCase: true });
    for (const source of readdirSync(folder).filter(
      (f) => f.endsWith('.go') && !f.startsWith('generated') && !f.endsWith('_test.go'),
    )) {
      const text = readFileSync(join(folder, source), 'utf8');
      const group = /GroupName\s*=\s*"([^"]*)"/.exec(text)?.[1];
      if (group !== undefined) groups.set(name, group);
      for (const [, type] of text.matchAll(/^type (\w+) \[\]string$/gm)) lists.add(`${name}.${type}`);
      for (const [, type, body] of text.matchAll(/^type (\w+) struct \{\n([\s\S]*?)^\}/gm))
        for (const [, goType, tag] of body.matchAll(/^\t(?:\w+ +)?([^\s`]+)\s+`([^`]*)`/gm)) {
          const number = /protobuf:"\w+, ?(\d+)/.exec(tag)?.[1];
          const json = /json:"([^",]*)/.exec(tag)?.[1];
          const omitted = /,omit(empty|zero)/.test(tag) && !goType.startsWith('*');
          if (number !== undefined && json !== undefined) jsonTags.set(`${name}.${type}.${number}`, { json, omitted });
        }
    }
  }
}
root.resolveAll();

/** Types with a custom JSON encoding, rather than an object of their fields. */
const special = {
  'k8s.io.apimachinery.pkg.apis.meta.v1.Time': 'time',
  'k8s.io.apimachinery.pkg.apis.meta.v1.MicroTime': 'micro-time',
  'k8s.io.apimachinery.pkg.apis.meta.v1.Duration': 'duration',
  'k8s.io.apimachinery.pkg.apis.meta.v1.FieldsV1': 'raw',
  'k8s.io.apimachinery.pkg.runtime.RawExtension': 'raw',
  'k8s.io.apiextensions_apiserver.pkg.apis.apiextensions.v1.JSON': 'raw',
  'k8s.io.apiextensions_apiserver.pkg.apis.apiextensions.v1beta1.JSON': 'raw',
  'k8s.io.apimachinery.pkg.api.resource.Quantity': 'quantity',
  'k8s.io.apimachinery.pkg.util.intstr.IntOrString': 'int-or-string',
};
/** Messages that JSON writes as the value of one of their fields. */
const unions = /^JSONSchemaPropsOr(Array|Bool|StringArray)$/;
const scalars = {
  string: 's',
  bytes: 'b',
  bool: 'o',
  int32: 'i',
  int64: 'i',
  uint32: 'u',
  uint64: 'u',
  double: 'd',
  float: 'f',
};

const messages = [];
const indexOf = new Map();
const typeName = (type) => type.fullName.slice(1);
function add(type) {
  const name = typeName(type);
  if (indexOf.has(name)) return indexOf.get(name);
  const index = messages.length;
  indexOf.set(name, index);
  messages.push(undefined);
  const fields = type.fieldsArray.map((f) => {
    const isUnion = unions.test(type.name);
    // A type that is declared as another one has no tags of its own.
    const tag = jsonTags.get(`${name}.${f.id}`) ?? { json: f.name, omitted: false };
    const flags = `${f.repeated ? 'r' : ''}${f.map ? 'm' : ''}${tag.json === '' ? 'l' : ''}${tag.omitted ? 'e' : ''}${isUnion ? 'v' : ''}`;
    const target = f.resolvedType;
    const kind =
      target instanceof protobuf.Type
        ? (special[typeName(target)] ?? (lists.has(typeName(target)) ? 'list' : add(target)))
        : (scalars[f.type] ?? f.type);
    return flags === '' ? [f.id, tag.json, kind] : [f.id, tag.json, kind, flags];
  });
  messages[index] = fields;
  return index;
}
const kinds = {};
for (const name of packages) {
  const group = groups.get(name) ?? groups.get(name.replace(/\.v\w+$/, ''));
  if (group === undefined) continue;
  for (const type of root.lookup(name).nestedArray) {
    if (!(type instanceof protobuf.Type) || type.fields.metadata?.resolvedType?.name !== 'ObjectMeta') continue;
    const api = name.split('.').at(-1);
    kinds[`${group === '' ? '' : `${group}/`}${api}/${type.name}`] = add(type);
  }
}

// The API versions of an object are mostly alike, so merge identical messages.
for (let merged = true; merged;) {
  merged = false;
  const first = new Map();
  const target = messages.map((m, i) => {
    const text = JSON.stringify(m);
    if (!first.has(text)) first.set(text, i);
    if (first.get(text) !== i && m !== null) merged = true;
    return first.get(text);
  });
  for (const [i, m] of messages.entries()) {
    if (m === null) continue;
    if (target[i] !== i) messages[i] = null;
    else for (const field of m) if (typeof field[2] === 'number') field[2] = target[field[2]];
  }
  for (const kind of Object.keys(kinds)) kinds[kind] = target[kinds[kind]];
}
const kept = messages.flatMap((m, i) => (m === null ? [] : [i]));
const place = new Map(kept.map((old, i) => [old, i]));
for (const i of kept) for (const field of messages[i]) if (typeof field[2] === 'number') field[2] = place.get(field[2]);
for (const kind of Object.keys(kinds)) kinds[kind] = place.get(kinds[kind]);
const schema = {
  source: `Kubernetes ${version}: field names and numbers of its API objects. Copyright The Kubernetes Authors, Apache-2.0.`,
  kinds,
  messages: kept.map((i) => messages[i]),
};
const lines = [
  `{"source":${JSON.stringify(schema.source)},`,
  `"kinds":${JSON.stringify(kinds)},`,
  `"messages":[`,
  schema.messages.map((m) => JSON.stringify(m)).join(',\n'),
  ']}',
];
writeFileSync(out, `${lines.join('\n')}\n`);
console.log(`${Object.keys(kinds).length} kinds, ${kept.length} messages`);
