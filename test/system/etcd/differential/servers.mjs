// The two servers of a differential run, on free ports and in scratch folders.
import { spawn } from 'node:child_process';
import { closeSync, existsSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../../support/free-ports.mjs';

const top = join(import.meta.dirname, '../../../..');
export const referenceEtcd = join(top, '.cache/reference/bin/etcd');
const program = process.env['TSETCD_PROGRAM'] ?? join(top, 'bin/tsetcd');

const healthy = (url) =>
  new Promise((resolve) => {
    const request = get(`${url}/health`, { timeout: 1000, agent: false }, (r) => {
      r.resume();
      resolve(r.statusCode === 200);
    });
    request.on('error', () => resolve(false));
    request.on('timeout', () => request.destroy());
  });

/** A server as a process, which may have several lives in one directory. */
export class ServerProcess {
  kind;
  name;
  address;
  url;
  peerUrl;
  #dir;
  #program;
  #flags;
  #child;
  #exit;

  /** @param ports  for clients and for peers. @param program  of ours, when it is another one than the built one */
  constructor(kind, { name = 'default', ports: [client, peer], program: own = program, flags = [] }) {
    this.kind = kind;
    this.name = name;
    this.address = `127.0.0.1:${client}`;
    this.url = `http://${this.address}`;
    this.peerUrl = `http://127.0.0.1:${peer}`;
    this.#dir = mkdtempSync(join(tmpdir(), 'tsetcd-diff-'));
    this.#program = own;
    this.#flags = flags;
  }

  get alive() {
    return this.#child !== undefined && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  logTail() {
    return readFileSync(join(this.#dir, 'log'), 'utf8').slice(-3000);
  }

  /** Starts and does not wait. @param initialCluster  this member alone when absent */
  launch(initialCluster = `${this.name}=${this.peerUrl}`) {
    const log = openSync(join(this.#dir, 'log'), 'a');
    const [command, ...first] =
      this.kind === 'etcd' ? [referenceEtcd] : [process.execPath, this.#program, ...(this.#program === program ? ['server'] : [])];
    const args = [
      ...first,
      `--name=${this.name}`,
      `--data-dir=${join(this.#dir, 'data')}`,
      '--unsafe-no-fsync',
      '--log-level=warn',
      '--bcrypt-cost=4',
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=http://127.0.0.1:1`,
      `--listen-peer-urls=${this.peerUrl}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      `--initial-cluster=${initialCluster}`,
      ...this.#flags,
    ];
    this.#child = spawn(command, args, { stdio: ['ignore', log, log] });
    closeSync(log);
    this.#exit = new Promise((resolve) => this.#child.once('exit', resolve));
  }

  async healthy() {
    const end = Date.now() + 60_000;
    while (!(await healthy(this.url))) {
      if (!this.alive || Date.now() > end) throw new Error(`${this.kind} did not start:\n${this.logTail()}`);
      await new Promise((r) => setTimeout(r, 20));
    }
  }

  async end(signal) {
    this.#child?.kill(signal);
    await this.#exit;
  }

  /** What a start has to build again; only while it does not run. */
  loseIndex() {
    for (const store of ['db', 'db.store'].map((name) => join(this.#dir, 'data/member/snap', name))) {
      if (!existsSync(store) || !statSync(store).isDirectory()) continue;
      for (const name of readdirSync(store)) if (name.startsWith('index')) rmSync(join(store, name));
    }
  }

  async stop() {
    await this.end('SIGKILL');
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

/** Resolves once the server is healthy. `kind`: `etcd` or `tsetcd`. */
export async function startServer(kind, flags = [], own = program) {
  const server = new ServerProcess(kind, { ports: await freePorts(2), flags, program: own });
  server.launch();
  try {
    await server.healthy();
    return server;
  } catch (error) {
    await server.stop();
    throw error;
  }
}
