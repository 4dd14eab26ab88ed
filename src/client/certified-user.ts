/** Determines the user name of a client that authenticates with a token or certificate instead of a password. */
import type { ClientOptions } from './options.ts';
import { reloadChannelTls } from '../wire/client/channel-options.ts';

/** The user named by the token, or else the certificate's common name; empty if there is neither. */
export function userFromTokenOrCert({ token, tls }: Pick<ClientOptions, 'token' | 'tls'>): string {
  try {
    if (token !== undefined) return parseJwtUser(token);
    const cert = reloadChannelTls(tls)?.cert;
    // Loaded here, since every command would otherwise pay for it at its start.
    const { X509Certificate } = process.getBuiltinModule('node:crypto');
    return cert === undefined ? '' : (/^CN=(.*)$/m.exec(new X509Certificate(cert).subject)?.[1] ?? '');
  } catch {
    // Ignore an unreadable token or certificate. The cluster validates the credentials.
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
