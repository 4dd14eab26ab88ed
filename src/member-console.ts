/**
 * Serves the web console on the member's own URLs. Users see what their roles allow. With authentication disabled, the
 * console is open only to this machine and to holders of a client certificate, since a web page is more easily exposed
 * by mistake than an API. If the client port requires a certificate, so does the console. The entry points pass this
 * module to the server as `ServerOptions.loadConsole`.
 */
import { Client } from './client/client.ts';
import type { ClientOptions } from './client/options.ts';
import { type ClusterAccess, consoleMetadata, loginClientOptions } from './console/access.ts';
import { WebConsole } from './console/console.ts';
import { parseHostHeader } from './console/http.ts';
import { NetworkClusterAccess } from './console/network-access.ts';
import page from './console/page.html';
import type { Channel } from './wire/channel.ts';
import type { ChannelTls } from './wire/client/channel-options.ts';
import { loadTlsFromFiles } from './wire/client/tls-from-files.ts';
import type { HttpRequest } from './wire/http/http.ts';
import { connectHttp2 } from './wire/client/http2-channel.ts';
import type { ServerConfig } from './server/config/config.ts';
import { isSecureUrl } from './server/config/tls.ts';
import type { MemberConsoleOptions, RemoteCaller } from './server/server-types.ts';

/** Maximum number of visitors that the audit log distinguishes while authentication is disabled. */
const guestsMax = 1024;

const noUsersMessage =
  "The cluster has no users, so the console is available only from the member's own machine or, with --client-cert-auth, with a client certificate, and never through a proxy. Add users and enable authentication.";

const noCertificateMessage =
  'This member requires a client certificate, so its console does too. Give --console-listen-urls an https URL, or run `tsetcd ui`.';

type Credentials = Pick<ClientOptions, 'username' | 'password' | 'tokens'>;

export function openMemberConsole({ config, clock, log, channel, metrics }: MemberConsoleOptions): WebConsole {
  const open = (credentials: Credentials, from?: RemoteCaller): ClusterAccess =>
    createMemberClusterAccess(config, () => channel(from), metrics, credentials);
  const guest = open({});
  const guests = new Map<string, ClusterAccess>();
  const guestFrom = (from: RemoteCaller): ClusterAccess => {
    const key = `${from.address} ${from.holder ?? ''}`;
    if (!guests.has(key) && guests.size < guestsMax) guests.set(key, open({}, from));
    return guests.get(key) ?? guest;
  };
  const names = [...config.listenConsoleUrls, ...config.advertiseClientUrls].map((url) =>
    parseHostHeader(url.replace(/^[a-z]+:\/\//, '')),
  );
  const needsCertificate = requiresClientCertificate(config);
  if (needsCertificate && !config.listenConsoleUrls.every(isSecureUrl))
    log.warn('the console serves nobody without TLS', { event: 'consoleNeedsCertificate', hint: noCertificateMessage });
  return new WebConsole({
    page,
    clock,
    log,
    readOnly: false,
    hosts: [...names, ...config.hostWhitelist.map((host) => host.toLowerCase())],
    program: config.name,
    publicUrls: config.publicConsoleUrls,
    publicFlag: '--console-public-urls',
    client: guest.client,
    open: (login, token, request) => open(loginClientOptions(login, token), identifyVisitor(request)),
    openForLogin: (request) => open({}, identifyVisitor(request)),
    withoutUsers: noUsersMessage,
    // With TLS, the handshake has demanded the certificate.
    refuseVisitor: ({ secure }) => (needsCertificate && !secure ? noCertificateMessage : undefined),
    guest: (request) => (isTrusted(request, config) ? guestFrom(identifyVisitor(request)) : undefined),
  });
}

/** As in etcd, a CA file alone makes a TLS port require certificates. */
const requiresClientCertificate = ({ clientTls, listenClientUrls }: ServerConfig): boolean =>
  clientTls.trustedCaFile !== '' && listenClientUrls.some(isSecureUrl);

/** The address lacks the port, which changes with each connection. */
const identifyVisitor = ({ peer }: HttpRequest): RemoteCaller => ({
  address: peer.address.replace(/:\d+$/, ''),
  holder: peer.commonName,
});

/** Whether a visitor may use the console without a login while authentication is disabled. All others must log in. */
function isTrusted({ peer, secure }: HttpRequest, config: ServerConfig): boolean {
  const address = peer.address.replace(/^::ffff:/, '');
  if (address.startsWith('127.') || address.startsWith('::1:') || address.startsWith('[::1]')) return true;
  return secure && config.clientTls.clientCertAuth;
}

/** Gives the web console access to the cluster: in-process for this member, and over the network for the others. */
export function createMemberClusterAccess(
  config: ServerConfig,
  channel: () => Channel,
  metrics: () => string,
  credentials: Credentials,
): ClusterAccess {
  const own = new Client({
    endpoints: config.advertiseClientUrls,
    connect: channel,
    metadata: consoleMetadata,
    ...credentials,
  });
  const isOwn = (urls: readonly string[]): boolean => urls.some((url) => config.advertiseClientUrls.includes(url));
  let others: NetworkClusterAccess | undefined;
  const options = (): ClientOptions => ({
    endpoints: config.advertiseClientUrls,
    connect: connectHttp2,
    tls: outboundTls(config),
    ...credentials,
  });
  const network = (): NetworkClusterAccess => (others ??= new NetworkClusterAccess(options()));
  return {
    user: credentials.username ?? '',
    client: own,
    detours: new Map(),
    get network() {
      return options();
    },
    member: (urls) => (isOwn(urls) ? own : network().member(urls)),
    metrics: (urls) => (isOwn(urls) ? Promise.resolve(metrics()) : network().metrics(urls)),
    close() {
      own.close();
      others?.close();
    },
  };
}

/**
 * TLS options for calls to the other members: with this member's server certificate, or its dedicated client
 * certificate if one is configured.
 */
function outboundTls({ clientTls }: ServerConfig): ChannelTls | undefined {
  const { certFile, keyFile, trustedCaFile, clientCertFile, clientKeyFile } = clientTls;
  if (certFile === '' && trustedCaFile === '') return undefined;
  return loadTlsFromFiles({
    caFile: trustedCaFile,
    certFile: clientCertFile === '' ? certFile : clientCertFile,
    keyFile: clientKeyFile === '' ? keyFile : clientKeyFile,
  });
}
