/**
 * Serves the web console, either to one person on this machine, or over TLS to the cluster's users. This module is
 * loaded on demand, since few commands need a server.
 */
import { spawn } from 'node:child_process';
import { isIP } from 'node:net';
import { DEFAULT_CIPHERS } from 'node:tls';
import { type Log, type LogFields, silentLog } from '../../base/log.ts';
import { Client } from '../../client/client.ts';
import { isLoopback } from '../../client/health/hosts.ts';
import type { ClientOptions } from '../../client/options.ts';
import { WebConsole } from '../../console/console.ts';
import { NetworkClusterAccess } from '../../console/network-access.ts';
import page from '../../console/page.html';
import type { ConsoleContext } from '../../console/protocol.ts';
import { browserCommand } from '../../host/platform/commands.ts';
import { RealClock } from '../../host/real-clock.ts';
import { TlsFiles } from '../../host/tls/tls-files.ts';
import { GrpcHandlerTable } from '../../wire/call.ts';
import { connectHttp2 } from '../../wire/client/http2-channel.ts';
import { defaultWireLimits } from '../../wire/server/limits.ts';
import { ClientListener } from '../../wire/server/listener.ts';
import { GrpcServer } from '../../wire/server/server-call.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { bracketHost } from '../../base/host-port.ts';

/** Messages for visitors who can authenticate with neither a token nor a login. */
const needsToken = 'This URL has no valid token. Open the URL that tsetcd printed.';
const needsUsers =
  'This console requires a login, but the cluster has no users. Add users and enable authentication, or run "tsetcd ui" on your own machine, without --login and --public-url.';

export interface ServeConsoleOptions {
  readonly client: ClientOptions;
  readonly address: { readonly host: string; readonly port: number };
  /** Paths of the TLS certificate and key files; empty without TLS. */
  readonly cert: string;
  readonly key: string;
  readonly readOnly: boolean;
  /** Whether everybody has to log in. Always so for visitors from other machines. */
  readonly login: boolean;
  /** The address that browsers use behind a proxy; empty without a proxy. */
  readonly publicUrl: string;
  readonly open: boolean;
  readonly program: string;
  readonly context: ConsoleContext | undefined;
  readonly warn: (text: string) => void;
}

export interface ConsoleServerHandle {
  /** The console's URL. If there is an access token, it follows the `#`. */
  readonly url: string;
  close(): Promise<void>;
}

/**
 * Starts the console's server.
 * @throws CommandError if the address or the certificate cannot be used
 */
export async function serveConsole(options: ServeConsoleOptions): Promise<ConsoleServerHandle> {
  const { address, cert, key } = options;
  // An empty host listens on all interfaces, and a name such as 127.example may resolve to any address.
  const local = isLoopback(address.host) && (address.host === 'localhost' || isIP(address.host) !== 0);
  const { publicUrl } = options;
  // Offer a link that opens the console without a login only if all visitors are local. Behind a proxy (`publicUrl`),
  // they may be on other machines even though the console listens on loopback.
  const invites = local && !options.login && publicUrl === '';
  const secure = cert !== '' || key !== '';
  if (secure && (cert === '' || key === ''))
    throw new CommandError(ExitCode.BadArgs, 'TLS needs both --listen-cert and --listen-key', {
      reason: 'incompleteKeyPair',
    });
  if (!local && !secure)
    throw new CommandError(
      ExitCode.BadArgs,
      `${address.host === '' ? 'every address' : address.host} can be reached from other machines, so the console requires TLS: give --listen-cert and --listen-key, or listen on 127.0.0.1 and use a tunnel (ssh -L)`,
      { reason: 'tlsRequired' },
    );
  const toText = (fields: LogFields = {}): string =>
    JSON.stringify(fields, (_name, value: unknown) => (value instanceof Error ? value.message : value));
  const log: Log = {
    ...silentLog,
    warn: (message, fields) => options.warn(`${message} ${toText(fields)}`),
    error: (message, fields) => options.warn(`${message} ${toText(fields)}`),
  };
  let tls: TlsFiles | undefined;
  try {
    if (secure) tls = loadTlsFiles(cert, key, log);
  } catch (error) {
    throw new CommandError(ExitCode.BadArgs, `the console's certificate cannot be used: ${(error as Error).message}`, {
      reason: 'unusableCertificate',
    });
  }
  const cluster: ClientOptions = { ...options.client, connect: connectHttp2 };
  const own = new NetworkClusterAccess(cluster);
  const stranger = new Client({
    ...cluster,
    token: undefined,
    tokens: undefined,
    username: undefined,
    password: undefined,
  });
  const clock = new RealClock();
  const served = new WebConsole({
    page,
    clock,
    log,
    readOnly: options.readOnly,
    hosts: isIP(address.host) === 0 && address.host !== '' ? [address.host.toLowerCase()] : [],
    publicUrls: publicUrl === '' ? [] : [publicUrl],
    publicFlag: '--public-url',
    client: stranger,
    open: (login, token) => own.as(login, token),
    withoutUsers: invites ? needsToken : needsUsers,
    program: options.program,
    context: options.context,
  });
  const listener = new ClientListener({
    grpc: new GrpcServer({ table: new GrpcHandlerTable(), limits: defaultWireLimits, clock }),
    http: served.handle,
    upgrade: served.upgrade,
    // Browsers support HTTP/2 only with TLS.
    http1Only: !secure,
    log,
    tls: tls?.listenerTls(),
  });
  try {
    await listener.listen(address);
  } catch (error) {
    own.close();
    stranger.close();
    throw new CommandError(
      ExitCode.BadArgs,
      `cannot listen on ${address.host}:${address.port}: ${(error as Error).message}`,
      { reason: 'listenFailed' },
    );
  }
  const host = address.host === '' || address.host === '0.0.0.0' || address.host === '::' ? 'localhost' : address.host;
  const listening = `${secure ? 'https' : 'http'}://${bracketHost(host)}:${listener.port}/`;
  const site = publicUrl === '' ? listening : `${new URL(publicUrl).origin}/`;
  const token = invites ? served.invite(own) : undefined;
  const url = token === undefined ? site : `${site}#token=${token}`;
  if (options.open) openBrowser(token === undefined ? site : `${site}#once=${served.inviteOnce(token)}`, options.warn);
  return {
    url,
    async close() {
      served.close();
      own.close();
      stranger.close();
      await listener.close(0);
    },
  };
}

/** The page's certificate and key, which may be renewed at any time. @throws TlsFilesError */
function loadTlsFiles(certFile: string, keyFile: string, log: Log): TlsFiles {
  return new TlsFiles({
    certFile,
    keyFile,
    clientCertFile: '',
    clientKeyFile: '',
    trustedCaFile: '',
    crlFile: '',
    clientCertAuth: false,
    allowedCommonNames: [],
    allowedHostnames: [],
    ciphers: DEFAULT_CIPHERS,
    minVersion: 'TLSv1.2',
    maxVersion: undefined,
    selfSigned: false,
    log,
  });
}

function openBrowser(url: string, warn: (text: string) => void): void {
  const { file, args, options } = browserCommand(url);
  const child = spawn(file, args, { ...options, stdio: 'ignore', detached: true });
  child.on('error', () => warn('no browser could be opened: open the URL manually'));
  child.unref();
}
