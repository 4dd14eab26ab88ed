/** Creates the token provider for `--auth-token`. */
import type { Clock } from '../../base/clock.ts';
import type { Random } from '../../base/random.ts';
import { JwtTokenProvider } from './jwt-tokens.ts';
import { NoopTokenProvider } from './no-tokens.ts';
import { SimpleTokenProvider } from './simple-tokens.ts';
import type { AuthTokenOptions } from './token-options.ts';
import type { TokenProvider } from './token-provider.ts';

export interface TokenProviderDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly simpleTtlMs: number;
  readonly readFile: (path: string) => Uint8Array;
}

/** @throws AuthTokenOptionsError */
export function createTokenProvider(options: AuthTokenOptions, parts: TokenProviderDeps): TokenProvider {
  if (options.kind === 'simple')
    return new SimpleTokenProvider({ clock: parts.clock, random: parts.random, ttlMs: parts.simpleTtlMs });
  if (options.kind === '') return new NoopTokenProvider();
  const read = (path: string): Uint8Array | undefined => (path === '' ? undefined : parts.readFile(path));
  return new JwtTokenProvider({
    clock: parts.clock,
    signMethod: options.signMethod,
    publicKey: read(options.publicKeyFile),
    privateKey: read(options.privateKeyFile),
    ttlMs: options.ttlMs,
  });
}
