// Tests that a member repairs corrupt records on its disk from its peers, both while running and at start-up.
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { type Client, rpc } from '../../../src/client/index.ts';
import { lastingLeader, ProcessCluster } from '../../support/cluster.ts';
import type { MemberProcess } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const sector = 4096;

let cluster: ProcessCluster;
afterEach(() => cluster.remove());

/** Starts and fills a three-member cluster, then stops a follower with `signal` and returns it. */
async function stoppedBy(signal: NodeJS.Signals, after?: (client: Client) => Promise<void>): Promise<MemberProcess> {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args: [lastingLeader] });
  const client = cluster.client(cluster.member(0));
  for (let i = 0; i < 120; i++) await client.put(`key/${i % 60}`, `value ${i}. ${'x'.repeat(90)}`);
  await after?.(client);
  await cluster.converged();
  const leader = await cluster.leader();
  const victim = cluster.members.find((m) => m !== leader) as MemberProcess;
  // A corrupt last commit counts as a torn write, and needs no repair. So a later commit must reach the disk.
  await until('the commit of the keys', () => findSegment(victim, 'value 119.'));
  await client.put('later', 'a later commit');
  await until('a later commit', () => findSegment(victim, 'a later commit'));
  await victim.stop(signal);
  return victim;
}

/** The path of a segment file that contains `text`. */
function findSegment({ options }, text) {
  const store = join(options.dataDir, 'member/snap/db.store');
  const paths = readdirSync(store).map((name) => join(store, name));
  return paths.find((path) => path.endsWith('.seg') && readFileSync(path).includes(text));
}

/** Corrupts the store's segment files by calling `change` at the offset where `text` occurs. */
function damage(victim: MemberProcess, text: string, change: (bytes: Buffer, at: number) => void): void {
  const path = findSegment(victim, text);
  if (path === undefined) throw new Error(`${text} is in no segment`);
  const bytes = readFileSync(path);
  change(bytes, bytes.indexOf(text));
  writeFileSync(path, bytes);
}

it('a member repairs the records of a zeroed sector that a compaction runs into', async () => {
  const victim = await stoppedBy('SIGTERM');
  damage(victim, 'value 70.', (bytes, at) => bytes.fill(0, at - (at % sector), at - (at % sector) + sector));
  await victim.start();
  const client = cluster.client(cluster.running.find((m) => m !== victim) as MemberProcess);
  const { header } = await client.put('last', 'x');
  await client.compact(header?.revision ?? 0, { physical: true });
  await cluster.converged();
  expect(victim.log).toContain('repaired a corrupt record');
}, 180_000);

it('a member repairs a zeroed sector from its WAL at startup', async () => {
  const victim = await stoppedBy('SIGKILL');
  damage(victim, 'value 70.', (bytes, at) => bytes.fill(0, at - (at % sector), at - (at % sector) + sector));
  await victim.start();
  await cluster.converged();
  expect(victim.log).toContain('replayed from the WAL');
}, 180_000);

it('a member whose WAL does not help fetches a corrupt record at startup, or logs how to replace it', async () => {
  const victim = await stoppedBy('SIGKILL', async (client) => {
    // Entries after a CORRUPT alarm are not replayed a second time.
    for (const action of [1, 2] as const) await client.call(rpc.Maintenance.alarm, { action, memberID: 1n, alarm: 2 });
  });
  const intact = `${victim.options.dataDir}.intact`;
  cpSync(victim.options.dataDir, intact, { recursive: true });
  damage(victim, 'value 70.', (bytes, at) => bytes.fill(0, at - (at % sector), at - (at % sector) + sector));
  victim.spawn();
  expect((await victim.exit)?.code).toBe(20);
  victim.child = undefined;
  const { members } = await cluster.client(await cluster.leader()).call(rpc.Cluster.memberList, {});
  const { ID, name, peerURLs } = members.find((m) => m.name === victim.options.name);
  expect(victim.log).toContain(`tsetcd cluster replace ${ID.toString(16)} --name ${name} --peer-urls ${peerURLs[0]} `);

  rmSync(victim.options.dataDir, { recursive: true });
  renameSync(intact, victim.options.dataDir);
  damage(victim, 'value 70.', (bytes, at) => void (bytes[at] = 0x21));
  await victim.start();
  await cluster.converged();
  expect(victim.log).toContain('repaired a corrupt record with a copy from another member');
  const metrics = await (await fetch(`${victim.url}/metrics`)).text();
  expect(metrics).toMatch(/^tsetcd_store_repaired_records_total 1$/m);
}, 180_000);
