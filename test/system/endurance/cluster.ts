/** Members with the probe preloaded, whose certificates a test can exchange. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CertKeyPair, TestCA } from '../../support/certificates.ts';
import { freePorts, httpGet, program, scratch } from '../../support/member.ts';
import { memberFlags } from '../../support/server-process.mjs';
import { until } from '../../support/wait.mjs';
import { Subject } from './subject.ts';

export interface Certificates {
  readonly ca: string;
  readonly valid: CertKeyPair;
  readonly expired: CertKeyPair;
}

/** The CA is padded, so that a copy that leaks with each handshake shows in `RssAnon`. */
export function issueCertificates(): Certificates {
  const { dir } = scratch();
  const padding = `nsComment=${'0'.repeat(80_000)}`;
  const ca = new TestCA(join(dir, 'ca'), 'padded', new TestCA(join(dir, 'root')), [padding]);
  const san = 'IP:127.0.0.1';
  const certificates = {
    valid: ca.issue('valid', { san, cn: '' }),
    expired: ca.issue('expired', { san, cn: '', days: -1 }),
  };
  return { ca: ca.ca, ...certificates };
}

export interface MemberSettings {
  readonly dir: string;
  readonly certificates: Certificates;
  /** The port that uses TLS, and requires client certificates. */
  readonly tls?: 'client' | 'peer' | undefined;
}

export class Member {
  readonly name: string;
  readonly endpoint: string;
  readonly url: string;
  readonly peerUrl: string;
  /** The latest process. */
  subject!: Subject;
  isStopped = false;
  readonly #settings: MemberSettings;

  private constructor(name: string, [clientPort, peerPort]: number[], settings: MemberSettings) {
    this.name = name;
    this.endpoint = `127.0.0.1:${clientPort}`;
    this.url = `${settings.tls === 'client' ? 'https' : 'http'}://${this.endpoint}`;
    this.peerUrl = `${settings.tls === 'peer' ? 'https' : 'http'}://127.0.0.1:${peerPort}`;
    this.#settings = settings;
    this.useCertificate(settings.certificates.valid);
  }

  static async create(name: string, settings: MemberSettings): Promise<Member> {
    return new Member(name, await freePorts(2), settings);
  }

  useCertificate({ cert, key }: CertKeyPair): void {
    const chain = [cert, this.#settings.certificates.ca].map((path) => readFileSync(path));
    writeFileSync(join(this.#settings.dir, `${this.name}.crt`), Buffer.concat(chain));
    copyFileSync(key, join(this.#settings.dir, `${this.name}.key`));
  }

  async start(cluster: readonly Member[], more: readonly string[] = []): Promise<void> {
    const { name, url: clientUrl, peerUrl } = this;
    const { dir, certificates, tls } = this.#settings;
    const initialCluster = cluster.map((member) => `${member.name}=${member.peerUrl}`).join();
    const files = [`cert-file=${name}.crt`, `key-file=${name}.key`, `trusted-ca-file=${certificates.ca}`];
    const words = [
      ...[program, 'server', '--unsafe-no-fsync', '--bcrypt-cost=4'],
      ...memberFlags({ name, dataDir: name, clientUrl, listenPeerUrl: peerUrl, peerUrl, initialCluster }),
      ...(tls === undefined ? [] : files.map((flag) => `--${tls === 'peer' ? 'peer-' : ''}${flag}`)),
      ...more,
    ];
    this.subject = await Subject.start({ name: `member ${name}`, dir, words });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.subject.stop();
  }

  async ready(): Promise<void> {
    const { cert, key } = this.#settings.certificates.valid;
    const identity = { cert: readFileSync(cert), key: readFileSync(key) };
    const isReady = async () =>
      (await httpGet(`${this.url}/readyz`, 2000, identity).catch(() => undefined))?.status === 200;
    await until(`member ${this.name}`, isReady, 120_000, 200);
  }
}
