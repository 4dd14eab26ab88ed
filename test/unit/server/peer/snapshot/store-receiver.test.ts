// Tests receiving a store as separate files. After a disconnect, corruption or a full disk, the store is complete or
// absent, and the next transfer reuses the files already received.
import { describe, expect, it } from 'vitest';
import { parsePeerStoreInventory } from '../../../../../src/server/peer/snapshot/store-transfer-format.ts';
import { formatSegmentName } from '../../../../../src/store/revlog/format.ts';
import { type Delivery, Leader, Receiver, snapshotOf } from '../store-delivery.ts';
import { lengthPrefixedRaftMessage } from '../../../../../src/server/peer/snapshot/snapshot-sender.ts';

const mebibyte = 1024 * 1024;
const held = (r: Receiver): string[] => Object.keys(r.inbox.held.files);

describe('store transfer', () => {
  it.each([1, 1000, 1 << 30])("reproduces the leader's store from chunks of %i bytes", async (chunkBytes) => {
    const leader = new Leader();
    const body = await leader.body();
    const r = new Receiver();
    const d = r.begin().send(body, chunkBytes);
    d.request.onEnd?.();
    await r.settle();
    const index = leader.model.index;
    expect([d.begun, d.arrived, d.outcomes]).toEqual([1, 1, [{ refusal: undefined, index }]]);
    expect([r.disk.list('snap'), held(r)]).toEqual([[`${index}.snap.db`], []]);
    r.compare(index, leader);
  });

  it('resumes after a lost connection without resending received files', async () => {
    const leader = new Leader();
    const first = await leader.body();
    const r = new Receiver();
    const d = r.begin().send(first.subarray(0, first.length * 0.7));
    d.request.onAbort?.();
    await r.settle();
    expect(d.outcomes).toMatchObject([{ refusal: { kind: 'aborted' } }]);
    const kept = held(r);
    expect(kept.length).toBeGreaterThan(2);
    expect(r.disk.list('snap/tmp-store')).toHaveLength(kept.length);
    // The leader's store changes between the two attempts.
    leader.change(300);
    const second = await leader.body(parsePeerStoreInventory(JSON.stringify(r.inbox.held))?.files);
    const whole = await leader.body();
    const bytes = Object.entries(r.inbox.held.files).reduce(
      (sum, [name, file]) => sum + (name.endsWith('.seg') ? file.bytes : 0),
      0,
    );
    expect(bytes).toBeGreaterThan(50_000);
    expect(second.length).toBeLessThan(whole.length - bytes / 2);
    const next = r.begin().send(second);
    await r.settle();
    expect(next.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
    r.compare(leader.model.index, leader);
  });

  describe('after a restart of the receiver', () => {
    async function interrupted(): Promise<{ readonly leader: Leader; readonly r: Receiver }> {
      const [leader, r] = [new Leader(), new Receiver()];
      const body = await leader.body();
      r.begin().send(body.subarray(0, body.length * 0.7));
      await r.settle();
      return { leader, r };
    }

    it('resumes with the segments that have arrived', async () => {
      const { leader, r } = await interrupted();
      const segments = Object.entries(r.inbox.held.files).filter(([name]) => name.endsWith('.seg'));
      r.restart();
      expect(segments.length).toBeGreaterThan(0);
      expect(r.inbox.held.files).toEqual(Object.fromEntries(segments));
      const d = r.begin().send(await leader.body(r.inbox.held.files));
      await r.settle();
      expect(d.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
      r.compare(leader.model.index, leader);
    });

    it('removes the partial store if no transfer resumes', async () => {
      const { r } = await interrupted();
      r.restart();
      while (r.clock.step());
      expect(r.disk.list('snap')).toEqual([]);
    });

    it('removes the partial store at once if the disk is nearly full', async () => {
      const { r } = await interrupted();
      r.freeBytes = mebibyte;
      r.restart();
      expect([r.disk.list('snap'), held(r)]).toEqual([[], []]);
    });
  });

  it('does not reuse files received from a different leader', async () => {
    const r = new Receiver();
    const other = await new Leader(2).body();
    r.begin()
      .send(other.subarray(0, other.length * 0.7))
      .request.onAbort?.();
    await r.settle();
    const leader = new Leader(3, 900);
    const d = r.begin().send(await leader.body(r.inbox.held.files, 3));
    await r.settle();
    expect(d.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
    r.compare(leader.model.index, leader);
  });

  it('succeeds with gaps of seven minutes between chunks', async () => {
    const leader = new Leader(1, 100);
    const body = await leader.body();
    const r = new Receiver();
    const d = r.begin();
    for (let at = 0; at < body.length; at += 2000) {
      d.send(body.subarray(at, at + 2000));
      await r.settle();
      r.clock.now += 420_000;
      await r.settle();
    }
    expect(d.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
  });

  it('is aborted and cleaned up after ten minutes without data', async () => {
    const r = new Receiver();
    const body = await new Leader().body();
    const d = r.begin().send(body.subarray(0, body.length * 0.7));
    await r.settle();
    expect(held(r).length).toBeGreaterThan(0);
    // The connection goes silent without being closed.
    while (r.clock.step());
    expect([r.clock.now, r.disk.list('snap'), held(r)]).toEqual([600_000, [], []]);
    expect(d.outcomes).toMatchObject([{ refusal: { kind: 'aborted' } }]);
  });
});

describe('receiveStoreFiles', () => {
  it('supersedes a running transfer unless that one is from a later term', async () => {
    const leader = new Leader();
    const [old, body] = [await leader.body({}, 1), await leader.body({}, 2)];
    const r = new Receiver();
    const stale = r.begin().send(body.subarray(0, body.length / 2));
    const refused = r.begin().send(old);
    const d = r.begin().send(body);
    await r.settle();
    expect(refused.outcomes).toMatchObject([{ refusal: { kind: 'busy' } }]);
    expect(stale.outcomes).toMatchObject([{ refusal: { kind: 'aborted' } }]);
    expect(d.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
    r.compare(leader.model.index, leader);
  });

  it('rejects new transfers as busy while building the index, and survives a disconnect', async () => {
    const leader = new Leader();
    const body = await leader.body();
    const r = new Receiver();
    const d = r.begin().send(body);
    while (d.arrived === 0) r.clock.step();
    expect(r.inbox.held.isBusy).toBe(true);
    d.request.onAbort?.();
    const refused = r.begin().send(body);
    expect(refused.outcomes).toMatchObject([{ refusal: { kind: 'busy' } }]);
    await r.settle();
    expect([d.outcomes, r.inbox.held.isBusy]).toEqual([[{ refusal: undefined, index: leader.model.index }], false]);
  });

  /** Begins to send a segment of 64 MiB. */
  function beginSegment(r: Receiver): Delivery {
    const json = (o: object): Buffer => {
      const text = Buffer.from(JSON.stringify(o));
      const length = Buffer.alloc(4);
      length.writeUInt32BE(text.length);
      return Buffer.concat([length, text]);
    };
    const d = r.begin().send(lengthPrefixedRaftMessage(snapshotOf(5)));
    return d.send(json({ bytes: 1, kept: [] })).send(json({ name: formatSegmentName(1, 1, 0), bytes: 64 * mebibyte }));
  }

  it('pauses the request while more than 24 MiB wait for the disk', async () => {
    const r = new Receiver();
    const d = beginSegment(r);
    d.send(Buffer.alloc(24 * mebibyte), mebibyte);
    expect(d.paused).toBe(false);
    d.send(Buffer.alloc(1));
    expect(d.paused).toBe(true);
    await r.settle();
    expect(d.paused).toBe(false);
  });

  it('syncs every 8 MiB, so that no sync delays the WAL for long', async () => {
    const r = new Receiver();
    let [unsynced, most, written] = [0, 0, 0];
    r.disk.fault = (op, _path, from, to) => {
      if (op === 'write') {
        written += to - from;
        most = Math.max(most, (unsynced += to - from));
      } else if (op === 'sync') unsynced = 0;
      return undefined;
    };
    const d = beginSegment(r);
    for (let i = 0; i < 60; i++) {
      d.send(Buffer.alloc(mebibyte), 65_000);
      await r.settle();
    }
    expect([written, most]).toEqual([60 * mebibyte, 8 * mebibyte]);
  });

  it('fails on a sync error in the middle of a file, even if the next sync succeeds', async () => {
    const r = new Receiver();
    let syncs = 0;
    r.disk.fault = (op) => (op === 'sync' && ++syncs === 1 ? 'EIO' : undefined);
    const d = beginSegment(r);
    d.send(Buffer.alloc(20 * mebibyte), mebibyte);
    await r.settle();
    expect([d.outcomes, held(r), r.disk.list('snap/tmp-store')]).toMatchObject([
      [{ refusal: { kind: 'save' } }],
      [],
      [],
    ]);
  });

  it('rejects a transfer up front when there is not enough free space', async () => {
    const leader = new Leader();
    const body = await leader.body();
    const r = new Receiver();
    r.freeBytes = body.length;
    const d = r.begin().send(body);
    await r.settle();
    expect(d.outcomes).toMatchObject([{ refusal: { kind: 'room', text: expect.stringContaining('are free') } }]);
    expect(r.disk.list('snap')).toEqual([]);
  });

  it.each([
    ['open', 'ENOSPC'],
    ['write', 'ENOSPC'],
    ['write', 'EDQUOT'],
    ['sync', 'ENOSPC'],
  ] as const)('reports lack of space when %s fails with %s', async (op, code) => {
    const r = new Receiver();
    r.disk.fault = (what) => (what === op ? code : undefined);
    const d = r.begin().send(await new Leader().body());
    await r.settle();
    expect(d.outcomes).toMatchObject([{ refusal: { kind: 'room', text: expect.stringContaining(code) } }]);
  });

  it.each<[string, (body: Buffer) => Buffer, string]>([
    ['a flipped bit', (b) => ((b[b.length - 2000] = (b[b.length - 2000] as number) ^ 1), b), 'save'],
    [
      'a flipped bit in the checksum of a file',
      (b) => ((b[b.length - 5] = (b[b.length - 5] as number) ^ 1), b),
      'decode',
    ],
    ['a truncated body', (b) => b.subarray(0, b.length - 1), 'decode'],
    ['no message', (b) => b.fill(0xff, 0, 8), 'decode'],
    ['a file name outside the directory', (b) => (b.write('../../', b.indexOf('"name":"') + 8), b), 'decode'],
    ['omitted files that the receiver lacks', (b) => (b.write('"kept":[1]', b.indexOf('"kept":[]')), b), 'decode'],
  ])('installs no store from a transfer with %s', async (_, spoil, kind) => {
    const r = new Receiver();
    const d = r.begin().send(spoil(await new Leader().body()));
    d.request.onEnd?.();
    await r.settle();
    expect(d.outcomes).toMatchObject([{ refusal: { kind }, index: undefined }]);
    expect(r.disk.list('snap').filter((name) => !name.startsWith('tmp'))).toEqual([]);
  });

  it.each(['open', 'write', 'sync', 'rename', 'syncDir'] as const)(
    'fails on a disk error in %s, and succeeds on retry',
    async (op) => {
      const leader = new Leader();
      const body = await leader.body();
      const r = new Receiver();
      let struck = 0;
      r.disk.fault = (what, path) =>
        what === op && path.startsWith('snap/tmp-store') && struck++ === 0 ? 'EIO' : undefined;
      const d = r.begin().send(body);
      await r.settle();
      expect([struck > 0, d.outcomes]).toMatchObject([true, [{ refusal: { kind: 'save' } }]]);
      const next = r.begin().send(await leader.body(r.inbox.held.files));
      await r.settle();
      expect(next.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
      r.compare(leader.model.index, leader);
    },
  );
});

it('a transferred store with a corrupt row is rejected and its files are removed', async () => {
  const leader = new Leader();
  const files = await leader.files();
  const first = files.files.find((f) => f.name.endsWith('.seg'));
  const damaged = leader.disk.open(`/data/snap/db/${first?.name}`, { write: true });
  damaged.write(Buffer.from('damage'), 3000);
  damaged.close();
  files.release();
  const r = new Receiver();
  const d = r.begin().send(await leader.body());
  await r.settle();
  expect(d.outcomes).toMatchObject([{ refusal: { kind: 'save', text: expect.stringContaining('checksum') } }]);
  // Files received earlier are kept until a timer expires, so run all timers.
  while (r.clock.step());
  expect([r.disk.list('snap'), r.inbox.held]).toEqual([[], { format: 1, index: 6, isBusy: false, files: {} }]);
});

it('closing StoreTransferInbox aborts the running transfer and leaves no timers', async () => {
  const r = new Receiver();
  const body = await new Leader().body();
  const d = r.begin().send(body.subarray(0, body.length / 2));
  r.inbox.close();
  await r.settle();
  expect(d.outcomes).toMatchObject([{ refusal: { kind: 'aborted' } }]);
  const late = r.begin().send(body);
  await r.settle();
  expect([late.outcomes.length, r.clock.step()]).toEqual([1, false]);
});

describe('the index in a store transfer', () => {
  /** Transfers the store. Returns the names of the files sent, and what the receiver reports about its index. */
  async function received(leader: Leader, index?: number): Promise<string[]> {
    const r = new Receiver();
    const body = await leader.body({}, 2, index);
    const d = r.begin().send(body);
    await r.settle();
    expect(d.outcomes).toEqual([{ refusal: undefined, index: leader.model.index }]);
    r.compare(leader.model.index, leader);
    return [...body.latin1Slice().matchAll(/"name":"([^"]+)"/g)].map((m) => m[1] ?? '');
  }

  it('is sent only to members that support its layout', async () => {
    const leader = new Leader();
    expect((await received(leader)).filter((name) => name.startsWith('index'))).toEqual([
      'index.ckpt',
      'index-00000001.pages',
    ]);
    expect((await received(leader, 0)).filter((name) => name.startsWith('index'))).toEqual([]);
  });

  it('is released before sending starts if the receiver does not support it', async () => {
    const leader = new Leader();
    const files = await leader.files();
    const steps: string[] = [];
    for (const file of files.files) {
      const { open, release } = file;
      file.open = () => (steps.push('sends a file'), open.call(file));
      file.release = () => (steps.push(`releases ${file.name}`), release?.call(file));
    }
    await leader.bodyOf(files, {}, 2, 0);
    expect(steps.slice(0, 3)).toEqual(['releases index.ckpt', 'releases index-00000001.pages', 'sends a file']);
  });

  it('is rebuilt by the receiver when a page is corrupt', async () => {
    const leader = new Leader();
    const damaged = leader.disk.open('/data/snap/db/index-00000001.pages', { write: true });
    for (let at = 100; at < damaged.size(); at += 4096) damaged.write(Buffer.from('damage'), at);
    damaged.close();
    expect(await received(leader)).toContain('index.ckpt');
  });
});
