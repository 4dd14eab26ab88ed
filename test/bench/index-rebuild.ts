/**
 * `npm run bench -- index-rebuild [--keys N]`: measures a start that must rebuild the index, because the checkpoint is
 * missing or has another format.
 *
 * A separate process builds a store of N keys in random order (keys and values have 32 bytes). The index is then
 * deleted and the store opened. CPU times exclude other processes on the machine.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { RealClock } from '../../src/host/real-clock.ts';
import { RealDisk } from '../../src/host/disk/real-disk.ts';
import { silentLog } from '../../src/base/log.ts';
import { buildBackend } from '../../src/store/revlog/build-backend.ts';
import { defaultBackendOptions, openBackend } from '../../src/store/revlog/log-backend.ts';

const [keysText = '1000000', top = '.', phase] = process.argv.slice(2);
const keys = Number(keysText);
const dir = join(top, 'db');
const clock = new RealClock();

/** Writes key number `i` into the buffer. A 32-bit permutation keeps the keys unique but scatters their order. */
function keyOf(i: number, into: Buffer): void {
  into.latin1Write(((Math.imul(i, 2654435761) >>> 0) + 4294967296).toString(16).slice(1), 18);
}

async function build(): Promise<void> {
  const builder = buildBackend({ ...defaultBackendOptions, disk: new RealDisk(), dir, clock, log: silentLog });
  for (let i = 0; i < keys; i++) {
    // An encoded KeyValue with key, version and value. The create and mod revisions do not matter here.
    const value = Buffer.concat([
      Buffer.from([0x0a, 32]),
      Buffer.alloc(32, '/registry/pods/ns/'),
      Buffer.from([0x20, 1, 0x2a, 32]),
      Buffer.alloc(32, 'v'),
    ]);
    keyOf(i, value.subarray(2, 34));
    builder.addRow({ main: i + 2, sub: 0, tombstone: false, value });
  }
  await builder.finish();
}

async function rebuild(): Promise<void> {
  rmSync(join(dir, 'index.ckpt'), { force: true });
  const cpu = process.cpuUsage();
  const start = performance.now();
  const backend = openBackend({ ...defaultBackendOptions, disk: new RealDisk(), dir, clock, log: silentLog });
  const { user, system } = process.cpuUsage(cpu);
  const peak = Number(/VmHWM:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) / 1024;
  const wrote = Number(/write_bytes: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]) / 1e6;
  const pages = readdirSync(dir).filter((n) => n.endsWith('.pages'));
  const index = pages.reduce((sum, n) => sum + statSync(join(dir, n)).size, 0) / 1e6;
  if (backend.countLatest({ key: Buffer.alloc(0), end: Buffer.alloc(0) }) !== keys)
    throw new Error('the new index lacks keys');
  const seconds = (performance.now() - start) / 1000;
  console.log(
    JSON.stringify({ seconds, cpuSeconds: (user + system) / 1e6, indexMB: index, writtenMB: wrote, peakMB: peak }),
  );
  await backend.close();
}

if (phase === 'build') await build();
else if (phase === 'rebuild') await rebuild();
else
  for (const next of ['build', 'rebuild']) {
    const { status } = spawnSync(process.execPath, [process.argv[1] ?? '', keysText, top, next], { stdio: 'inherit' });
    if (status !== 0) throw new Error(`${next} ended with ${status}`);
  }
