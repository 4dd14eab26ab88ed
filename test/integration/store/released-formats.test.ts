// Tests that stores written by released versions open with all their data, even if the index is missing, corrupt or of
// another layout.
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import * as rpc from '../../../src/api/gen/methods.ts';
import type { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { fetchRevisionTimesAndUsers } from '../../../src/client/revision-metadata.ts';
import { startMember } from '../../../src/server/embed.ts';
import { type Backend, type BucketName, bucketNames } from '../../../src/store/backend.ts';
import { readKeyValueFields } from '../../../src/store/revlog/format.ts';
import { defaultBackendOptions } from '../../../src/store/revlog/log-backend.ts';
import { FaultyDisk } from '../../support/faulty-disk.ts';
import {
  readSampleContent,
  readSampleFiles,
  type SampleContent,
  type StoreSample,
  storeSamples,
} from '../../support/store-samples.ts';
import { open, runTurns, settle } from '../../unit/store/revlog/harness.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const dir = '/data/snap/db';
const all = { key: Buffer.alloc(0), end: Buffer.alloc(0) };

function show(b: Uint8Array): string {
  return b.length <= 48
    ? Buffer.from(b).toString('base64')
    : `${b.length}:${createHash('sha256').update(b).digest('hex').slice(0, 16)}`;
}

/** Copies only the sample's store files to an in-memory disk. */
function place(name: StoreSample | 'corrupt-note-1', clock: FakeClock): FaultyDisk {
  const disk = new FaultyDisk(clock);
  disk.mkdir(dir, 0o700);
  for (const [path, content] of readSampleFiles(name)) {
    const file = /^member\/snap\/db(?:\.store)?\/(.+)$/.exec(path)?.[1];
    if (file === undefined) continue;
    const f = disk.open(`${dir}/${file}`, { write: true, create: true });
    f.write(content, 0);
    f.close();
  }
  return disk;
}

/** Reads the store's whole content, in the format of the sample's expected content. */
function contentNow(backend: Backend): SampleContent['store'] {
  const rows: string[] = [];
  const scan = backend.scan(0, Infinity);
  for (let r = scan.next(); r !== undefined; r = scan.next())
    rows.push(`${r.main}.${r.sub}${r.tombstone ? 't' : ''} ${show(r.value)}`);
  scan.close();
  const entries = (name: BucketName): string[] => backend.entries(name).map(([k, v]) => `${show(k)} ${show(v)}`);
  return {
    consistentIndex: backend.consistentIndex,
    lastMain: backend.lastMain,
    rows,
    buckets: Object.fromEntries(bucketNames.map((name) => [name, entries(name)])),
  };
}

/** Checks the index against the stored records: every version of every key, the keys of leases, and the counts. */
function compareIndex(backend: Backend): void {
  const keys = new Map<string, { main: number; tombstone: boolean; lease: bigint }[]>();
  const scan = backend.scan(0, Infinity);
  for (let r = scan.next(); r !== undefined; r = scan.next()) {
    const { key, lease } = readKeyValueFields(r.value);
    const name = Buffer.from(key).toString('hex');
    keys.set(name, [...(keys.get(name) ?? []), { main: r.main, tombstone: r.tombstone, lease }]);
  }
  scan.close();
  let live = 0;
  const leases = new Map<bigint, string[]>();
  for (const [name, versions] of [...keys].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const key = Buffer.from(name, 'hex');
    for (const v of versions) {
      const seen = backend.visible(key, v.main);
      expect(seen?.main).toBe(v.tombstone ? undefined : v.main);
      if (seen !== undefined) expect(readKeyValueFields(backend.read(seen)).key).toEqual(key);
    }
    const newest = versions.at(-1)!;
    expect(backend.latest(key)).toMatchObject({ main: newest.main, tombstone: newest.tombstone });
    if (!newest.tombstone) live++;
    if (newest.lease !== 0n) leases.set(newest.lease, [...(leases.get(newest.lease) ?? []), name]);
  }
  expect(backend.countLatest(all)).toBe(live);
  for (const [lease, names] of leases)
    expect(backend.leaseKeys(lease).map((k) => Buffer.from(k).toString('hex'))).toEqual(names);
}

const named = (disk: MemoryDisk, end: string): string => `${dir}/${disk.list(dir).find((n) => n.endsWith(end)) ?? ''}`;
function change(disk: MemoryDisk, path: string, bytes: string, at: number): void {
  const file = disk.open(path, { write: true });
  file.write(Buffer.from(bytes), at);
  file.close();
}
function cut(disk: MemoryDisk, path: string, share: number): void {
  const file = disk.open(path, { write: true });
  file.truncate(Math.floor(file.size() * share));
  file.close();
}

/** Ways to delete or corrupt the files that the store can rebuild. */
const harms: Readonly<Record<string, (disk: FaultyDisk) => void>> = {
  'as it was left': () => undefined,
  'without a checkpoint of the index': (disk) => disk.unlink(`${dir}/index.ckpt`),
  'without the index file': (disk) => disk.unlink(named(disk, '.pages')),
  'without the index file and its checkpoint': (disk) => {
    disk.unlink(`${dir}/index.ckpt`);
    disk.unlink(named(disk, '.pages'));
  },
  'with an index of an older layout': (disk) => change(disk, `${dir}/index.ckpt`, '2', 7),
  'with an index of a later layout': (disk) => change(disk, `${dir}/index.ckpt`, '9', 7),
  'with a checkpoint cut short': (disk) => cut(disk, `${dir}/index.ckpt`, 0.5),
  'with an empty checkpoint': (disk) => cut(disk, `${dir}/index.ckpt`, 0),
  'with a corrupt checkpoint': (disk) => change(disk, `${dir}/index.ckpt`, '?', 60),
  'with an index file cut short': (disk) => cut(disk, named(disk, '.pages'), 0.4),
  'with a corrupt index file': (disk) => {
    const path = named(disk, '.pages');
    for (let at = 2000; at < disk.stat(path)!.bytes; at += 4096) change(disk, path, 'damaged', at);
  },
  'with a checkpoint that may not be read': (disk) => {
    disk.fault = (op, path) => (op === 'open' && path.endsWith('.ckpt') ? 'EACCES' : undefined);
  },
  'with an index file that cannot be opened': (disk) => {
    const old = named(disk, '.pages');
    disk.fault = (op, path) => (op === 'open' && path === old ? 'EMFILE' : undefined);
  },
  'with bad sectors under the index': (disk) => {
    const old = named(disk, '.pages');
    disk.fault = (op, path) => (op === 'read' && path === old ? 'EIO' : undefined);
  },
};

describe.each(storeSamples)('the store fixture %s from a released version', (name) => {
  const content = readSampleContent(name);

  it('contains original and rewritten segments, tombstones, leases and users', () => {
    const disk = place(name, new FakeClock());
    const segments = disk.list(dir).filter((n) => n.endsWith('.seg'));
    expect(segments.length).toBeGreaterThan(2);
    expect(segments.filter((n) => !n.endsWith('-0000.seg'))).toHaveLength(1);
    expect(content.store.rows.filter((r) => /^[0-9.]+t /.test(r)).length).toBeGreaterThan(0);
    expect(content.store.buckets['lease']!.length).toBeGreaterThan(0);
    expect(content.store.buckets['authUsers']).toHaveLength(2);
  });

  it.each(Object.keys(harms))('opens with all its data %s, and accepts new writes', async (how) => {
    const clock = new FakeClock();
    const disk = place(name, clock);
    harms[how]!(disk);
    for (const round of [1, 2]) {
      const backend = open(disk, clock, { ...defaultBackendOptions });
      expect(contentNow(backend)).toEqual(content.store);
      compareIndex(backend);
      if (round === 2) backend.put('auth', Buffer.from('new'), Buffer.from('entry'));
      await settle(clock, backend.close());
      clock.clear();
    }
    const last = open(disk, clock, { ...defaultBackendOptions });
    expect(last.get('auth', Buffer.from('new'))).toEqual(Buffer.from('entry'));
    await settle(clock, last.close());
  });

  const archives = name === 'format-1-killed' ? ([name, 'layout-2-killed'] as const) : [name];
  it.each(archives)('is served by a member from %s: keys at several revisions, leases, users', async (archive) => {
    const top = mkdtempSync(join(tmpdir(), 'tsetcd-stored-'));
    try {
      for (const [path, bytes] of readSampleFiles(archive)) {
        mkdirSync(dirname(join(top, path)), { recursive: true, mode: 0o700 });
        writeFileSync(join(top, path), bytes, { mode: 0o600 });
      }
      const member = await startMember({ dataDir: top, name: 'sample' });
      try {
        const { client } = member;
        expect(readFileSync(join(top, 'member/snap/db'), 'utf8')).toMatch(/^tsetcd placeholder 1\n/);
        for (const [at, expected] of Object.entries(content.keys)) {
          const { kvs } = await client.get('', { fromKey: true, revision: Number(at) });
          const seen = kvs.map(
            (kv) =>
              `${show(kv.key)} ${kv.createRevision} ${kv.modRevision} ${kv.version} ${kv.lease} ${show(kv.value)}`,
          );
          expect(seen).toEqual(expected);
        }
        expect((await client.leases()).map(String).sort()).toEqual(Object.keys(content.leases).sort());
        for (const [id, lease] of Object.entries(content.leases)) {
          const { grantedTTL, keys } = await client.leaseTimeToLive(BigInt(id), { keys: true });
          expect({ grantedTTL: Number(grantedTTL), keys: keys.map(show).sort() }).toEqual(lease);
        }
        const { users } = await client.call(rpc.Auth.userList, {});
        expect([...users].sort()).toEqual(Object.keys(content.users).sort());
        for (const [user, roles] of Object.entries(content.users))
          expect((await client.call(rpc.Auth.userGet, { name: user })).roles).toEqual(roles);
        expect((await client.put('written-now', 'yes')).header!.revision).toBe(content.revision + 1);
      } finally {
        await member.close();
      }
    } finally {
      rmSync(top, { recursive: true, force: true });
    }
  });
});

it('a data directory with the note of a corrupt segment opens, and its corrupt record is found again', async () => {
  const clock = new FakeClock();
  const backend = open(place('corrupt-note-1', clock), clock, { notesCorruption: true });
  backend.resumeRepairs();
  await runTurns(clock, 50);
  expect(backend.missingRows().map(({ key }) => Buffer.from(key ?? []).toString())).toEqual(['key/7']);
  expect(backend.countLatest(all)).toBe(20);
  backend.abandon();
});

describe('a data directory fixture with timestamped entries', () => {
  // Each list has the expected times of revisions 2 to 6, in seconds. The clock was set back before revision 5.
  it.each([
    ['as it was left', undefined, [10, 20, 40, 30, 50]],
    [
      'without the revision-times file, from the WAL alone',
      'member/revision-times',
      [undefined, undefined, 40, 30, 50],
    ],
  ])('restores revision timestamps when opened %s', async (_, lost, seconds) => {
    const top = mkdtempSync(join(tmpdir(), 'tsetcd-stored-'));
    try {
      for (const [path, bytes] of readSampleFiles('stamped-entries-killed')) {
        mkdirSync(dirname(join(top, path)), { recursive: true, mode: 0o700 });
        if (path !== lost) writeFileSync(join(top, path), bytes, { mode: 0o600 });
      }
      const member = await startMember({ dataDir: top, name: 'sample' });
      try {
        const { kvs } = await member.client.get('key');
        expect(kvs.map((kv) => [Buffer.from(kv.value).toString(), kv.modRevision])).toEqual([['50', 6]]);
        const revisions = [2, 3, 4, 5, 6];
        const found = await fetchRevisionTimesAndUsers(member.client, Buffer.from('key'), revisions, {
          timeoutMs: 5000,
        });
        expect(revisions.map((revision) => found.get(revision)?.time?.getTime())).toEqual(
          seconds.map((one) => (one === undefined ? undefined : (1_700_000_000 + one) * 1000)),
        );
      } finally {
        await member.close();
      }
    } finally {
      rmSync(top, { recursive: true, force: true });
    }
  });
});
