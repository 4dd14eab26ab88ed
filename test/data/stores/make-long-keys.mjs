// Writes the stored sample `index-KIND`: node test/data/stores/make-long-keys.mjs CHECKOUT KIND
// CHECKOUT has the sources of a commit whose index is of that kind. The directory holds the store alone.
import { build } from 'esbuild';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const checkout = resolve(process.argv[2] ?? '');
const kind = process.argv[3] ?? '';
const top = mkdtempSync(join(tmpdir(), 'samples-'));
const program = join(top, 'program.mjs');
const room = existsSync(join(checkout, 'src/store')) ? 'store' : 'server/storage';
// Use a tiny run size, so that this small store gets several key trees, as a large one would.
const more = parseInt(kind) >= 5 ? '{ indexRunBytes: 2000 }' : '{}';
const workload = `
import { MemoryDisk } from 'program/base/memory-disk.ts';
import { silentLog } from 'program/base/log.ts';
import { RealClock } from 'program/host/real-clock.ts';
import { defaultBackendOptions, openBackend } from 'program/${room}/revlog/log-backend.ts';

export async function write() {
  const clock = new RealClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/db', 0o700);
  const backend = openBackend({ disk, dir: '/db', clock, log: silentLog, ...defaultBackendOptions, ...${more} });
  const varint = (n) => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >>> 7)]);
  const field = (tag, bytes) => Buffer.concat([Buffer.from([tag, ...varint(bytes.length)]), bytes]);
  const keys = [5, 300, 400, 401, 402, 500, 4081, 9000].flatMap((n) => ['a', 'b'].map((last) => Buffer.from(last.padStart(n, 'long/'))));
  const versions = keys.map(() => []);
  const counts = new Map();
  let main = 1;
  for (let i = 0; i < 160; i++) {
    const k = (i * 7) % keys.length;
    const key = keys[k];
    const tombstone = i % 23 === 22;
    const lease = tombstone || i % 5 > 0 ? 0 : 1 + (i % 3);
    main++;
    const { createRevision, version } = counts.get(k) ?? { createRevision: main, version: 1 };
    if (tombstone) counts.delete(k);
    else counts.set(k, { createRevision, version: version + 1 });
    const rest = [0x10, ...varint(createRevision), 0x18, ...varint(main), 0x20, ...varint(version)];
    const kv = tombstone ? field(0x0a, key) : Buffer.concat([field(0x0a, key), Buffer.from(rest), field(0x2a, Buffer.from('v' + i)), Buffer.from(lease ? [0x30, lease] : [])]);
    backend.append({ main, sub: 0, tombstone, key, kv, lease: BigInt(lease), ...(tombstone ? {} : { version, createRevision }) });
    versions[k].push(main);
    if (i % 4 === 3 && versions[k].length > 2) backend.kill(key, { main: versions[k].splice(versions[k].length >> 1, 1)[0], sub: 0 });
    backend.setConsistentIndex(i + 1, 1);
  }
  await backend.close();
  return disk.list('/db').map((name) => {
    const file = disk.open('/db/' + name, { write: false });
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.close();
    return [name, bytes];
  });
}
`;
try {
  await build({
    stdin: { contents: workload, resolveDir: checkout },
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    alias: { program: join(checkout, 'src') },
  });
  const { write } = await import(program);
  const dir = join(top, 'data/member/snap/db');
  mkdirSync(dir, { recursive: true });
  for (const [name, bytes] of await write()) writeFileSync(join(dir, name), bytes);
  execFileSync('tar', ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '--mtime=@0', '-C', `${top}/data`, '-cf', `${top}/all.tar`, 'member']);
  writeFileSync(join(import.meta.dirname, `index-${kind}.tar.gz`), execFileSync('gzip', ['-9n', '-c', `${top}/all.tar`], { maxBuffer: 1 << 28 }));
} finally {
  rmSync(top, { recursive: true });
}
