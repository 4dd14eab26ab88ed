/**
 * Connects to a member's peer URL. That needs no login, and works even where the member's client
 * URLs cannot be reached.
 */
import { connect as connectTcp, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { clampTimerDelay } from '../../base/timer-delay.ts';
import { ClientTlsContext, preventChainLoop } from '../../wire/client/client-tls.ts';
import { isHostResolvable, type ProbeOptions, type CertValidityPeriod } from './endpoint-probe.ts';
import { describeUrlProblem, parseMemberUrl } from '../../base/text/member-url.ts';
import { describeDialErrors, hostLookupOptions } from '../../wire/dial/host-lookup.ts';

export interface PeerPortProbe {
  readonly url: string;
  /**
   * `open`: connections are accepted. `closed`: the machine answers that nothing listens there.
   * `silent`: no answer, because the machine is off or cannot be reached from here. `unclear`: it
   * could not be tried, because the URL is invalid, its name has no address here, or this machine itself has no
   * network.
   */
  readonly portState: 'open' | 'closed' | 'silent' | 'unclear';
  /** Why the port is not open. */
  readonly why: string;
  /** The certificate that the member presented, with TLS. */
  readonly certificate?: CertValidityPeriod | undefined;
}

const closed: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing listens there (connection refused)',
  ENOENT: 'the socket does not exist',
};
/** Errors that do not show whether the machine is up, since a firewall causes them too. */
const inconclusiveErrorCodes: Readonly<Record<string, string>> = {
  ETIMEDOUT: 'no answer',
  EHOSTUNREACH: 'no route to host',
  EHOSTDOWN: 'no route to host',
};

/**
 * Derives the port's state from a connection error. If the host name has several addresses, those for which this
 * machine has no network are ignored.
 */
export function portStateFromError(error: NodeJS.ErrnoException): Pick<PeerPortProbe, 'portState' | 'why'> {
  const errors = error instanceof AggregateError ? (error.errors as NodeJS.ErrnoException[]) : [error];
  for (const [portState, reasons] of [
    ['closed', closed],
    ['silent', inconclusiveErrorCodes],
  ] as const) {
    const why = errors.flatMap(({ code = '' }) => reasons[code] ?? [])[0];
    if (why !== undefined) return { portState, why };
  }
  const [first = error] = errors;
  return {
    portState: 'unclear',
    why: first.code === 'ENETUNREACH' ? 'the network is unreachable from this machine' : first.message,
  };
}

export async function probePeerPort(url: string, probeOptions: ProbeOptions): Promise<PeerPortProbe> {
  const target = parseMemberUrl(url);
  // Unlike a closed port, this does not show that the member is down: it may still dial the others.
  if (target.kind === 'undialable')
    return { url, portState: 'unclear', why: describeUrlProblem({ url, reason: target.reason }) };
  if (target.kind === 'tcp' && isIP(target.host) === 0 && !(await isHostResolvable(target.host, probeOptions)))
    return { url, portState: 'unclear', why: `the name ${target.host} does not resolve on this machine` };
  const where =
    target.kind === 'unix' ? { path: target.path } : { host: target.host, port: target.port, ...hostLookupOptions };
  return new Promise((resolve) => {
    let isOpen = false;
    let certificate: CertValidityPeriod | undefined;
    const finish = (portState: PeerPortProbe['portState'], why: string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ url, portState, why, certificate });
    };
    const socket = target.isSecure
      ? connectTls({ ...where, rejectUnauthorized: false, ...probeTlsContext(probeOptions) }, () => {
          // Use the legacy certificate object, since Node returns a socket's X509Certificate only once.
          const shown = (socket as ReturnType<typeof connectTls>).getPeerCertificate();
          certificate = { fromMs: Date.parse(shown.valid_from), untilMs: Date.parse(shown.valid_to) };
          finish('open', '');
        })
      : connectTcp(where);
    preventChainLoop(describeDialErrors(socket));
    const timer = setTimeout(
      () => finish(isOpen ? 'open' : 'silent', isOpen ? '' : 'no answer'),
      clampTimerDelay(probeOptions.probeTimeoutMs),
    );
    // Treat the port as open on `connect`, before the TLS handshake: even a member that rejects our certificate is
    // running.
    socket.on('connect', () => {
      isOpen = true;
      if (!target.isSecure) finish('open', '');
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      const { portState, why } = isOpen ? ({ portState: 'open', why: '' } as const) : portStateFromError(error);
      finish(portState, why);
    });
  });
}

/** Presents the client's certificate if it has one, since members log every handshake that lacks one. */
function probeTlsContext({ client }: ProbeOptions): { secureContext?: ClientTlsContext['context'] } {
  try {
    return {
      secureContext: new ClientTlsContext({ cert: client.tls?.cert, key: client.tls?.key, insecureSkipVerify: true })
        .context,
    };
  } catch {
    return {};
  }
}
