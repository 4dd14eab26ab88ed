// Starts, awaits and stops server processes. Plain JavaScript, so that benchmarks can use it without module hooks.
import { spawn } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { until } from './wait.mjs';

/** @typedef {{ readonly code: number | null, readonly signal: NodeJS.Signals | null }} Exit */

/**
 * Sends a GET request, without verifying the certificate of an https URL.
 * @param {import('node:tls').SecureContextOptions} [tls]  a client certificate
 * @returns {Promise<{ status: number, body: string }>}
 */
export function httpGet(url, timeoutMs = 2000, tls = {}) {
  return new Promise((resolve, reject) => {
    const { get } = url.startsWith('https') ? https : http;
    const request = get(url, { ...tls, timeout: timeoutMs, agent: false, rejectUnauthorized: false }, (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (d) => (body += d));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body }));
      response.on('error', reject);
    });
    request.on('timeout', () => request.destroy(new Error('timeout')));
    request.on('error', reject);
  });
}

/**
 * Starts a server with the command line `words`, and appends its output to `logFile`.
 * @param {readonly string[]} words
 * @param {{ logFile: string, env?: NodeJS.ProcessEnv, cwd?: string }} options
 * @returns {{ child: import('node:child_process').ChildProcess, exit: Promise<Exit> }}
 */
export function spawnServer([file, ...args], { logFile, ...options }) {
  const log = openSync(logFile, 'a');
  const child = spawn(file, args, { ...options, stdio: ['ignore', log, log] });
  closeSync(log);
  const exit = new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve({ code, signal }));
    child.once('error', () => resolve({ code: null, signal: null }));
  });
  return { child, exit };
}

/** The flags that name a member and give its addresses. An empty `initialCluster` omits that flag. */
export const memberFlags = ({ name, dataDir, clientUrl, listenPeerUrl, peerUrl, initialCluster }) => [
  ...['--name', name, '--data-dir', dataDir],
  ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
  ...['--listen-peer-urls', listenPeerUrl, '--initial-advertise-peer-urls', peerUrl],
  ...(initialCluster === '' ? [] : ['--initial-cluster', initialCluster]),
];

/** A server that may be started several times. A subclass has a `url`, a `logFile` and a method `isHealthy`. */
export class ServerProcess {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  child;
  /** @type {Promise<Exit> | undefined} */
  exit;

  get log() {
    return readFileSync(this.logFile, 'utf8');
  }

  get pid() {
    return this.child?.pid ?? 0;
  }

  get alive() {
    return this.child !== undefined && this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Starts the process without waiting for it. */
  spawnCommand(words, env = process.env) {
    Object.assign(this, spawnServer(words, { logFile: this.logFile, env }));
    return this;
  }

  /**
   * Waits until the server is healthy.
   * @param {{ timeoutMs?: number, pollMsMax?: number }} options
   */
  async ready({ timeoutMs = 60_000, pollMsMax } = {}) {
    let exit;
    void this.exit?.then((how) => (exit = how));
    const probe = () => {
      if (exit === undefined) return this.isHealthy();
      throw new Error(`the member ended at start (${exit.code ?? exit.signal}):\n${this.log.slice(-4000)}`);
    };
    try {
      await until(`${this.url} to serve`, probe, timeoutMs, pollMsMax);
    } catch (error) {
      if (exit !== undefined) throw error;
      const state = `process ${this.pid}: ${describeProcess(this.pid)}`;
      throw new Error(`${error.message}; ${state}\n${this.log.slice(-4000)}`, { cause: error });
    }
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal = 'SIGTERM') {
    this.child?.kill(signal);
    return (await this.exit) ?? { code: null, signal: null };
  }
}

/** Describes the state of a process from /proc, for use in an error message. */
function describeProcess(pid) {
  try {
    const lines = readFileSync(`/proc/${pid}/status`, 'utf8').split('\n');
    const threads = readdirSync(`/proc/${pid}/task`).map((t) =>
      readFileSync(`/proc/${pid}/task/${t}/stat`, 'utf8').split(' ').slice(1, 3).join(' '),
    );
    return [...lines.filter((l) => /^(State|Threads|VmRSS)/.test(l)), threads.join(', ')].join('; ');
  } catch {
    return 'gone';
  }
}
