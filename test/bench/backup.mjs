// `node test/bench/backup.mjs [--kind etcd|tsetcd] [--members 3] [--rate 2000] [--bytes 256] [--seconds 60] [--tls]
// [--kills] [--moments N]`
// Runs `backup run --continuous` against a cluster under load. Reports how long acknowledged writes take to reach the
// backup, and the backup's cost compared with a member's.
// --kills: every ten seconds, kills a member or the backup, or makes the backup location unavailable for three seconds.
// --moments N: finally restores N random revisions, and compares their hashes with a member's.
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { sleep } from '../support/wait.mjs';
import { Cluster, cpuSeconds, node, top } from './members.mjs';

const { values: flags } = parseArgs({
  options: {
    kind: { type: 'string', default: 'tsetcd' },
    members: { type: 'string', default: '3' },
    rate: { type: 'string', default: '2000' },
    bytes: { type: 'string', default: '256' },
    seconds: { type: 'string', default: '60' },
    tls: { type: 'boolean', default: false },
    kills: { type: 'boolean', default: false },
    moments: { type: 'string', default: '0' },
  },
});
const { connect, rpc } = await import(join(top, 'dist/client.js'));
const keys = 50_000;
const tickMs = 20;
const killsEveryMs = 10_000;

const cluster = new Cluster(flags.kind, { members: Number(flags.members), tls: flags.tls, dir: tmpdir() });
const place = join(cluster.dir, 'place');
mkdirSync(place);
/** A `[revision, time]` pair for each acknowledged write, in the order of acknowledgement. */
const acknowledged = [];
let [isOver, failed, backup] = [false, 0];

function follow() {
  const words = ['backup', 'run', '--continuous', `--to=${place}`, ...cluster.toolFlags];
  backup = spawn(node, [join(top, 'bin/tsetcd'), ...words], { stdio: 'ignore' });
  backup.seconds = 0;
  backup.once('exit', () => {
    if (!isOver) follow();
  });
}

async function write(client) {
  // The backup compresses its data, so use real text to get a realistic compression ratio.
  const text = readFileSync(join(top, 'ARCHITECTURE.md'), 'latin1');
  const value = () =>
    text.slice((at = Math.floor(Math.random() * (text.length - Number(flags.bytes)))), at + Number(flags.bytes));
  const started = performance.now();
  let at;
  for (let sent = 0; !isOver; await sleep(tickMs)) {
    const due = ((performance.now() - started) / 1000) * Number(flags.rate);
    // If the writer is more than a second behind schedule, skip the missed puts instead of sending them in a burst.
    if (due - sent > Number(flags.rate)) sent = due;
    for (; sent < due; sent++)
      client.put(`key/${Math.floor(Math.random() * keys)}`, value()).then(
        ({ header }) => acknowledged.push([header.revision, performance.now()]),
        () => failed++,
      );
  }
}

/** Returns the last revision in the backup location, or undefined while the location is unavailable. */
function reached() {
  try {
    return readdirSync(place).reduce(
      (last, name) => Math.max(last, Number(/-(\d+)\.changes$/.exec(name)?.[1] ?? 0)),
      0,
    );
  } catch {
    return undefined;
  }
}

async function disturb() {
  for (let i = 0; !isOver; i++) {
    await sleep(killsEveryMs);
    if (isOver) return;
    if (i % 3 === 0) {
      const member = cluster.members[i % cluster.members.length];
      await member.stop('SIGKILL');
      await cluster.startOne(member);
    } else if (i % 3 === 1) backup.kill('SIGKILL');
    else {
      renameSync(place, `${place}.away`);
      await sleep(3000);
      renameSync(`${place}.away`, place);
    }
  }
}

/**
 * Restores random revisions, two at a time. Returns how many restored stores match the cluster's hash at that revision.
 */
async function restoreMoments(client, last) {
  const tool = async (...words) => (await promisify(execFile)(node, [join(top, 'bin/tsetcd'), ...words])).stdout;
  let [left, equal] = [Number(flags.moments), 0];
  const restore = async (worker) => {
    const dir = join(cluster.dir, `restored-${worker}`);
    while (left-- > 0) {
      const revision = 2 + Math.floor(Math.random() * (last - 1));
      const { hash } = await client.call(rpc.Maintenance.hashKV, { revision });
      await tool(
        'backup',
        'restore',
        `--from=${place}`,
        `--revision=${revision}`,
        '--bump-revision=0',
        `--data-dir=${dir}`,
      );
      const found = JSON.parse(
        await tool('util', 'hashkv', join(dir, 'member/snap/db'), `--rev=${revision}`, '-w', 'json'),
      );
      if (found.hash === hash) equal++;
      else console.error(`revision ${revision}: ${found.hash}, a member has ${hash}`);
      rmSync(dir, { recursive: true });
    }
  };
  await Promise.all([1, 2].map(restore));
  return equal;
}

try {
  await cluster.start();
  follow();
  while (!readdirSync(place).some((name) => name.endsWith('.json'))) await sleep(50);
  const tls = flags.tls ? { ca: readFileSync(join(cluster.dir, 'pki/ca.crt')) } : undefined;
  const client = connect({ endpoints: cluster.endpoints.split(','), tls });
  const writing = write(client);
  const disturbing = flags.kills ? disturb() : undefined;
  await sleep(3000);
  const [from, memberSeconds, ownSeconds] = [acknowledged.length, cluster.cpu(), cpuSeconds(backup.pid)];
  const behind = [];
  let oldest = 0;
  const end = performance.now() + Number(flags.seconds) * 1000;
  while (performance.now() < end) {
    await sleep(250);
    if (backup.exitCode === null && backup.signalCode === null) backup.seconds = cpuSeconds(backup.pid);
    const last = reached();
    if (last === undefined) continue;
    while (oldest < acknowledged.length && acknowledged[oldest][0] <= last) oldest++;
    behind.push(oldest < acknowledged.length ? (performance.now() - acknowledged[oldest][1]) / 1000 : 0);
  }
  const written = acknowledged.length - from;
  const [own, member] = [backup.seconds - ownSeconds, (cluster.cpu() - memberSeconds) / cluster.members.length];
  const cpu = flags.kills ? undefined : own / member;
  const micros = (seconds) => ((seconds * 1e6) / written).toFixed(1);
  isOver = true;
  await writing;
  await disturbing;
  backup.kill('SIGTERM');
  await new Promise((resolve) => backup.once('exit', resolve));
  const stored = readdirSync(place)
    .filter((name) => name.endsWith('.changes'))
    .reduce((sum, name) => sum + statSync(join(place, name)).size, 0);
  const changed = acknowledged.length * (Number(flags.bytes) + 'key/12345'.length);
  behind.sort((a, b) => a - b);
  const figures = {
    kind: flags.kind,
    changesPerSecond: Math.round(written / Number(flags.seconds)),
    failed,
    behindSeconds: { median: behind[behind.length >> 1]?.toFixed(1), longest: behind.at(-1)?.toFixed(1) },
    cpuOfAMember:
      cpu === undefined
        ? 'not measured with --kills'
        : `${(100 * cpu).toFixed(0)} %: ${micros(own)} of ${micros(member)} µs a change`,
    bytesOfTheChanges: `${(stored / changed).toFixed(2)} times`,
  };
  if (flags.moments !== '0')
    figures.equalMoments = `${await restoreMoments(client, acknowledged.at(-1)[0])} of ${flags.moments}`;
  console.log(JSON.stringify(figures, undefined, 2));
  client.close();
} finally {
  isOver = true;
  backup?.kill('SIGKILL');
  await cluster.remove();
}
