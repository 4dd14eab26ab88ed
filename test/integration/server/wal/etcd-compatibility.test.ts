// Tests WAL compatibility with etcd: with recorded files, and in both directions with the real binary if it is
// installed.
import { spawn, type ChildProcess } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Record as RecordCodec } from '../../../../src/api/gen/walpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { openWalAtNewestSnapshot } from '../../../../src/server/snap/recover.ts';
import { Snapshotter, encodeSnapshotFile } from '../../../../src/server/snap/snapshotter.ts';
import { WalRecordType } from '../../../../src/server/wal/format.ts';
import { WalRecordWriter } from '../../../../src/server/wal/record-writer.ts';
import { readWal } from '../../../../src/server/wal/replay.ts';
import { WAL, type WalOptions } from '../../../../src/server/wal/wal.ts';
import { EntryCodec, HardStateCodec } from '../../../../src/api/gen/raftpb.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { sleep } from '../../../support/wait.mjs';
import { listLockedSegments } from '../../../support/store/wal-segments.ts';

const recorded = join(import.meta.dirname, '../../../data/wal/etcd-3.7.1');
const etcd = join(import.meta.dirname, '../../../../.cache/reference/bin/etcd');
const noSnapshot = { index: 0, term: 0 };
const disk = new RealDisk();

let top: string;
beforeAll(() => {
  top = mkdtempSync(join(tmpdir(), 'wal-etcd-'));
});
afterAll(() => rmSync(top, { recursive: true, force: true }));

function optionsFor(dir: string): WalOptions {
  return {
    disk,
    clock: new RealClock(),
    dir,
    log: silentLog,
    onFatal: (e) => {
      throw e;
    },
  };
}

/** Decodes the records of a directory's WAL segments independently of tsetcd's reader. */
function rawRecords(dir: string): { type: number; data: Uint8Array; segment: number }[] {
  const records: { type: number; data: Uint8Array; segment: number }[] = [];
  for (const [segment, name] of readdirSync(dir)
    .filter((n) => n.endsWith('.wal'))
    .sort()
    .entries()) {
    const bytes = readFileSync(join(dir, name));
    for (let at = 0; at + 8 <= bytes.length;) {
      const n = bytes.readUInt32LE(at);
      if (n === 0) break;
      const record = RecordCodec.decode(bytes.subarray(at + 8, at + 8 + n));
      records.push({ type: record.type, data: record.data, segment });
      at += 8 + n + (bytes[at + 7] === 0 ? 0 : (bytes[at + 7] as number) & 7);
    }
  }
  return records;
}

/** Re-encodes the WAL records in `dir` with tsetcd's writer. Returns one buffer per segment. */
function reencoded(dir: string): Buffer[] {
  const segments: WalRecordWriter[] = [];
  let crc = 0;
  for (const { type, data, segment } of rawRecords(dir)) {
    const writer = (segments[segment] ??= new WalRecordWriter(1 << 20));
    if (writer.length === 0) writer.crc = crc;
    if (type === WalRecordType.crc) writer.crcRecord();
    else if (type === WalRecordType.entry) writer.entry(EntryCodec.decode(data));
    else if (type === WalRecordType.state) writer.state(HardStateCodec.decode(data));
    else writer.record(type as WalRecordType, data);
    crc = writer.crc;
  }
  return segments.map((w) => Buffer.from(w.bytes.subarray(0, w.length)));
}

function expectSameFrames(dir: string): void {
  const names = readdirSync(dir)
    .filter((n) => n.endsWith('.wal'))
    .sort();
  for (const [i, ours] of reencoded(dir).entries()) {
    const theirs = readFileSync(join(dir, names[i] as string));
    expect(theirs.subarray(0, ours.length).equals(ours)).toBe(true);
    expect(theirs.subarray(ours.length).every((b) => b === 0)).toBe(true);
  }
}

describe('WAL compatibility with files recorded from etcd 3.7.1', () => {
  test('reads the entries, HardState and snapshot records', () => {
    const replay = readWal(disk, `${recorded}/wal`, noSnapshot);
    expect(replay.lastIndex).toBe(19);
    expect(replay.hardState).toMatchObject({ term: 2, commit: 19 });
    expect(replay.entries.map((e) => e.Type)).toEqual([1, ...new Array<number>(18).fill(0)]);
    expect(Buffer.from(replay.entries[18]?.Data ?? []).toString('latin1')).toContain('value15');
    expect(replay.torn).toBeUndefined();
    expect(replay.snapshots.map((s) => [s.index, s.term])).toEqual([
      [0, 0],
      [11, 2],
    ]);
    expect(readWal(disk, `${recorded}/wal`, { index: 11, term: 2 }).entries.map((e) => e.Index)).toEqual([
      12, 13, 14, 15, 16, 17, 18, 19,
    ]);
  });

  test('re-encodes the records to identical bytes', () => expectSameFrames(`${recorded}/wal`));

  test('reads the snapshot file and re-encodes it to identical bytes', () => {
    const snapshotter = new Snapshotter({ disk, dir: `${recorded}/snap`, log: silentLog });
    const snapshot = snapshotter.load(snapshotter.names()[0]!);
    expect(snapshot?.metadata).toMatchObject({ index: 11, term: 2 });
    expect(JSON.parse(Buffer.from(snapshot?.data ?? []).toString())).toHaveProperty('Root');
    const bytes = readFileSync(`${recorded}/snap/0000000000000002-000000000000000b.snap`);
    expect(Buffer.from(encodeSnapshotFile(snapshot as NonNullable<typeof snapshot>)).equals(bytes)).toBe(true);
  });

  test('recovers from the newest snapshot and appends to the log', async () => {
    cpSync(recorded, join(top, 'recorded'), { recursive: true });
    const snapshotter = new Snapshotter({ disk, dir: join(top, 'recorded/snap'), log: silentLog });
    const r = openWalAtNewestSnapshot(optionsFor(join(top, 'recorded/wal')), snapshotter);
    expect(r.snapshot?.metadata?.index).toBe(11);
    expect(r.entries).toHaveLength(8);
    expect(r.repair).toBeUndefined();
    await new Promise<void>((resolve) =>
      r.wal.save(
        [{ Type: 0, Term: 3, Index: 20, Data: Buffer.from('x') }],
        { term: 3, vote: 1n, commit: 19 },
        true,
        resolve,
      ),
    );
    await r.wal.close();
    expect(readWal(disk, join(top, 'recorded/wal'), noSnapshot).lastIndex).toBe(20);
    expectSameFrames(join(top, 'recorded/wal'));
  });
});

if (existsSync(etcd)) {
  describe('WAL compatibility with a running etcd', () => {
    let clientUrl: string;
    let peerUrl: string;
    const data = (): string => join(top, 'data');
    const walDir = (): string => join(data(), 'member/wal');

    beforeAll(async () => {
      [clientUrl = '', peerUrl = ''] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    });

    test(
      "reads etcd's multi-segment WAL, and etcd starts from WALs that tsetcd extended or wrote",
      { timeout: 300_000 },
      async () => {
        let member = await start();
        for (let i = 0; i < 66; i++) await put(`key${i}`, Buffer.alloc(1_000_000, i).toString('base64'));
        await stop(member);
        expect(readdirSync(walDir()).filter((n) => n.endsWith('.wal')).length).toBe(2);
        expectSameFrames(walDir());
        const before = readWal(disk, walDir(), noSnapshot);
        expect(before.entries.length).toBe(before.lastIndex);

        // etcd must still start after tsetcd has opened its WAL for writing and closed it.
        const opened = WAL.open(optionsFor(walDir()), noSnapshot);
        expect(opened.lastIndex).toBe(before.lastIndex);
        await opened.wal.close();
        member = await start();
        expect(await get('key65')).toBe(Buffer.alloc(1_000_000, 65).toString('base64'));
        await put('after', Buffer.from('ours').toString('base64'));
        await stop(member);

        // Rewrite the same content with tsetcd's WAL, which chooses its own segment boundaries.
        const content = readWal(disk, walDir(), noSnapshot);
        const ours = join(top, 'ours/wal');
        mkdirSync(join(top, 'ours'));
        const wal = WAL.create(optionsFor(ours), content.metadata);
        for (const e of content.entries)
          await new Promise<void>((resolve) => wal.save([e], { ...content.hardState, commit: e.Index }, true, resolve));
        expect(listLockedSegments(disk, ours)).toHaveLength(2);
        await wal.close();
        renameSync(walDir(), join(top, 'theirs'));
        renameSync(ours, walDir());
        member = await start();
        expect(await get('after')).toBe(Buffer.from('ours').toString('base64'));
        await put('more', Buffer.from('theirs').toString('base64'));
        await stop(member);
        const after = readWal(disk, walDir(), noSnapshot);
        expect(after.lastIndex).toBeGreaterThan(content.lastIndex);
        expectSameFrames(walDir());
      },
    );

    async function start(): Promise<ChildProcess> {
      const args = ['--name', 'a', '--data-dir', data(), '--log-level', 'error', '--listen-client-urls', clientUrl];
      args.push(
        '--advertise-client-urls',
        clientUrl,
        '--listen-peer-urls',
        peerUrl,
        '--initial-advertise-peer-urls',
        peerUrl,
      );
      args.push('--initial-cluster', `a=${peerUrl}`);
      const member = spawn(etcd, args, { stdio: ['ignore', 'ignore', 'pipe'] });
      let errors = '';
      member.stderr?.on('data', (chunk: Buffer) => (errors += chunk.toString()));
      for (;;) {
        if (member.exitCode !== null) throw new Error(`etcd ended: ${errors}`);
        const healthy = await fetch(`${clientUrl}/health`).then(
          (r) => r.ok,
          () => false,
        );
        if (healthy) return member;
        await sleep(50);
      }
    }

    async function stop(member: ChildProcess): Promise<void> {
      const ended = new Promise((resolve) => member.once('exit', resolve));
      member.kill('SIGTERM');
      await ended;
    }

    async function call(path: string, body: unknown): Promise<{ kvs?: { value: string }[] }> {
      const response = await fetch(`${clientUrl}/v3/kv/${path}`, { method: 'POST', body: JSON.stringify(body) });
      if (!response.ok) throw new Error(await response.text());
      return (await response.json()) as { kvs?: { value: string }[] };
    }

    async function put(key: string, value: string): Promise<void> {
      await call('put', { key: Buffer.from(key).toString('base64'), value });
    }

    async function get(key: string): Promise<string | undefined> {
      return (await call('range', { key: Buffer.from(key).toString('base64') })).kvs?.[0]?.value;
    }
  });
}
