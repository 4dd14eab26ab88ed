// Truncates a killed member's WAL inside its last records, or flips a bit in it. The member must either start with the
// intact records or fail with an error that names the corrupt one. It must never serve wrong data.
// Every byte and 400 bits: TSETCD_FULL=1 npm test test/system/robustness/wal-corruption
// @module-tag slow
// @module-tag long
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { connect } from '../../../src/client/index.ts';
import { WalSegmentReader } from '../../../src/server/wal/segment-reader.ts';
import { WalError } from '../../../src/server/wal/errors.ts';
import { freePorts, startSingleMember, launcher, program, scratch, type MemberProcess } from '../../support/member.ts';
import { diskWithFiles, readTree, startOn } from './in-process.ts';

const full = process.env['TSETCD_FULL'] === '1';
const segment = 'member/wal/0000000000000000-0000000000000000.wal';
const writes = 30;
/** The offset of the initial checksum value in the WAL's first record. */
const checksumAt = 11;

describe('the WAL of a killed member', () => {
  let member: MemberProcess & { remove(): Promise<void> };
  const temp = scratch();
  /** The data directory's files. No write has reached the store yet, so all must be replayed from the WAL. */
  let files: Map<string, Uint8Array>;
  /** The start offset of each WAL record, followed by the end offset of the last one. */
  const offsets: number[] = [];

  beforeAll(async () => {
    member = await startSingleMember({ args: ['--backend-batch-interval=1h'] });
    const client = connect({ endpoints: [member.endpoint] });
    for (let n = 1; n <= writes; n++) await client.put(`k${n}`, `v${n}`.repeat(20));
    client.close();
    await member.stop('SIGKILL');
    files = readTree(member.options.dataDir);
    const disk = diskWithFiles(files);
    const reader = new WalSegmentReader(disk.open(`data/${segment}`, { write: false }), { crc: 0, isLast: true });
    do offsets.push(reader.offset);
    while (reader.next() === 'record');
    // Keep only a little of the segment's preallocated space.
    files.set(segment, wal().subarray(0, (offsets.at(-1) as number) + 16_384));
  });

  const wal = (): Uint8Array => Uint8Array.from(files.get(segment) ?? []);
  const start = (bytes: Uint8Array): ReturnType<typeof startOn> =>
    startOn(diskWithFiles(new Map([...files, [segment, bytes]])));

  /** Starts a member on this WAL, checks the order and values of the recovered writes, and returns their number. */
  const kept = async (bytes: Uint8Array): Promise<number> => {
    const running = await start(bytes);
    const { kvs } = await running.client.get('k', { prefix: true, sort: { by: 'CREATE', order: 'ASCEND' } });
    kvs.forEach((kv, i) => {
      expect(Buffer.from(kv.key).toString()).toBe(`k${i + 1}`);
      expect(Buffer.from(kv.value).toString()).toBe(`v${i + 1}`.repeat(20));
      expect(kv.modRevision).toBe(i + 2);
    });
    // A new write must get the next revision.
    const r = await running.client.put('next', 'x');
    expect(r.header?.revision).toBe(kvs.length + 2);
    await running.stop();
    return kvs.length;
  };

  it('recovers every write when it is intact', async () => {
    expect(await kept(wal())).toBe(writes);
  });

  it('loses at most the last records when it is truncated inside them', async () => {
    // Cut within the last two records, because the final one may hold only a commit index and no write.
    const [beforeLast = 0, last = 0, end = 0] = offsets.slice(-3);
    for (let at = beforeLast; at <= end; at += full ? 1 : 11)
      expect(await kept(wal().subarray(0, at)), `cut at ${at}`).toBeGreaterThanOrEqual(writes - (at < last ? 2 : 1));
  });

  it('loses at most the affected records when its last sectors are zeroed', async () => {
    const end = offsets.at(-1) as number;
    for (let sector = end - (end % 512); sector > end - 2500; sector -= 512) {
      const whole = offsets.filter((o) => o <= sector).length;
      expect(await kept(wal().fill(0, sector)), `zero from ${sector}`).toBeGreaterThanOrEqual(
        writes - (offsets.length - whole),
      );
    }
  });

  it('is rejected or loses nothing when a bit is flipped', async () => {
    const random = new SeededRandom(7);
    const end = offsets.at(-1) as number;
    for (let i = 0; i < (full ? 400 : 25); i++) {
      const at = i === 0 ? checksumAt : random.u32() % (offsets[offsets.length >> 1] as number);
      const bytes = wal();
      (bytes[at] as number) ^= 1 << (random.u32() % 8);
      const outcome = await start(bytes).then(
        async (running) => {
          await running.stop();
          return 'started';
        },
        (error: unknown) => error,
      );
      // The member may start, because it can repair a flipped bit in a length field from the record's content.
      if (outcome === 'started') expect(await kept(bytes), `bit at ${at} of ${end}`).toBe(writes);
      else {
        expect(outcome, `bit at ${at}`).toBeInstanceOf(WalError);
        expect((outcome as WalError).message, `bit at ${at}`).toMatch(
          /0000000000000000-0000000000000000\.wal, offset \d+, record \d+\)/,
        );
        const place = (outcome as WalError).location.offset as number;
        expect(offsets, `bit at ${at}`).toContain(place);
        const hit = offsets.filter((o) => o <= at).length - 1;
        // A corrupt initial checksum may be detected only at the following record.
        const named = offsets.slice(hit, at === checksumAt ? hit + 2 : hit + 1);
        expect(named, `bit at ${at}`).toContain(place);
      }
    }
  });

  it('causes exit status 20, with file and offset logged, when a bit is flipped', async () => {
    const dir = join(temp.dir, 'flipped');
    cpSync(member.options.dataDir, dir, { recursive: true });
    const record = offsets[offsets.length >> 1] as number;
    const bytes = readFileSync(join(dir, segment));
    (bytes[record + 20] as number) ^= 4;
    writeFileSync(join(dir, segment), bytes);
    const [client = 0, peer = 0] = await freePorts(2);
    const flags = [
      '--data-dir',
      dir,
      '--listen-client-urls',
      `http://127.0.0.1:${client}`,
      '--advertise-client-urls',
      'http://127.0.0.1:1',
    ];
    const r = spawnSync(launcher, [program, 'server', ...flags, '--listen-peer-urls', `http://127.0.0.1:${peer}`], {
      encoding: 'utf8',
      timeout: 20_000,
    });
    expect(r.status).toBe(20);
    const last = JSON.parse(r.stderr.trim().split('\n').at(-1) ?? '') as {
      level: string;
      error: string;
      reason: string;
    };
    expect(last.level).toBe('fatal');
    expect(last.error).toContain(`${join(dir, segment)}, offset ${record}, record `);
    expect(['walChecksumMismatch', 'walRecordMalformed']).toContain(last.reason);
  });
});
