/**
 * Clients that forgive nothing: plain gRPC with its default limit of 4 MiB per message, and etcdctl. Our own library
 * hides too much, since it accepts any size, reconnects, and drops repeated events.
 */
import { spawn } from 'node:child_process';
import { Client, credentials, Metadata, status } from '@grpc/grpc-js';
import { Auth, Lease, Watch } from '../../../src/api/gen/methods.ts';
import { referenceProgram } from '../member.ts';
import { sleep } from '../wait.mjs';

export interface StrictClient {
  /** The watched keys that it has reported, in order. Other clients report `done` once their work has succeeded. */
  readonly reported: () => string[];
  readonly failure: () => string | undefined;
  readonly pause: () => void;
  readonly resume: () => void;
  readonly close: () => void;
}

export interface StrictOptions {
  readonly endpoints: readonly string[];
  readonly login: { name: string; password: string } | undefined;
}

export const watchedPrefix = 'watched/';
const watchedRange = { key: Buffer.from(watchedPrefix), rangeEnd: Buffer.from('watched0') };

const codecs = ({ path, request, response }) => [path, (m) => Buffer.from(request.encode(m)), response.decode] as const;

/** Opens a stream on a connection of its own, which is closed with the stream. */
async function openStream(method, endpoint: string, login: StrictOptions['login']) {
  const client = new Client(endpoint.replace('http://', ''), credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_http_proxy': 0,
  });
  const metadata = new Metadata();
  if (login !== undefined) {
    const { token } = await new Promise((resolve, reject) =>
      client.makeUnaryRequest(...codecs(Auth.authenticate), login, (error, response) => {
        if (error === null) return resolve(response);
        client.close();
        reject(error);
      }),
    );
    metadata.set('token', token);
  }
  return client.makeBidiStreamRequest(...codecs(method), metadata).on('status', () => client.close());
}

/**
 * Watches the prefix at the first endpoint. Without `resumes`, it never reconnects. With it, it takes the endpoints in
 * turn, and continues after the revision in the last response's header, as npm's etcd3 does.
 */
export function startStrictWatch({ endpoints, login }: StrictOptions, resumes: boolean): StrictClient {
  const keys: string[] = [];
  let failure: string | undefined;
  let stream;
  let headerRevision = 0;
  let createdRevision = 0;

  const receive = ({ header, created, canceled, cancelReason, compactRevision, events }): void => {
    if (canceled) failure ??= `canceled: ${compactRevision > 0 ? 'compacted' : cancelReason}`;
    else if (!created && events.length === 0) failure ??= 'a response that was not asked for';
    if (created) createdRevision = header.revision;
    for (const { kv } of events) {
      if (resumes && kv.modRevision > createdRevision && kv.modRevision <= headerRevision)
        failure ??= `the header's revision ${headerRevision} was ahead of an event`;
      keys.push(Buffer.from(kv.key).toString());
    }
    headerRevision = header?.revision ?? 0;
  };
  const watchAt = async (endpoint: string): Promise<never> => {
    stream = await openStream(Watch.watch, endpoint, login);
    if (failure !== undefined) stream.cancel();
    stream.write({ createRequest: { ...watchedRange, startRevision: headerRevision && headerRevision + 1 } });
    return new Promise((_, reject) => stream.on('data', receive).on('error', reject));
  };
  const run = async (): Promise<void> => {
    for (let attempt = 0; failure === undefined; attempt++) {
      const error = await watchAt(endpoints[attempt % endpoints.length]).catch((error) => error);
      // A response that is too large would be sent again at every attempt.
      if (!resumes || error.code === status.RESOURCE_EXHAUSTED) failure ??= error.message;
      await sleep(200);
    }
  };
  void run();
  return {
    reported: () => keys,
    failure: () => failure,
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    close() {
      failure ??= 'closed';
      stream?.cancel();
    },
  };
}

/** Renews a lease on one stream at the first endpoint. It is done when a renewal after `finish` is confirmed. */
export async function startStrictKeepAlive({ endpoints, login }: StrictOptions, ID: bigint) {
  const stream = await openStream(Lease.leaseKeepAlive, endpoints[0], login);
  let failure: string | undefined;
  let [sent, confirmed, wanted] = [0, 0, Infinity];
  stream.on('error', ({ message }) => (failure ??= message));
  stream.on('data', ({ TTL }) => (TTL > 0 ? confirmed++ : (failure ??= 'the lease has expired')));
  const timer = setInterval(() => {
    if (failure !== undefined || confirmed < sent) return;
    sent++;
    stream.write({ ID });
  }, 500);
  return {
    finish: () => void (wanted = sent + 1),
    reported: () => (confirmed >= wanted ? ['done'] : []),
    failure: () => failure,
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    close() {
      clearInterval(timer);
      stream.cancel();
    },
  };
}

/** @param parse  turns the lines of its standard output into what it has reported */
function startEtcdctl({ endpoints, login }: StrictOptions, words: string[], parse): StrictClient {
  const flags = [`--endpoints=${endpoints}`, '--dial-timeout=60s', '--command-timeout=60s'];
  if (login !== undefined) flags.push(`--user=${login.name}:${login.password}`);
  const child = spawn(referenceProgram('etcdctl')!, [...flags, ...words], { stdio: ['ignore', 'pipe', 'pipe'] });
  const lines: string[] = [];
  let [rest, errors] = ['', ''];
  let failure: string | undefined;
  child.stdout.on('data', (data) => {
    const received = (rest + data).split('\n');
    rest = received.pop()!;
    for (const line of received) lines.push(line.slice(0, 100));
    if (received.some((line) => line.startsWith('progress notify'))) failure ??= 'a response that was not asked for';
  });
  child.stderr.on('data', (data) => (errors = (errors + data).slice(-200)));
  child.on('close', (code) => (failure ??= `exit status ${code}: ${errors}`));
  return {
    reported: () => parse(lines),
    failure: () => failure,
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    close: () => void child.kill('SIGKILL'),
  };
}

export const startEtcdctlWatch = (options: StrictOptions): StrictClient =>
  startEtcdctl(options, ['watch', watchedPrefix, '--prefix'], (lines) =>
    lines.filter((line) => line.startsWith(watchedPrefix)),
  );

/** Waits for a lock, and is done once it holds it. */
export const startEtcdctlLock = (options: StrictOptions, name: string): StrictClient =>
  startEtcdctl(options, ['lock', name, '--ttl=120'], (lines) => (lines.length > 0 ? ['done'] : []));
