/** Support for the `tsetcd` container image: defaults that `ETCD_*` variables can override, and a health check. */
import { existsSync, statSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import type { Log } from '../../base/log.ts';
import { alarmName } from '../../server/alarm/alarm-store.ts';
import type { RawServerOptions } from '../../server/config/options.ts';
import type { RunningServer } from '../../server/server-types.ts';

const containerDefaults = new Map<string, string | readonly string[]>([
  ['data-dir', '/var/lib/tsetcd/data'],
  ['listen-client-urls', ['http://0.0.0.0:2379']],
]);

/**
 * Applies `--container-defaults`. The image cannot set these values as flags, which would conflict with the user's
 * environment variables, nor as variables, which would conflict with the user's flags. They are not applied if a
 * configuration file is used.
 */
export function applyContainerDefaults(options: RawServerOptions): RawServerOptions {
  if (options.configFile !== undefined) return options;
  const missing = [...containerDefaults].filter(([name]) => !options.given.has(name));
  return { ...options, values: new Map([...options.values, ...missing]) };
}

/**
 * Applies `TSETCD_DEFAULT_DATA_DIR`, with which the image finds its data even if a user's command replaces the one with
 * `--container-defaults`. A member that already has etcd's default directory keeps it.
 */
export function applyDefaultDataDir(options: RawServerOptions, dir = ''): RawServerOptions {
  const { values } = options;
  if (dir === '' || values.get('data-dir') !== '' || existsSync(`${String(values.get('name'))}.etcd`)) return options;
  return { ...options, values: new Map([...values, ['data-dir', dir]]) };
}

/** The same timeout as `endpoint health`. */
const healthTimeoutMs = 5000;
/**
 * Connection limit of the health socket. Health checks run one at a time, so it only keeps other local processes from
 * using up file descriptors.
 */
const healthConnectionsMax = 4;
const healthy = 'healthy';

/**
 * The name of the health check's abstract Unix socket, which needs no port, certificate, login or writable directory.
 * Containers on the host network share the abstract namespace, so the name includes the device and inode of the root
 * directory.
 */
function findHealthSocket(): string {
  const { dev, ino } = statSync('/', { bigint: true });
  return `\0tsetcd-health-${dev}-${ino}`;
}

type HealthSource = Pick<RunningServer['member'], 'alarms' | 'linearizableRead'>;

/**
 * Serves the socket for `--check-health`. Each connection gets a one-line health report. As for `endpoint health`, the
 * member is healthy if there is no alarm and a linearizable read succeeds.
 * @returns a function that closes the socket
 */
export function serveHealthSocket(member: HealthSource, log: Log, path = findHealthSocket()): () => void {
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    const answer = (problem: string | undefined): void =>
      void socket.end(problem === undefined ? healthy : `unhealthy: ${problem}`, () => socket.destroy());
    const [alarm] = member.alarms.list(0);
    if (alarm !== undefined) answer(`alarm ${alarmName(alarm.alarm)}`);
    else member.linearizableRead((error) => answer(error?.message));
  });
  server.maxConnections = healthConnectionsMax;
  server.on('error', (error) => log.warn('failed to open the socket for --check-health', { error }));
  server.listen(path).unref();
  return () => void server.close();
}

export interface Health {
  readonly isHealthy: boolean;
  readonly text: string;
}

/** `--check-health`: asks the member that runs in this container. */
export function checkHealth(path = findHealthSocket(), timeoutMs = healthTimeoutMs): Promise<Health> {
  return new Promise((resolve) => {
    let answer = '';
    const socket = connect(path).setEncoding('utf8');
    const finish = (text: string): void => {
      socket.destroy();
      resolve({ isHealthy: text === healthy, text });
    };
    socket.setTimeout(timeoutMs, () => finish('unhealthy: the health check timed out; the member may have no quorum'));
    socket.on('data', (text: string) => (answer += text));
    socket.on('end', () => finish(answer === '' ? 'unhealthy: the member closed the connection' : answer));
    socket.on('error', () =>
      finish('unhealthy: no member serves here yet, or the member was started without TSETCD_HEALTH_SOCKET=1'),
    );
  });
}
