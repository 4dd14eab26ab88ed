/**
 * JWTs with the claims `username`, `revision` and `exp`, signed with the configured method. Members store no tokens and
 * cannot revoke them; a token with an old auth revision is rejected when it is used.
 *
 * Signing and verification are synchronous (30 µs to 1 ms), since a request's user must be known in the same event-loop
 * turn.
 */
import {
  constants,
  createHmac,
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  sign,
  timingSafeEqual,
  verify,
  type KeyObject,
} from 'node:crypto';
import { Code, type Status } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import { AuthTokenOptionsError, type JwtSignMethod } from './token-options.ts';
import { StatelessTokenProvider } from './token-provider.ts';
import { normalizePem } from '../../base/pem.ts';

export interface JwtProviderOptions {
  readonly clock: Pick<Clock, 'wall'>;
  readonly signMethod: JwtSignMethod;
  /**
   * The contents of the key files, in PEM format. For the HMAC (HS*) methods, `privateKey` holds the shared secret
   * instead.
   */
  readonly publicKey: Uint8Array | undefined;
  readonly privateKey: Uint8Array | undefined;
  readonly ttlMs: number;
}

/** Longer tokens are refused without parsing. */
const tokenLengthMax = 8192;

const verifyOnly: Status = Object.freeze({
  code: Code.Unknown,
  message: 'auth: token signing attempted with verify-only key',
});

/** The curve of each ES method. */
const curves: Readonly<Record<string, string>> = { ES256: 'prime256v1', ES384: 'secp384r1', ES512: 'secp521r1' };

export class JwtTokenProvider extends StatelessTokenProvider {
  readonly #clock: Pick<Clock, 'wall'>;
  readonly #method: JwtSignMethod;
  readonly #digest: string | undefined;
  readonly #ttlMs: number;
  readonly #header: string;
  /** The secret for HS methods. */
  readonly #secret: KeyObject | undefined;
  readonly #privateKey: KeyObject | undefined;
  readonly #publicKey: KeyObject | undefined;

  /**
   * @throws AuthTokenOptionsError when keys are missing, do not match each other or do not suit the
   * method
   */
  constructor(options: JwtProviderOptions) {
    super();
    this.#clock = options.clock;
    this.#method = options.signMethod;
    this.#digest = this.#method === 'EdDSA' ? undefined : `sha${this.#method.slice(2)}`;
    this.#ttlMs = options.ttlMs;
    this.#header = base64url(JSON.stringify({ alg: this.#method, typ: 'JWT' }));
    if (this.#method.startsWith('HS')) {
      if (options.privateKey === undefined || options.privateKey.length === 0)
        throw new AuthTokenOptionsError('auth: missing key data');
      this.#secret = createSecretKey(options.privateKey);
      return;
    }
    if (options.privateKey !== undefined && options.privateKey.length !== 0) {
      this.#privateKey = readKey(() => createPrivateKey(normalizePem(options.privateKey ?? new Uint8Array())));
    }
    const own = this.#privateKey === undefined ? undefined : createPublicKey(this.#privateKey);
    if (options.publicKey !== undefined && options.publicKey.length !== 0) {
      this.#publicKey = readKey(() => createPublicKey(normalizePem(options.publicKey ?? new Uint8Array())));
      if (own !== undefined && !own.equals(this.#publicKey))
        throw new AuthTokenOptionsError("auth: public and private keys don't match");
    } else this.#publicKey = own;
    if (this.#publicKey === undefined) throw new AuthTokenOptionsError('auth: missing key data');
    checkKeyType(this.#publicKey, this.#method);
  }

  assign(of: AuthInfo): {
    error: Status | undefined;
    token: () => string;
  } {
    if (this.#secret === undefined && this.#privateKey === undefined) return { error: verifyOnly, token: () => '' };
    return { error: undefined, token: () => this.#sign(of) };
  }

  info(token: string): AuthInfo | undefined {
    if (token.length > tokenLengthMax) return undefined;
    const first = token.indexOf('.');
    const second = token.indexOf('.', first + 1);
    if (first < 0 || second < 0 || token.indexOf('.', second + 1) >= 0) return undefined;
    const header = parseJwtPart(token.slice(0, first));
    // Use the configured method, never the one in the token. Headers that refer to keys are
    // ignored.
    if (header === undefined || header.alg !== this.#method || 'crit' in header) return undefined;
    const signature = decodeBase64url(token.slice(second + 1));
    if (signature === undefined || !this.#verifies(token.slice(0, second), signature)) return undefined;
    const claims = parseJwtPart(token.slice(first + 1, second));
    return claims === undefined ? undefined : this.#claimsToAuthInfo(claims);
  }

  #claimsToAuthInfo(claims: Readonly<Record<string, unknown>>): AuthInfo | undefined {
    const { username, revision, stamp, exp, nbf } = claims;
    const nowSeconds = this.#clock.wall() / 1000;
    if (typeof exp !== 'number' || !(exp > nowSeconds)) return undefined;
    if (nbf !== undefined && (typeof nbf !== 'number' || !(nbf <= nowSeconds))) return undefined;
    if (typeof username !== 'string' || typeof revision !== 'number') return undefined;
    if (!Number.isSafeInteger(revision) || revision < 0) return undefined;
    return typeof stamp === 'string' ? { username, revision, passwordStamp: stamp } : { username, revision };
  }

  /** etcd's claims are `exp`, `revision` and `username`. It ignores `stamp`. */
  #sign({ username, revision, passwordStamp: stamp }: AuthInfo): string {
    const exp = Math.floor((this.#clock.wall() + this.#ttlMs) / 1000);
    const content = `${this.#header}.${base64url(JSON.stringify({ exp, revision, stamp, username }))}`;
    return `${content}.${this.#signature(content).toString('base64url')}`;
  }

  #signature(content: string): Buffer {
    const bytes = Buffer.from(content, 'latin1');
    if (this.#secret !== undefined)
      return createHmac(this.#digest as string, this.#secret)
        .update(bytes)
        .digest();
    const key = this.#privateKey as KeyObject;
    if (this.#method.startsWith('PS')) {
      return sign(this.#digest, bytes, {
        key,
        padding: constants.RSA_PKCS1_PSS_PADDING,
        saltLength: constants.RSA_PSS_SALTLEN_DIGEST,
      });
    }
    return sign(this.#digest, bytes, this.#method.startsWith('ES') ? { key, dsaEncoding: 'ieee-p1363' } : key);
  }

  #verifies(content: string, signature: Buffer): boolean {
    if (this.#secret !== undefined) {
      const own = this.#signature(content);
      return own.length === signature.length && timingSafeEqual(own, signature);
    }
    const bytes = Buffer.from(content, 'latin1');
    const key = this.#publicKey as KeyObject;
    try {
      if (this.#method.startsWith('PS')) {
        const saltLength = constants.RSA_PSS_SALTLEN_AUTO;
        return verify(this.#digest, bytes, { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }, signature);
      }
      return verify(
        this.#digest,
        bytes,
        this.#method.startsWith('ES') ? { key, dsaEncoding: 'ieee-p1363' } : key,
        signature,
      );
    } catch {
      // The crypto library throws if the signature is malformed.
      return false;
    }
  }
}

function readKey(read: () => KeyObject): KeyObject {
  try {
    return read();
  } catch (cause) {
    throw new AuthTokenOptionsError(`auth: bad key: ${(cause as Error).message}`, { cause });
  }
}

function checkKeyType(key: KeyObject, method: JwtSignMethod): void {
  const kind = key.asymmetricKeyType;
  const curve = curves[method];
  const fits =
    method === 'EdDSA'
      ? kind === 'ed25519'
      : curve !== undefined
        ? kind === 'ec' && key.asymmetricKeyDetails?.namedCurve === curve
        : kind === 'rsa';
  if (!fits) throw new AuthTokenOptionsError(`auth: bad key: not one for ${method}`, { reason: 'keyMethodMismatch' });
}

function base64url(text: string): string {
  return Buffer.from(text, 'utf8').toString('base64url');
}

/** Decodes base64url without padding; undefined for anything else. */
function decodeBase64url(text: string): Buffer | undefined {
  return /^[A-Za-z0-9_-]*$/.test(text) ? Buffer.from(text, 'base64url') : undefined;
}

function parseJwtPart(part: string): Record<string, unknown> | undefined {
  const bytes = decodeBase64url(part);
  if (bytes === undefined) return undefined;
  try {
    const parsed: unknown = JSON.parse(bytes.toString('utf8'));
    return typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed)
      ? (parsed as Record<string, unknown>)
      : undefined;
  } catch {
    return undefined;
  }
}
