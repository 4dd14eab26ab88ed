// The workload behind the stored samples, bundled by make.mjs with the sources of the commit that writes them (`program`).
//   run DIR stopped|killed   writes to a member, then shuts it down or kills it; prints what its clients see
//   dump DIR                 prints what the store of a data directory holds
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as rpc from 'program/api/gen/methods.ts';
import { silentLog } from 'program/base/log.ts';
import { Client, op } from 'program/client/client.ts';
import { PasswordWorker } from 'program/host/password-worker.ts';
import { processFigures } from 'program/host/process-figures.ts';
import { RealClock } from 'program/host/real-clock.ts';
import { RealDisk } from 'program/host/real-disk.ts';
import { RealRandom } from 'program/host/real-random.ts';
import { parseTokenOptions } from 'program/server/auth/token-options.ts';
import { buildConfig } from 'program/server/config/build-config.ts';
import { readOptions } from 'program/server/config/options.ts';
import { startServer } from 'program/server/server.ts';
import { bucketNames } from 'program/server/storage/backend.ts';
import { defaultBackendOptions, openBackend } from 'program/server/storage/revlog/log-backend.ts';
import { makeTokens } from 'program/server/tokens.ts';

const [, , what, dir, end] = process.argv;
const clock = new RealClock();
const disk = new RealDisk({ unsafeNoFsync: false });

const digest = (b) => createHash('sha256').update(b).digest('hex').slice(0, 16);
/** Formats short values as base64, and long ones as their length and digest. */
const show = (b) => (b.length <= 48 ? Buffer.from(b).toString('base64') : `${b.length}:${digest(b)}`);

if (what === 'dump') dump();
else await run();

function dump() {
  // After a graceful shutdown, `db` is a file in etcd's format, and our store is in `db.store`.
  const beside = join(dir, 'member/snap/db.store');
  const backend = openBackend({ disk, dir: existsSync(beside) ? beside : join(dir, 'member/snap/db'), clock, log: silentLog, ...defaultBackendOptions, verify: true });
  const rows = [];
  const scan = backend.scan(0, Infinity);
  for (let r = scan.next(); r !== undefined; r = scan.next()) rows.push(`${r.main}.${r.sub}${r.tombstone ? 't' : ''} ${show(r.value)}`);
  scan.close();
  const buckets = Object.fromEntries(bucketNames.map((name) => [name, backend.entries(name).map(([k, v]) => `${show(k)} ${show(v)}`)]));
  console.log(JSON.stringify({ consistentIndex: backend.consistentIndex, lastMain: backend.lastMain, rows, buckets }));
  backend.abandon();
}

async function run() {
  const url = 'http://127.0.0.1:0';
  const argv = ['--name=sample', `--data-dir=${dir}`, `--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, '--listen-peer-urls=http://127.0.0.1:2380', '--snapshot-count=400'];
  const { config } = buildConfig(readOptions({ argv, env: {}, readFile: () => '', parseYaml: () => ({}) }));
  const random = new RealRandom();
  const alive = setInterval(() => {}, 1 << 30);
  const server = await startServer({
    config, disk, clock, random, log: silentLog, hasher: new PasswordWorker(), listen: false, databaseFile: true, figures: processFigures,
    tokens: makeTokens(parseTokenOptions(config.authToken), { clock, random, simpleTtlMs: 300_000, readFile: () => '' }),
    runtime: { name: 'node', os: process.platform, arch: process.arch, cpus: 1, argv: [] },
    sizes: { walSegmentBytes: 64 * 1024, store: { segmentBytes: 16 * 1024, cacheBytes: 4 << 20, checkpointBytes: 8 * 1024 }, logCutEntries: 100, raftMessageBytes: 64 * 1024 },
    onFatal: (error) => {
      throw error;
    },
  });
  const client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
  const settled = () => new Promise((done) => setTimeout(done, 400));
  const revision = async () => (await client.get('none')).header.revision;

  for (let i = 1; i <= 4; i++) await client.grantLease(9_000_000 + i, BigInt(i) << 40n);
  const value = (i, bytes) => `${i} `.padEnd(bytes, 'v');

  // Fill a segment that is mostly live and so is never rewritten. A few of its keys are deleted later.
  for (let i = 0; i < 60; i++) {
    await client.put(`stays/${i}`, value(i, 200), { lease: i % 5 === 0 ? BigInt(1 + (i % 4)) << 40n : 0n });
    if (i % 10 === 3) await client.put(`doomed/${i}`, value(i, 20), { lease: i === 13 ? 1n << 40n : 0n });
  }
  await client.put(`${'long/'.repeat(100)}a`, 'in overflow pages');
  await client.put(`${'long/'.repeat(2000)}b`, 'in several');
  await client.put(Buffer.from([0, 255, 1, 254]), Buffer.from([0, 1, 2, 255]));
  // Fill segments that are mostly garbage and so get rewritten, which drops the tombstones of the `doomed/` keys.
  for (let i = 0; i < 260; i++) {
    if (i % 40 === 20) await client.delete(`doomed/${(i / 40 + 0.5) * 10 - 7}`);
    await client.put(`turns/${i % 7}`, value(i, 150));
  }
  await client.delete('stays/7');
  await client.txn().then(op.put('txn/a', '1'), op.put('txn/b', '2'), op.delete('turns/6')).commit();
  await client.compact(await revision(), { physical: true });
  await settled();
  await settled();
  // After the compaction, add new versions, a recreated key, retained tombstones, a partial compaction, users and a
  // revoked lease.
  for (let i = 0; i < 90; i++) {
    await client.put(`turns/${i % 7}`, value(i, 60));
    if (i % 20 === 0) await client.put(`later/${i}`, value(i, 30), { lease: 2n << 40n });
  }
  await client.put('doomed/13', 'back');
  await client.delete('later/', { prefix: true });
  await client.revokeLease(4n << 40n);
  const compacted = (await revision()) - 40;
  await client.compact(compacted, { physical: true });
  const { Auth } = rpc;
  await client.call(Auth.userAdd, { name: 'root', password: 'rootpw' });
  await client.call(Auth.userAdd, { name: 'alice', password: 'alicepw' });
  await client.call(Auth.roleAdd, { name: 'reader' });
  await client.call(Auth.roleGrantPermission, { name: 'reader', perm: { permType: 0, key: Buffer.from('stays/'), rangeEnd: Buffer.from('stays0') } });
  await client.call(Auth.userGrantRole, { user: 'alice', role: 'reader' });
  await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await settled();
  for (let i = 0; i < 30; i++) await client.put(`last/${i}`, value(i, 10));

  const now = await revision();
  const keys = {};
  for (const at of [compacted, now - 45, now - 10, now]) {
    const { kvs } = await client.get('', { fromKey: true, revision: at });
    keys[at] = kvs.map((kv) => `${show(kv.key)} ${kv.createRevision} ${kv.modRevision} ${kv.version} ${kv.lease} ${show(kv.value)}`);
  }
  const leases = {};
  for (const id of (await client.leases()).sort((a, b) => (a < b ? -1 : 1))) {
    const { grantedTTL, keys } = await client.leaseTimeToLive(id, { keys: true });
    leases[id] = { grantedTTL: Number(grantedTTL), keys: keys.map(show).sort() };
  }
  const users = {};
  for (const name of (await client.call(Auth.userList, {})).users) users[name] = (await client.call(Auth.userGet, { name })).roles;
  process.stdout.write(JSON.stringify({ revision: now, compacted, keys, leases, users }), () => {
    if (end === 'killed') process.kill(process.pid, 'SIGKILL');
    else
      server.stop().then(() => {
        clearInterval(alive);
        process.exit(0);
      });
  });
}
