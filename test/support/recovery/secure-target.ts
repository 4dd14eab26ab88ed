/** Three member processes with TLS, and the steps by which an administrator maintains them. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { TestCA } from '../certificates.ts';
import { freePorts, httpGet, MemberProcess, scratch } from '../member.ts';
import { waitForStableLeader } from '../net/stable-leader.ts';
import { atFileEnd } from '../teardown.ts';
import { until } from '../wait.mjs';
import { root } from './table.ts';

export type TokenKind = 'simple' | 'jwt';

const serialOf = (path: string): string => new X509Certificate(readFileSync(path)).serialNumber;

/** Repeats a step that a cluster refuses while it elects a leader, or shortly after a member has started. */
export async function persist<T>(what: string, step: () => Promise<T>): Promise<T> {
  let cause: unknown;
  const attempt = () => step().catch((error) => void (cause = error));
  return until(what, attempt, 60_000, 200).catch(() => Promise.reject(new Error(`${what} failed`, { cause })));
}

export class SecureTarget {
  readonly dir = scratch().dir;
  /** The TLS endpoints, for the programs under test. */
  readonly endpoints: string[] = [];
  readonly files = { ca: join(this.dir, 'root/ca.pem'), cert: this.#path('client.crt'), key: this.#path('client.key') };
  /** Uses the members' plain ports, so that no change affects it. */
  admin!: Client;
  readonly #members: MemberProcess[] = [];
  readonly #ca = new TestCA(this.#path('issuing'), 'issuing', new TestCA(this.#path('root')));

  async start(tokens: TokenKind): Promise<void> {
    this.renewCertificates();
    this.#replaceFile('crl', readFileSync(this.#ca.revoke().der));
    this.#replaceFile('jwt.key', 'the signing key of this test');
    const ports = await Promise.all([0, 1, 2].map(() => freePorts(3)));
    const initialCluster = ports.map(([, peerPort], i) => `m${i}=https://127.0.0.1:${peerPort}`).join();
    const tls = [
      `cert-file=${this.#path('member.crt')}`,
      `key-file=${this.#path('member.key')}`,
      `trusted-ca-file=${this.files.ca}`,
    ];
    for (const [i, [clientPort, peerPort, tlsPort]] of ports.entries()) {
      const [url, peerUrl] = [tlsPort, peerPort].map((port) => `https://127.0.0.1:${port}`);
      const args = [
        ...[`--listen-client-urls=http://127.0.0.1:${clientPort},${url}`, `--advertise-client-urls=${url}`],
        ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
        ...tls.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
        ...[
          `--client-crl-file=${this.#path('crl')}`,
          '--bcrypt-cost=4',
          '--unsafe-no-fsync',
          '--election-timeout=3000',
        ],
        ...(tokens === 'jwt' ? [`--auth-token=jwt,sign-method=HS256,priv-key=${this.#path('jwt.key')},ttl=1h`] : []),
      ];
      const name = `m${i}`;
      this.endpoints.push(url);
      this.#members.push(
        new MemberProcess({ name, dataDir: this.#path(name), clientPort, peerPort, initialCluster, args }),
      );
    }
    await Promise.all(this.#members.map((member) => member.start()));
    await waitForStableLeader(this.#members.map(({ endpoint }) => endpoint));
    this.admin = connect({ ...root, endpoints: this.#members.map(({ endpoint }) => endpoint) });
  }

  renewCertificates(): void {
    for (const name of ['member', 'client']) {
      const { cert, key } = this.#ca.issue(name, { cn: '', san: 'IP:127.0.0.1' });
      this.#replaceFile(`${name}.key`, readFileSync(key));
      this.#replaceFile(`${name}.crt`, Buffer.concat([readFileSync(cert), readFileSync(this.#ca.ca)]));
    }
  }

  /** Its serial number is also that of the issuing CA, as when two CAs count from the same number. */
  revokeAnotherCertificate(): void {
    const other = this.#ca.issue('other', { serial: serialOf(this.#ca.ca) });
    this.#replaceFile('crl', readFileSync(this.#ca.revoke(other).der));
  }

  moveLeader(): Promise<unknown> {
    return persist('moving the leader', async () => {
      const [{ leader }, members] = [await this.admin.status(), await this.admin.members()];
      const { name } = members.find(({ ID }) => ID === leader)!;
      const client = connect({
        ...root,
        endpoints: this.#members.find(({ options }) => options.name === name)!.endpoint,
      });
      const targetID = members.find(({ ID }) => ID !== leader)!.ID;
      return client.call(rpc.Maintenance.moveLeader, { targetID }).finally(() => client.close());
    });
  }

  async restartInTurn(): Promise<void> {
    for (const member of this.#members) await member.stop().then(() => member.start());
  }

  /** Gives the first member's addresses to a new one. */
  async replaceMember(): Promise<void> {
    const { admin } = this;
    const { options } = this.#members[0];
    const { ID, peerURLs } = (await admin.members()).find(({ name }) => name === options.name)!;
    await this.#members[0].stop();
    const hasMembers = async (count: number) => (await admin.members()).length === count;
    await persist(
      'removing the member',
      async () => (await hasMembers(2)) || admin.call(rpc.Cluster.memberRemove, { ID }),
    );
    await persist(
      'adding the member',
      async () => (await hasMembers(3)) || admin.call(rpc.Cluster.memberAdd, { peerURLs }),
    );
    rmSync(options.dataDir, { recursive: true });
    this.#members[0] = new MemberProcess({ ...options, args: [...options.args!, '--initial-cluster-state=existing'] });
    await this.#members[0].start();
  }

  async countWatchers(): Promise<number> {
    const pages = await Promise.all(this.#members.map(({ url }) => httpGet(`${url}/metrics`, 30_000)));
    return pages.reduce((sum, { body }) => sum + Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(body)![1]), 0);
  }

  readonly close = atFileEnd(async (): Promise<void> => {
    this.admin?.close();
    await Promise.all(this.#members.map((member) => member.stop('SIGKILL')));
  });

  #path(name: string): string {
    return join(this.dir, name);
  }

  #replaceFile(name: string, content: string | Buffer): void {
    writeFileSync(this.#path('next'), content);
    renameSync(this.#path('next'), this.#path(name));
  }
}
