/** Serves `/metrics`, `/readyz` and `/livez` for the `--listen-metrics-urls` of a backup job or a mirror. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { MetricsRegistry } from '../base/metrics.ts';
import { toListenOptions } from '../base/host-port.ts';
import { OperationError } from '../base/operation-error.ts';

/**
 * Limit on open connections. Metrics scrapers and health probes need only a few, and more would use up file descriptors
 * that the job needs.
 */
const connectionsMax = 64;
const idleMsMax = 60_000;

interface JobStatus {
  readonly metrics: MetricsRegistry;
  /** Why the job is not ready. */
  readonly problem: string | undefined;
}

/**
 * @returns a function that closes the listeners.
 * @throws OperationError for an invalid URL, or if it cannot listen
 */
export async function serveJobMetrics(urls: readonly string[], status: JobStatus): Promise<() => void> {
  const addresses = urls.map(parseListenUrl);
  const servers: Server[] = [];
  const close = (): void => {
    for (const server of servers) server.close().closeAllConnections();
  };
  for (const address of addresses) {
    const server = createServer((request, response) => {
      const [code, body] = respond(request.url?.split('?')[0] ?? '', status);
      response.writeHead(code, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }).end(body);
    });
    server.maxConnections = connectionsMax;
    server.timeout = idleMsMax;
    servers.push(server);
    await once(server.listen(toListenOptions(address)), 'listening').catch((error: Error) => {
      close();
      throw new OperationError('failed', `cannot serve --listen-metrics-urls: ${error.message}`, { cause: error });
    });
    // A connection that cannot be accepted must not stop the job.
    server.on('error', () => undefined);
  }
  return close;
}

function respond(path: string, status: JobStatus): readonly [code: number, body: string] {
  if (path === '/metrics') return [200, status.metrics.text()];
  if (path === '/livez') return [200, 'ok\n'];
  if (path !== '/readyz') return [404, 'not found; use /metrics, /readyz or /livez\n'];
  const { problem } = status;
  return problem === undefined ? [200, 'ok\n'] : [503, `${problem}\n`];
}

function parseListenUrl(text: string): { readonly host: string; readonly port: number } {
  const [, host, port] = /^http:\/\/(\[[\da-f:.]+\]|[\w.-]+):(\d{1,5})\/?$/i.exec(text.trim()) ?? [];
  if (host === undefined || !(Number(port) >= 1 && Number(port) <= 65_535))
    throw new OperationError(
      'usage',
      `--listen-metrics-urls takes URLs such as http://127.0.0.1:2382, not ${JSON.stringify(text)}`,
    );
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(port) };
}
