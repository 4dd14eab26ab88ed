/** Finds out as whom a cluster knows a client that does not log in with a name. */
import { X509Certificate } from 'node:crypto';
import type { ClientOptions } from '../client/options.ts';
import { reloadChannelTls } from '../wire/channel-options.ts';

/** The user whom the token names, or else the common name of the certificate; empty without both. */
export function userFromTokenOrCert({ token, tls }: Pick<ClientOptions, 'token' | 'tls'>): string {
  try {
    if (token !== undefined) return parseJwtUser(token);
    const cert = reloadChannelTls(tls)?.cert;
    return cert === undefined ? '' : (/^CN=(.*)$/m.exec(new X509Certificate(cert).subject)?.[1] ?? '');
  } catch {
    // The cluster accepts them or refuses them. Here they only help to show less.
    return '';
  }
}

/** The second part of a JWT has its claims. */
function parseJwtUser(token: string): string {
  const claims = JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString()) as {
    readonly username?: unknown;
  };
  return typeof claims.username === 'string' ? claims.username : '';
}
