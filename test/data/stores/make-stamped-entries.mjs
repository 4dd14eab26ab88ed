// Writes the stored sample `stamped-entries-killed`: node test/data/stores/make-stamped-entries.mjs CHECKOUT
// CHECKOUT is a built checkout. Its server runs with a clock that this script sets before each write.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const program = resolve(process.argv[2] ?? '', 'bin/tsetcd');
const [url, peerUrl] = ['http://127.0.0.1:23791', 'http://127.0.0.1:23801'];
const top = mkdtempSync(join(tmpdir(), 'samples-'));
const [data, clockFile, shim] = ['data', 'clock', 'clock.cjs'].map((name) => join(top, name));
const setClock = (seconds) => writeFileSync(clockFile, String((1_700_000_000 + seconds) * 1000));
writeFileSync(
  shim,
  `let ms; Date.now = () => (ms = Number(require('fs').readFileSync(${JSON.stringify(clockFile)}, 'utf8')) || ms);`,
);

/** Starts the member, writes once at each of these times, and ends it with `signal`. */
async function run(times, signal) {
  const flags = [
    ...['--name=sample', `--data-dir=${data}`, '--backend-batch-interval=1h', `--initial-cluster=sample=${peerUrl}`],
    ...[`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
  ];
  const child = spawn(process.execPath, ['--require', shim, program, 'server', ...flags], { stdio: 'ignore' });
  const exit = once(child, 'exit');
  try {
    while ((await fetch(`${url}/health`).catch(() => undefined))?.ok !== true) {
      if (child.exitCode !== null) throw new Error(`the member exited with status ${child.exitCode}`);
      await sleep(100);
    }
    for (const seconds of times) {
      setClock(seconds);
      const body = JSON.stringify({ key: btoa('key'), value: btoa(String(seconds)) });
      const answer = await fetch(`${url}/v3/kv/put`, { method: 'POST', body });
      if (!answer.ok) throw new Error(await answer.text());
    }
  } finally {
    child.kill(signal);
    await exit;
  }
}

try {
  setClock(0);
  await run([10, 20], 'SIGTERM');
  await run([40, 30, 50], 'SIGKILL');
  const wal = join(data, 'member/wal');
  for (const name of readdirSync(wal)) {
    const path = join(wal, name);
    if (name.endsWith('.wal')) truncateSync(path, (readFileSync(path).findLastIndex((byte) => byte !== 0) | 4095) + 1);
    else rmSync(path);
  }
  const archive = join(import.meta.dirname, 'stamped-entries-killed.tar.gz');
  execFileSync('tar', ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '-C', data, '-czf', archive, 'member']);
} finally {
  rmSync(top, { recursive: true });
}
