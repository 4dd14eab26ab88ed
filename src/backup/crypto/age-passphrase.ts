/**
 * age's encryption with a passphrase. Uses Node's scrypt, since that of age's library takes ten
 * seconds.
 */
import { type Identity, type Recipient, Stanza } from 'age-encryption';
import { randomBytes, scrypt } from 'node:crypto';
import { aeadTagBytes, openAead, sealAead } from '../../host/platform/aead.ts';

const algorithm = 'chacha20-poly1305';
const label = 'age-encryption.org/v1/scrypt';
const saltBytes = 16;
const fileKeyBytes = 16;
/** The same as in age: one second of work and 256 MiB. */
const workFactor = 18;
/** A larger factor is refused, as in age, so that no file can keep the machine busy for long. */
const workFactorMax = 22;
const noNonce = Buffer.alloc(12);

function deriveScryptKey(passphrase: string, salt: Uint8Array, logN: number): Promise<Buffer> {
  const options = { N: 2 ** logN, r: 8, p: 1, maxmem: 2 ** (logN + 11) };
  return new Promise((resolve, reject) => {
    scrypt(passphrase, Buffer.concat([Buffer.from(label), salt]), 32, options, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

const base64Unpadded = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64').replace(/=+$/, '');

export class AgePassphraseRecipient implements Recipient {
  readonly #passphrase: string;
  readonly #workFactor: number;

  /** @param factor  scrypt's work factor, as a power of two */
  constructor(passphrase: string, factor = workFactor) {
    this.#passphrase = passphrase;
    this.#workFactor = factor;
  }

  async wrapFileKey(fileKey: Uint8Array): Promise<Stanza[]> {
    const salt = randomBytes(saltBytes);
    const key = await deriveScryptKey(this.#passphrase, salt, this.#workFactor);
    const body = Uint8Array.from(sealAead({ algorithm, key, nonce: noNonce }, fileKey));
    return [new Stanza(['scrypt', base64Unpadded(salt), String(this.#workFactor)], body)];
  }
}

export class AgePassphraseIdentity implements Identity {
  readonly #passphrase: string;

  constructor(passphrase: string) {
    this.#passphrase = passphrase;
  }

  /**
   * Returns null if the passphrase is wrong, or if the file was not encrypted with a passphrase.
   */
  async unwrapFileKey(stanzas: Stanza[]): Promise<Uint8Array | null> {
    const [stanza] = stanzas;
    const [kind, salt = '', factor = ''] = stanza?.args ?? [];
    // Reject a header with more than one recipient. age allows no other recipient beside a passphrase, so that
    // successful decryption proves that the file's author knew the passphrase.
    if (
      stanza === undefined ||
      stanzas.length !== 1 ||
      kind !== 'scrypt' ||
      stanza.body.length !== fileKeyBytes + aeadTagBytes
    )
      return null;
    if (!/^[1-9]\d?$/.test(factor) || Number(factor) > workFactorMax)
      throw new Error(`its work factor is ${factor}, above the limit of ${workFactorMax}`);
    const key = await deriveScryptKey(this.#passphrase, Buffer.from(salt, 'base64'), Number(factor));
    try {
      return Uint8Array.from(openAead({ algorithm, key, nonce: noNonce }, stanza.body));
    } catch {
      return null;
    }
  }
}
