/** Common code for the member, the gateway and the gRPC proxy as running services. */
import { bracketHost, splitHostPort } from '../../base/host-port.ts';
import type { Log } from '../../base/log.ts';

/** A promise that never resolves. A command that runs until it gets a signal returns this in place of an exit code. */
export const neverResolvingExitCode = new Promise<number>(() => {});

/** Parses `host:port`, with IPv6 in brackets; undefined when it or the port number is invalid. */
export function parseTcpAddress(text: string): { readonly host: string; readonly port: number } | undefined {
  const at = splitHostPort(text);
  return at === undefined || at.port > 65_535 ? undefined : at;
}

/** Formats the error like Go. */
export function formatListenError(error: unknown): string {
  const { code, address, port, message } = error as NodeJS.ErrnoException & { address?: string; port?: number };
  const words: Readonly<Record<string, string>> = {
    EADDRINUSE: 'bind: address already in use',
    EADDRNOTAVAIL: 'bind: cannot assign requested address',
    EACCES: 'bind: permission denied',
  };
  const known = words[code ?? ''];
  if (known === undefined) return message;
  if (isSocketFile(error)) return `listen unix ${address}: ${known}`;
  return `listen tcp ${bracketHost(address ?? '')}:${port ?? ''}: ${known}`;
}

/** Whether a listen error concerns a Unix socket, for which Node reports port -1. */
const isSocketFile = (error: unknown): boolean => (error as { port?: number }).port === -1;

/** A plain message when the address is already in use; undefined for other errors. */
export function addressInUseMessage(error: unknown): string | undefined {
  const { code, address = '', port } = error as NodeJS.ErrnoException & { address?: string; port?: number };
  if (code === 'EADDRINUSE' && isSocketFile(error))
    return `the socket ${address} is in use by another program: is a member already running?`;
  return code === 'EADDRINUSE'
    ? `port ${port} of ${address} is in use by another program: is a member already running?`
    : undefined;
}

/** Tells systemd that the service is ready, if it was started by systemd. */
export function notifySystemdReady(log: Log, env: NodeJS.ProcessEnv = process.env): void {
  log.info('notifying init daemon');
  const socket = env.NOTIFY_SOCKET ?? '';
  const logNotified = (): void => log.info('successfully notified init daemon');
  if (socket === '') logNotified();
  else
    import('../../host/platform/systemd.ts')
      .then(({ notifySystemd }) => notifySystemd(socket))
      .then(logNotified, (error: unknown) => log.error('failed to notify systemd for readiness', { error }));
}

/** How far each message to systemd extends the startup timeout, in seconds. */
const extensionSeconds = 120;

/** Notifies systemd that startup is still in progress, so that it does not kill the service after `TimeoutStartSec`. */
export function extendSystemdStartTimeout(): void {
  const socket = process.env.NOTIFY_SOCKET ?? '';
  // Errors are ignored: if one notification is lost, the next one extends the timeout.
  if (socket !== '')
    import('../../host/platform/systemd.ts')
      .then(({ notifySystemd }) => notifySystemd(socket, `EXTEND_TIMEOUT_USEC=${extensionSeconds * 1_000_000}`))
      .catch(() => undefined);
}
