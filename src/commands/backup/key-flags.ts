/** Flags for encryption keys. */
import type { FlagSpec, FlagsOf } from '../cli/spec.ts';

export const secretFlags = [
  {
    name: 'encryption-key-command',
    type: 'string',
    value: 'CMD',
    usage: 'shell command that prints the encryption key',
  },
  {
    name: 'encryption-key-file',
    type: 'string',
    value: 'FILE',
    usage: 'file that contains the encryption key',
    complete: 'files',
  },
  {
    name: 'passphrase-file',
    type: 'string',
    value: 'FILE',
    usage: 'file that contains the passphrase, for backups encrypted with age',
    complete: 'files',
  },
] as const satisfies readonly FlagSpec[];

/** The encryption flags of the command that makes backups. */
export const encryptFlags = [
  ...secretFlags,
  {
    name: 'recipient',
    type: 'strings',
    value: 'KEY',
    usage: 'encrypt to this age public key (age1…); may be repeated',
  },
  {
    name: 'recipients-file',
    type: 'string',
    value: 'FILE',
    usage: 'file of age public keys, one per line',
    complete: 'files',
  },
] as const satisfies readonly FlagSpec[];
export type EncryptFlags = FlagsOf<typeof encryptFlags>;

/** The decryption flags of commands that read backups. */
export const decryptFlags = [
  { name: 'allow-unencrypted', type: 'bool', usage: 'accept an unencrypted backup even though a key is given' },
  ...secretFlags,
  {
    name: 'identity-file',
    type: 'string',
    value: 'FILE',
    usage: 'file of age identities (secret keys), as written by age-keygen',
    complete: 'files',
  },
] as const satisfies readonly FlagSpec[];
export type DecryptFlags = FlagsOf<typeof decryptFlags>;
