// Run by moved-peer.test.ts in network and mount namespaces of its own. The arguments start the program under test.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { TestCA } from '../../support/certificates.ts';
import { DnsServer } from '../../support/net/dns.ts';
import { sleep, until } from '../../support/wait.mjs';

const ttlSeconds = 12;
const [file, ...first] = process.argv.slice(2);
execFileSync('ip', ['link', 'set', 'lo', 'up']);
const dns = await DnsServer.start();
dns.ttlSeconds = 600;
writeFileSync('resolv.conf', `nameserver ${dns.address}\n`);
execFileSync('mount', ['--bind', 'resolv.conf', '/etc/resolv.conf']);

const names = ['a', 'b', 'c'];
const ca = new TestCA(resolve('ca'));
const san = [...names.map((name) => `DNS:${name}.test`), ...[1, 2, 3, 4].map((host) => `IP:127.0.0.${host}`)].join();
const { cert, key } = ca.issue('stranger', { san });
const clientUrl = (host: number): string => `https://127.0.0.${host}:2379`;
const login = [`--cacert=${ca.ca}`, `--cert=${cert}`, `--key=${key}`, '--user=root:secret'];
const commandLine = (line: string, hosts = [1]): string[] => [
  ...first,
  ...login,
  `--endpoints=${hosts.map(clientUrl).join()}`,
  ...line.split(' '),
];
const run = async (line: string, hosts?: number[]): Promise<string> =>
  (await promisify(execFile)(file, commandLine(line, hosts))).stdout;
const retry = (line: string, hosts?: number[]): Promise<string> =>
  until(line, () => run(line, hosts).catch(() => undefined), 60_000);

function startMember(name: string, host: number) {
  dns.addresses.set(`${name}.test`, [`127.0.0.${host}`]);
  const tls = [`cert-file=${cert}`, `key-file=${key}`, `trusted-ca-file=${ca.ca}`, 'client-cert-auth'];
  const flags = [
    ...[`name=${name}`, 'bcrypt-cost=4', 'log-level=error', ...tls, ...tls.map((flag) => `peer-${flag}`)],
    ...[`listen-client-urls=${clientUrl(host)}`, `advertise-client-urls=${clientUrl(host)}`],
    ...[`listen-peer-urls=https://127.0.0.${host}:2380`, `initial-advertise-peer-urls=https://${name}.test:2380`],
    `initial-cluster=${names.map((each) => `${each}=https://${each}.test:2380`).join()}`,
  ];
  return spawn(file, [...first, 'server', ...flags.map((flag) => `--${flag}`)], { stdio: 'inherit' });
}

const [, , moving] = names.map((name, i) => startMember(name, i + 1));
await retry('endpoint health', [1, 2, 3]);
await run('user add root:secret');
await run('user grant-role root root');
const holders = ['lock held/lock', 'register held/web 127.0.0.1:80'].map((line) =>
  spawn(file, commandLine(`${line} --ttl=${ttlSeconds} -- sleep 600`), { stdio: 'inherit' }),
);
const readKeys = async (): Promise<unknown[]> => JSON.parse(await retry('get  --prefix -w json')).kvs ?? [];
await until('both keys', async () => (await readKeys()).length === 2);
const keys = await readKeys();

async function outliveTtl(event: string): Promise<void> {
  await sleep((ttlSeconds + 2) * 1000);
  assert.deepEqual(
    { event, keys: await readKeys(), exits: holders.map(({ exitCode }) => exitCode) },
    { event, keys, exits: [null, null] },
  );
}

await run('auth enable');
await outliveTtl('auth enable');

moving.kill('SIGTERM');
await once(moving, 'exit');
startMember('c', 4);
await retry('endpoint health', [4]);
const [, id] = (await run('endpoint status', [4])).split(', ');
await retry(`move-leader ${id}`, [1, 2, 4]);
await outliveTtl('the move');

await run('auth disable');
await outliveTtl('auth disable');
// This is PID 1, so all other processes end with it.
process.exit(0);
