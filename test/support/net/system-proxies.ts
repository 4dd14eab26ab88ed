/**
 * Starts nginx or HAProxy as a reverse proxy, on a free port of 127.0.0.1 and with its files in a
 * temporary directory.
 */
import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { freePorts, scratch } from '../member.ts';
import { until } from '../wait.mjs';

export type SystemProxyKind = 'nginx' | 'haproxy';

export interface RunningProxy {
  /** The address for clients, as `host:port`. */
  readonly endpoint: string;
  close(): void | Promise<void>;
}

interface Route {
  readonly dir: string;
  readonly port: number;
  /** The member's address, as `host:port`. */
  readonly upstream: string;
  /** Time after which the proxy ends an idle stream. */
  readonly idleSeconds: number;
}

const formatNginxConfig = (dir: string, server: string): string => `daemon off;
master_process off;
pid ${dir}/nginx.pid;
error_log stderr crit;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${dir}/${name};`).join('\n  ')}
  server {
    ${server}
  }
}
`;

const programs: Readonly<
  Record<SystemProxyKind, { readonly args: (file: string) => string[]; readonly config: (route: Route) => string }>
> = {
  nginx: {
    args: (file) => ['-c', file],
    config: ({ dir, port, upstream, idleSeconds }) =>
      formatNginxConfig(
        dir,
        `listen 127.0.0.1:${port} http2;
    client_max_body_size 0;
    client_body_timeout ${idleSeconds}s;
    location / {
      grpc_pass grpc://${upstream};
      grpc_read_timeout ${idleSeconds}s;
      grpc_send_timeout ${idleSeconds}s;
    }`,
      ),
  },
  haproxy: {
    args: (file) => ['-db', '-f', file],
    config: ({ port, upstream, idleSeconds }) => `global
  maxconn 200
defaults
  mode http
  timeout client ${idleSeconds}s
  timeout server ${idleSeconds}s
  timeout connect 10s
listen members
  bind 127.0.0.1:${port} proto h2
  server m ${upstream} proto h2
`,
  },
};

export function isInstalled(kind: SystemProxyKind): boolean {
  return spawnSync(kind, ['-v'], { stdio: 'ignore' }).status === 0;
}

/** Starts an HTTP/2 proxy for a member. */
export function startSystemProxy(kind: SystemProxyKind, upstream: string, idleSeconds = 3600): Promise<RunningProxy> {
  return startProgram(kind, (dir, port) => programs[kind].config({ dir, port, upstream, idleSeconds }));
}

/**
 * Starts nginx as a proxy that sends HTTP/1.0 requests, and reads a response only as fast as its client does.
 * @param upstream  `host:port`
 */
export function startHttp10Proxy(upstream: string): Promise<RunningProxy> {
  const location = `location / {
      proxy_pass http://${upstream};
      proxy_http_version 1.0;
      proxy_set_header Host $http_host;
      proxy_max_temp_file_size 0;
    }`;
  return startProgram('nginx', (dir, port) => formatNginxConfig(dir, `listen 127.0.0.1:${port}; ${location}`));
}

/**
 * Starts nginx with TLS and otherwise its defaults: it replaces `Host`, and forwards no WebSockets.
 * @param server  the `location` blocks
 */
export function startTlsProxy(port: number, { cert, key }: { cert: string; key: string }, server: string) {
  const listen = `listen 127.0.0.1:${port} ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};`;
  return startProgram('nginx', (dir) => formatNginxConfig(dir, `${listen} proxy_http_version 1.1; ${server}`), port);
}

/** @throws with the program's error output if it ends at once */
async function startProgram(
  kind: SystemProxyKind,
  formatConfig: (dir: string, port: number) => string,
  chosenPort?: number,
): Promise<RunningProxy> {
  const temp = scratch();
  const port = chosenPort ?? (await freePorts(1))[0]!;
  const file = join(temp.dir, 'proxy.conf');
  writeFileSync(file, formatConfig(temp.dir, port));
  const child = spawn(kind, programs[kind].args(file), { stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (d: string) => (said += d));
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  await until(`${kind} to listen`, () => {
    if (child.exitCode !== null) throw new Error(`${kind} ended: ${said}`);
    return new Promise<boolean>((resolve) => {
      const socket = connect(port, '127.0.0.1', () => resolve(true));
      socket.on('error', () => resolve(false));
      socket.on('connect', () => socket.destroy());
    });
  });
  return {
    endpoint: `127.0.0.1:${port}`,
    close: async () => {
      child.kill('SIGTERM');
      await ended;
      temp.remove();
    },
  };
}
