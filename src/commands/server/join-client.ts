/**
 * The client options with which a new member contacts the cluster: it uses its own certificates.
 */
import type { ClientOptions } from '../../client/options.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import type { JoinConfig } from '../../server/config/join.ts';
import { connectHttp2 } from '../../wire/client/http2-channel.ts';
import { loadClientTls } from '../cli/connection/client-options.ts';
import { readPasswordFile } from '../cli/connection/login.ts';
import { JoinError } from '../../ops/join/join-error.ts';
import { OperationError } from '../../base/operation-error.ts';

const connectMs = 3000;

/** @throws JoinError for unusable files, or an incomplete login */
export async function joinClientOptions(
  config: ServerConfig & { readonly join: JoinConfig },
  env: Readonly<Record<string, string | undefined>>,
): Promise<ClientOptions> {
  const { endpoints, user, passwordFile } = config.join;
  const { clientTls, peerTls } = config;
  try {
    const pair = [
      [clientTls.clientCertFile, clientTls.clientKeyFile],
      [clientTls.certFile, clientTls.keyFile],
      [peerTls.certFile, peerTls.keyFile],
    ].find(([cert]) => cert !== '') ?? ['', ''];
    const ca = clientTls.trustedCaFile === '' ? peerTls.trustedCaFile : clientTls.trustedCaFile;
    // With auto TLS, members have self-signed certificates, which cannot be verified.
    const unknown = clientTls.auto && clientTls.certFile === '';
    const tls = loadClientTls({
      cert: pair[0] ?? '',
      key: pair[1] ?? '',
      ca,
      insecureSkipVerify: unknown,
      insecureTransport: !endpoints.some((e) => e.startsWith('https:')),
    });
    if (user !== '' && unknown)
      throw new JoinError(
        '--join-user with --auto-tls would send the password to an unverified server; use CA-signed certificates on the members instead',
      );
    const password =
      user === '' ? undefined : passwordFile === '' ? env['TSETCD_JOIN_PASSWORD'] : readPasswordFile(passwordFile);
    if (user !== '' && (password ?? '') === '')
      throw new JoinError(`no password for --join-user ${user}: set TSETCD_JOIN_PASSWORD or --join-password-file`);
    return {
      endpoints,
      ...(user === '' ? {} : { username: user, password }),
      tls,
      connect: connectHttp2,
      connectTimeoutMs: connectMs,
      failFast: true,
    };
  } catch (error) {
    if (error instanceof OperationError) throw new JoinError(error.message, { reason: error.reason });
    throw error;
  }
}
