// Lists each release's public interface as lines of text, and reports the lines that only the previous release has.
import { readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { Cluster } from '../bench/members.mjs';
import { listExportedTypes } from './exported-types.mjs';

export async function compareSurface({ previous, candidate }) {
  const paths = findHttpPaths(previous);
  const list = async (dir) => ({
    type: listExportedTypes(dir),
    flag: listFlags(dir),
    rpc: readFiles(join(dir, 'proto'), /\.proto$/).flatMap(({ name, text }) =>
      findAll(text, /\brpc (\w+)/g).map((rpc) => `${name} ${rpc}`),
    ),
    'chart value': flatten(parse(readFileSync(join(dir, 'deploy/helm/tsetcd/values.yaml'), 'utf8'))),
    ...(await probeCluster(dir, paths)),
  });
  const [before, after] = [await list(previous), await list(candidate)];
  const result = { unchanged: 0, differences: [] };
  for (const [kind, lines] of Object.entries(before)) {
    if (lines.length === 0) throw new Error(`found no ${kind} in ${previous}`);
    console.log(`${kind}: ${lines.length} compared`);
    const kept = new Set(after[kind]);
    for (const line of new Set(lines))
      if (kept.has(line)) result.unchanged++;
      else result.differences.push(`${kind} changed or removed: ${line}`);
  }
  return result;
}

const findAll = (text, pattern) => [...text.matchAll(pattern)].map(([, found]) => found);

const readFiles = (dir, pattern) =>
  readdirSync(dir, { recursive: true })
    .filter((name) => pattern.test(name))
    .map((name) => ({ name, text: readFileSync(join(dir, name), 'utf8') }));

/**
 * Extracts the commands, flags, defaults, environment variables and configuration keys from the generated man pages.
 */
function listFlags(dir) {
  return readFiles(join(dir, 'man'), /\.1$/).flatMap(({ name, text }) => {
    const entries = text.replaceAll('\\-', '-').split(/^\.(?:TP|SH.*)\n/m);
    const flags = entries.flatMap((entry) => {
      const spellings = findAll(entry.split('\n')[0], /\\fB(-[\w-]+)/g);
      const facts = findAll(entry, /^((?:Default|Environment|Key): .*)/gm);
      return spellings.flatMap((flag) => [flag, ...facts.map((fact) => `${flag} ${fact}`)]);
    });
    return [name, ...flags.map((flag) => `${name} ${flag}`)];
  });
}

function flatten(value, path = '') {
  if (value?.constructor !== Object) return [`${path} = ${JSON.stringify(value)}`];
  return [path, ...Object.entries(value).flatMap(([key, inner]) => flatten(inner, `${path}.${key}`))];
}

/** Every string in the HTTP handlers' source that looks like a path. */
function findHttpPaths(dir) {
  const sources = ['server/http', 'server/peer', 'api/gen'].flatMap((module) =>
    readFiles(join(dir, 'src', module), /\.ts$/),
  );
  return new Set(sources.flatMap(({ text }) => findAll(text, /['"](\/[a-z][\w/-]*)['"]/g)));
}

/**
 * Starts a cluster, and lists its HTTP paths (with the status of a GET request) and its metrics (with types and
 * labels).
 */
async function probeCluster(dir, paths) {
  const cluster = new Cluster('tsetcd', { members: 3, dir: tmpdir(), program: join(dir, 'bin/tsetcd') });
  try {
    await cluster.start();
    const [route, metric] = [[], []];
    for (const member of cluster.members) {
      await member.ask('kv/put', { key: btoa('key') });
      const page = await (await fetch(`${member.url}/metrics`)).text();
      metric.push(...findAll(page, /^# TYPE (.*)/gm));
      // Keep only the label names, because label values such as IDs differ between clusters.
      metric.push(...findAll(page.replace(/="(?:[^"\\]|\\.)*"/g, ''), /^(\w+\{.*\}) /gm));
    }
    const [{ url, peer }] = cluster.members;
    for (const [port, base] of Object.entries({ client: url, peer }))
      for (const path of paths) {
        const { status, body } = await fetch(base + path, { redirect: 'manual', signal: AbortSignal.timeout(30_000) });
        await body?.cancel();
        if (status !== 404) route.push(`${port} port: GET ${path}: ${status}`);
      }
    return { route, metric: [...new Set(metric)] };
  } finally {
    await cluster.remove();
  }
}
