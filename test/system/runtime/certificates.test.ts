// One table of certificates judges the program under test and etcd: as a server, on both sides of a peer connection, and
// as a client. This process is the other side.
import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { beforeAll, describe, expect, it } from 'vitest';
import { type CertKeyPair, TestCA } from '../../support/certificates.ts';
import {
  command,
  freePorts,
  isCompiled,
  MemberProcess,
  referenceBin,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { until } from '../../support/wait.mjs';

const { dir } = scratch();
const read = (path: string): string => readFileSync(path, 'utf8');
const newCa = (name: string, by?: TestCA, digest?: string): TestCA => new TestCA(join(dir, name), name, by, [], digest);
const [root, foreign, commented, indented] = ['root', 'foreign', 'commented', 'indented'].map((name) => newCa(name));
const [oldRoot, pinned] = [newCa('old', undefined, 'sha1'), newCa('pinned', foreign, 'sha1')];
const bundle = join(dir, 'bundle.pem');
writeFileSync(
  bundle,
  `${read(root.ca)}#${read(commented.ca)} ${read(indented.ca)}${read(oldRoot.ca)}${read(pinned.ca)}`,
);

let issued = 0;
/** The certificate's file also has its issuer. */
function issue(ca: TestCA, options: Parameters<TestCA['issue']>[1] = {}): CertKeyPair {
  const pair = ca.issue(`leaf${issued++}`, { san: 'IP:127.0.0.1', ...options });
  if (ca !== root) appendFileSync(pair.cert, read(ca.ca));
  return pair;
}

type Build = 'etcd' | 'node' | 'compiled';
const all: Build[] = ['etcd', 'node', 'compiled'];
const good = issue(root);
const encipherOnly = issue(root, { isRsa: true, keyUsage: 'keyEncipherment,dataEncipherment' });
const table: [name: string, pair: CertKeyPair, acceptedBy: Build[], cause?: RegExp][] = [
  ['ECDSA', good, all],
  ['RSA', issue(root, { isRsa: true, keyUsage: 'digitalSignature,keyEncipherment' }), all],
  ['an intermediate CA', issue(newCa('between', root)), all],
  ['any extended key usage', issue(root, { usage: 'anyExtendedKeyUsage' }), all],
  ['a root signed with SHA-1', issue(oldRoot), all],
  ['a trusted intermediate CA signed with SHA-1', issue(pinned), all],
  ['a SHA-1 signature', issue(root, { digest: 'sha1' }), [], /SHA-1/],
  ['an intermediate CA signed with SHA-1', issue(newCa('weak', root, 'sha1')), [], /SHA-1/],
  ['a past expiry date', issue(root, { days: -1 }), [], /expired/],
  ['another extended key usage', issue(root, { usage: 'codeSigning' }), [], /key usage/],
  ['an unknown CA', issue(foreign), [], /known CA|no CA/],
  ['a CA that is commented out', issue(commented), [], /commented out/],
  ['an indented CA', issue(indented), ['node', 'compiled']],
  ['RSA without digitalSignature', encipherOnly, ['etcd', 'node'], /digitalSignature/],
  ['ECDSA without digitalSignature', issue(root, { keyUsage: 'keyAgreement' }), ['etcd', 'node'], /digitalSignature/],
];

const present = ({ cert, key }: CertKeyPair) => ({ cert: read(cert), key: read(key), ciphers: 'DEFAULT@SECLEVEL=0' });

const isServed = (port: number, pair: CertKeyPair): Promise<boolean> =>
  new Promise((resolve) => {
    const options = { ...present(pair), agent: false, rejectUnauthorized: false };
    get(`https://127.0.0.1:${port}/version`, options, (response) => resolve(response.resume().statusCode === 200)).on(
      'error',
      () => resolve(false),
    );
  });

/** Starts a server with the certificate. A caller has accepted it if it sends data. */
async function listen(pair: CertKeyPair) {
  const seen = { url: '', hasData: false, closed: 0 };
  const server = createServer({ ...present(pair), ALPNProtocols: ['h2', 'http/1.1'] }, (socket) => {
    socket.on('error', () => undefined).on('data', () => ((seen.hasData = true), socket.destroy()));
  });
  server.on('connection', (socket) => socket.on('close', () => seen.closed++));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atFileEnd(async () => void server.close());
  return Object.assign(seen, { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` });
}

describe.each<Build>([isCompiled() ? 'compiled' : 'node', ...(referenceProgram('etcd') ? ['etcd' as const] : [])])(
  '%s',
  (build) => {
    const isOurs = build !== 'etcd';
    const [file, ...first] = isOurs ? command : [join(referenceBin, 'etcdctl')];
    const put = (url: string, ...flags: string[]) =>
      run(file, [
        ...first,
        'put',
        'k',
        'v',
        `--endpoints=${url}`,
        `--cacert=${bundle}`,
        '--command-timeout=3s',
        ...flags,
      ]);

    async function spawnMember({ cert, key }: CertKeyPair, peers: string[] = []): Promise<MemberProcess> {
      const [clientPort, peerPort] = await freePorts(2);
      const [clientUrl, peerUrl] = [clientPort, peerPort].map((port) => `https://127.0.0.1:${port}`);
      const args = [
        ...['listen', 'advertise'].map((kind) => `--${kind}-client-urls=${clientUrl}`),
        ...['listen', 'initial-advertise'].map((kind) => `--${kind}-peer-urls=${peerUrl}`),
        ...['--', '--peer-'].flatMap((side) =>
          [`cert-file=${cert}`, `key-file=${key}`, `trusted-ca-file=${bundle}`].map((flag) => side + flag),
        ),
      ];
      const initialCluster = [peerUrl, ...peers].map((url, i) => `m${i}=${url}`).join();
      const dataDir = join(dir, `data${clientPort}`);
      const spawned = new MemberProcess({
        kind: isOurs ? 'tsetcd' : 'etcd',
        name: 'm0',
        dataDir,
        clientPort,
        peerPort,
        initialCluster,
        args,
      });
      atFileEnd(async () => void (await spawned.stop('SIGKILL')));
      spawned.spawn();
      return spawned;
    }

    let member: MemberProcess;
    let peers: Awaited<ReturnType<typeof listen>>[];
    beforeAll(async () => {
      peers = await Promise.all(table.map(([, pair]) => listen(pair)));
      const dialler = await spawnMember(
        good,
        peers.map(({ url }) => url),
      );
      await until('every peer to be dialled', () => peers.every(({ hasData, closed }) => hasData || closed >= 3));
      await dialler.stop('SIGKILL');
      member = await spawnMember(good);
      await until('the member to serve', () => isServed(member.options.clientPort, good));
    });

    it.concurrent.each(table)('judges a certificate with %s', async (name, pair, acceptedBy, cause) => {
      const accepts = acceptedBy.includes(build);
      const server = await listen(pair);
      const { stderr } = await put(server.url);
      expect({
        server: await isServed(member.options.clientPort, pair),
        listeningPeer: await isServed(member.options.peerPort, pair),
        diallingPeer: peers[table.findIndex(([other]) => other === name)].hasData,
        client: server.hasData,
      }).toEqual({ server: accepts, listeningPeer: accepts, diallingPeer: accepts, client: accepts });
      if (!isOurs) return;
      const check = await run(file, [...first, 'cert', 'check', pair.cert, `--ca=${bundle}`]);
      expect(check.code, check.stdout + check.stderr).toBe(accepts ? 0 : 1);
      if (accepts) return;
      expect(check.stdout).toMatch(cause!);
      expect(stderr).toMatch(cause!);
      const refused = await put(`https://${member.endpoint}`, `--cert=${pair.cert}`, `--key=${pair.key}`);
      expect(refused.stderr).toMatch(/client certificate/);
    });

    it.runIf(isOurs)('warns at the start about a commented CA, and about a key usage that it refuses', async () => {
      const started = await spawnMember(encipherOnly);
      await until('the member to serve', () => isServed(started.options.clientPort, good));
      await until('the warning', () => read(started.logFile).includes('commented out'));
      expect(read(started.logFile).includes('digitalSignature')).toBe(build === 'compiled');
    });
  },
);
