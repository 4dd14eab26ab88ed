// Gives every published client the same large data, with its default limits. Each has a reader: a program that gets an
// endpoint and a revision, reads the prefix range/, and then watches value/, deletion/, and resumed/ from that revision.
// It prints "GET|PUT|DELETE KEY VALUE_BYTES" for each key or event. TSETCD_FULL=1 adds etcd, and the gRPC proxy.
// @module-tag long
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import { referenceProgram, repoRoot, startSingleMember } from '../../support/member.ts';
import { startRoute } from '../../support/net/route.ts';
import { until } from '../../support/wait.mjs';
import * as data from './large-data.ts';

const installed = (path: string): string | undefined => [join(repoRoot, '.cache/reference', path)].find(existsSync);
const source = (path: string): string => join(import.meta.dirname, path);
const [python, nodeClient, java] = ['python/bin/python', 'node', 'java'].map(installed);

interface Reader {
  readonly name: string;
  /** Undefined if the client is not installed. */
  readonly needs: string | undefined;
  readonly usesJson?: boolean;
  commands(endpoint: string, revision: string): string[][];
  /** Converts a line of output, if it has another format. */
  parse?(line: string): string[];
}

const program = (name: string, needs: string | undefined, ...words: string[]): Reader => ({
  name,
  needs,
  commands: (endpoint, revision) => [[...words, endpoint, revision]],
});

const etcdctl = (name: string, path: string | undefined): Reader => ({
  name,
  needs: path,
  commands: (endpoint, revision) =>
    [
      ['get', 'range/', '--command-timeout=60s'],
      ['watch', 'value/'],
      ['watch', 'deletion/'],
      ['watch', 'resumed/', `--rev=${revision}`],
    ].map((words) => [path, `--endpoints=${endpoint}`, '--dial-timeout=60s', '-w=json', ...words, '--prefix']),
  parse(line) {
    const { kvs = [], Events = [] } = JSON.parse(line);
    const format = (kind: string, { key, value = '' }): string => `${kind} ${atob(key)} ${atob(value).length}`;
    return [
      ...kvs.map((kv) => format('GET', kv)),
      ...Events.map(({ type, kv }) => format(type ? 'DELETE' : 'PUT', kv)),
    ];
  },
});

const [largedata, rustcheck] = ['largedata', 'rustcheck'].map(referenceProgram);
const javaFlags = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', `${java}/*`];
const readers: readonly Reader[] = [
  program('Go clientv3', largedata, largedata),
  program('npm etcd3', nodeClient, process.execPath, source('node/large-data.mjs'), nodeClient),
  program('PyPI etcd3', python, python, source('python/large_data.py'), 'etcd3'),
  { ...program('PyPI etcd3gw', python, python, source('python/large_data.py'), 'etcd3gw'), usesJson: true },
  program('jetcd', java, 'java', ...javaFlags, source('java/LargeData.java')),
  {
    name: 'crate etcd-client',
    needs: rustcheck,
    commands: (endpoint, revision) => [[rustcheck, `http://${endpoint}`, 'large-data', revision]],
  },
  etcdctl('etcdctl 3.7.5', referenceProgram('etcdctl')),
  etcdctl('etcdctl 3.5.1', installed('python/bin/etcdctl')),
];

/** Returns a function that waits for a line, and then returns the lines about the same prefix, except for probes. */
function startReader(reader: Reader, endpoint: string, revision: number) {
  const lines: string[] = [];
  let errors = '';
  for (const [path, ...words] of reader.commands(endpoint, String(revision))) {
    const child = spawn(path, words, { stdio: ['ignore', 'pipe', 'pipe'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    createInterface(child.stdout).on('line', (line) => lines.push(...(reader.parse?.(line) ?? [line])));
    child.stderr.on('data', (text) => (errors += text));
  }
  return async (last: string, beforeCheck?: () => Promise<unknown>): Promise<string[]> => {
    const hasLast = async (): Promise<boolean> => (await beforeCheck?.(), lines.includes(last));
    await until(last, hasLast, 60_000, 100).catch((cause: unknown) => {
      throw new Error(`the client did not print "${last}": ${errors.slice(-2000)}`, { cause });
    });
    const prefix = last.slice(last.indexOf(' '), last.indexOf('/'));
    return lines.filter((line) => line.includes(prefix) && !line.includes('/probe'));
  };
}

const isFull = process.env['TSETCD_FULL'] === '1';
describe.each([
  { kind: 'tsetcd', route: 'no proxy' },
  ...(isFull ? [{ kind: 'tsetcd', route: 'one proxy' }] : []),
  ...(isFull && referenceProgram('etcd') ? [{ kind: 'etcd', route: 'no proxy' }] : []),
] as const)('on $kind with $route', ({ kind, route }) => {
  let writer: Client;
  let endpoint: string;
  beforeAll(async () => {
    const member = await startSingleMember({ kind, args: ['--unsafe-no-fsync'] });
    const started = await startRoute(route, [member.endpoint]);
    [endpoint] = started.endpoints;
    writer = connect({ endpoints: member.endpoint });
    await data.putAll(writer, data.rangeKeys, data.rangeValueBytes);
    return () => started.close().then(() => writer.close());
  }, 120_000);

  for (const reader of readers)
    it.skipIf(reader.needs === undefined || (reader.usesJson && route !== 'no proxy'))(
      `${reader.name} gets a large range, value, deletion and history, and then another event`,
      { timeout: 300_000 },
      async () => {
        await data.putAll(writer, data.deletedKeys, 1);
        await writer.delete('deletion/next');
        const history = await data.writeHistory(writer);
        const readUntil = startReader(reader, endpoint, history.revision);
        const range = data.rangeKeys.map((key) => `GET ${key} ${data.rangeValueBytes}`);
        expect(await readUntil(range.at(-1))).toEqual(range);

        // Not every client reports that its watch has been created.
        for (const key of ['value/probe', 'deletion/probe'])
          await readUntil(`PUT ${key} 1`, () => writer.put(key, 'x'));
        await writer.put('value/large', Buffer.alloc(data.largeValueBytes, 'v'));
        await writer.delete('deletion/', { prefix: true });
        const expected = {
          value: [`PUT value/large ${data.largeValueBytes}`],
          deletion: data.deletedKeys.map((key) => `DELETE ${key} 0`),
          resumed: history.keys.map((key) => `PUT ${key} ${data.resumedValueBytes}`),
        };
        for (const [prefix, events] of Object.entries(expected)) {
          await readUntil(events.at(-1));
          await writer.put(`${prefix}/next`, 'x');
          const next = `PUT ${prefix}/next 1`;
          expect(await readUntil(next)).toEqual([...events, next]);
        }
      },
    );
});
