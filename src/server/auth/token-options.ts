/**
 * The value of `--auth-token`: `simple`, nothing, or
 * `jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m`. Files are read by the caller.
 */
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import { parseDurationOrError } from '../../base/duration.ts';

export type AuthTokenOptions =
  | { readonly kind: 'simple' }
  /** The empty kind disables tokens. */
  | { readonly kind: '' }
  | {
      readonly kind: 'jwt';
      readonly signMethod: JwtSignMethod;
      /** Paths of the key files; empty if not given. */
      readonly publicKeyFile: string;
      readonly privateKeyFile: string;
      readonly ttlMs: number;
    };

export const jwtSignMethods = [
  'HS256',
  'HS384',
  'HS512',
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
] as const;
export type JwtSignMethod = (typeof jwtSignMethods)[number];

/** An invalid `--auth-token` or key file, which prevents the member from starting. */
export class AuthTokenOptionsError extends ErrorWithReason {
  readonly code = 'auth-token';
}

const jwtTtlMsDefault = 5 * 60_000;

/** @throws AuthTokenOptionsError with etcd's text */
export function parseAuthTokenOptions(text: string): AuthTokenOptions {
  const [kind, ...rest] = text.split(',');
  const options = new Map<string, string>();
  for (const option of rest) {
    const pair = option.split('=');
    const name = pair[0] ?? '';
    if (pair.length !== 2 || options.has(name)) throw new AuthTokenOptionsError('auth: invalid auth options');
    options.set(name, pair[1] ?? '');
  }
  if (kind === 'simple' || kind === '') return { kind };
  if (kind !== 'jwt') throw new AuthTokenOptionsError('auth: invalid auth options');
  const signMethod = jwtSignMethods.find((m) => m === options.get('sign-method'));
  if (signMethod === undefined) throw new AuthTokenOptionsError('auth: invalid auth signature method');
  const ttl = options.get('ttl') ?? '';
  return {
    kind,
    signMethod,
    publicKeyFile: options.get('pub-key') ?? '',
    privateKeyFile: options.get('priv-key') ?? '',
    ttlMs: ttl === '' ? jwtTtlMsDefault : parseTtlMs(ttl),
  };
}

/** @throws AuthTokenOptionsError */
function parseTtlMs(text: string): number {
  const ms = parseDurationOrError(text);
  if (typeof ms === 'string') throw new AuthTokenOptionsError(ms);
  return ms;
}
