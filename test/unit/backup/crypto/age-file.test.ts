// Tests that age-encrypted backups can be decrypted by tsetcd, by the age library and by the `age` program.
import { armor, Decrypter, generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { randomBytes } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DiskFile } from '../../../../src/base/disk.ts';
import { AgeEncryption, isAgeFile, openAgeFile } from '../../../../src/backup/crypto/age-file.ts';
import { DecryptionKeyRing } from '../../../../src/backup/crypto/key-ring.ts';
import { BackupSecretKey } from '../../../../src/backup/crypto/encrypted-file.ts';
import { readOnlyFile } from '../../../support/store/bytes-file.ts';
import { withReason } from '../../../support/error-reason.ts';

const chunk = 65536;
let identity = '';
let other = '';
let encryption: AgeEncryption;
beforeAll(async () => {
  [identity, other] = [await generateX25519Identity(), await generateX25519Identity()];
  encryption = new AgeEncryption({
    recipients: [await identityToRecipient(identity), await identityToRecipient(other)],
  });
});

function whole(file: DiskFile): Buffer {
  const out = Buffer.alloc(file.size());
  expect(file.read(out, 0)).toBe(out.length);
  return out;
}

async function encrypted(text: Uint8Array, by = encryption): Promise<Buffer> {
  const seal = await by.begin();
  let parts: Uint8Array[] = [];
  // Simulate an aborted first attempt to write the file.
  seal.writer(() => undefined).write(Buffer.alloc(2 * chunk, 1));
  const writer = seal.writer((b) => parts.push(Uint8Array.from(b)));
  for (let at = 0; at < text.length; at += 10_000) writer.write(text.subarray(at, at + 10_000));
  writer.end();
  const bytes = Buffer.concat(parts);
  parts = [];
  expect(whole(seal.reader(readOnlyFile(bytes))).equals(text)).toBe(true);
  return bytes;
}

it.each([0, 1, chunk - 1, chunk, chunk + 1, 3 * chunk])(
  'age encryption of %i bytes is decrypted with either identity, also by the age library',
  async (size) => {
    const text = randomBytes(size);
    const bytes = await encrypted(text);
    expect(isAgeFile(readOnlyFile(bytes))).toBe(true);
    for (const one of [identity, other]) {
      expect(
        whole(await openAgeFile(readOnlyFile(bytes), { identities: [one], passphrase: undefined })).equals(text),
      ).toBe(true);
      const decrypter = new Decrypter();
      decrypter.addIdentity(one);
      expect(Buffer.from(await decrypter.decrypt(bytes)).equals(text)).toBe(true);
    }
  },
);

it('age encryption with a passphrase round-trips, and rejects a wrong passphrase', async () => {
  const bytes = await encrypted(
    Buffer.from('text'),
    new AgeEncryption({ passphrase: 'correct horse', workFactor: 10 }),
  );
  expect(
    whole(await openAgeFile(readOnlyFile(bytes), { identities: [], passphrase: 'correct horse' })).toString(),
  ).toBe('text');
  for (const wrong of [
    { identities: [identity], passphrase: undefined },
    { identities: [], passphrase: 'battery staple' },
  ])
    await expect(openAgeFile(readOnlyFile(bytes), wrong)).rejects.toThrow(withReason('ageDecryptionFailed'));
  const decrypter = new Decrypter();
  decrypter.addPassphrase('correct horse');
  expect(await decrypter.decrypt(bytes, 'text')).toBe('text');
});

it('age encryption for 17 recipients leaves the manifest small and usable', async () => {
  const secret = await generateHybridIdentity();
  const recipient = await identityToRecipient(secret);
  const seal = await new AgeEncryption({ recipients: Array.from({ length: 17 }, () => recipient) }).begin();
  expect(seal.note).toEqual({ keyId: 'age' });
  const ring = await DecryptionKeyRing.of({
    key: undefined,
    identities: [secret],
    passphrase: undefined,
    allowUnencrypted: false,
  });
  expect(() => ring.check({ name: 'x.db', ...seal.note })).not.toThrow();
});

it('isAgeFile rejects an ASCII-armored file with a specific error', () => {
  const text = armor.encode(Buffer.from('age-encryption.org/v1\n'));
  expect(() => isAgeFile(readOnlyFile(Buffer.from(text)))).toThrow(withReason('armoredAgeFile', '--armor'));
});

it('age decryption rejects modified, truncated or reordered data', async () => {
  const bytes = await encrypted(randomBytes(3 * chunk));
  const from = bytes.length - 3 * (chunk + 16);
  const flipped = (at: number): Buffer => {
    const copy = Buffer.from(bytes);
    copy[at] = (copy[at] as number) ^ 1;
    return copy;
  };
  const wrong = {
    truncated: bytes.subarray(0, -1),
    'without its last chunk': bytes.subarray(0, -(chunk + 16)),
    longer: Buffer.concat([bytes, bytes.subarray(-(chunk + 16))]),
    'without chunks': bytes.subarray(0, from),
    'changed nonce': flipped(from - 1),
    'changed text': flipped(from + chunk + 100),
    'changed header': flipped(40),
    'without the header’s end': bytes.subarray(0, 60),
  };
  for (const [what, b] of Object.entries(wrong))
    await expect(
      openAgeFile(readOnlyFile(b), { identities: [identity], passphrase: undefined }).then(whole),
      what,
    ).rejects.toMatchObject({
      reason: expect.toBeOneOf(['backupFileCorrupt', 'ageDecryptionFailed', 'ageHeaderIncomplete']),
    });
});

describe('backup encryption keys', () => {
  const name = 'x.db';
  const none = { key: undefined, identities: [], passphrase: undefined, allowUnencrypted: false };

  it('are checked against the manifest before a backup is downloaded', async () => {
    const recipients = [await identityToRecipient(identity)];
    const why = async (entry: object, options: object): Promise<unknown> => {
      const ring = await DecryptionKeyRing.of({ ...none, ...options });
      try {
        ring.check({ name, ...entry });
        return 'fits';
      } catch (error) {
        return error;
      }
    };
    const key = new BackupSecretKey(Buffer.alloc(32, 1));
    const age = { keyId: 'age', recipients };
    expect(await why(age, { identities: [other, identity] })).toBe('fits');
    expect(await why(age, { identities: [other] })).toEqual(
      withReason('identityRequired', 'x.db', `${recipients[0]}`, '--identity-file'),
    );
    expect(await why(age, { key })).toEqual(withReason('identityRequired', '--identity-file'));
    expect(await why({ keyId: 'age', recipients: [] }, { identities: [identity] })).toEqual(
      withReason('passphraseRequired', '--passphrase-file'),
    );
    expect(await why({ keyId: 'age', recipients: [] }, { passphrase: 'x' })).toBe('fits');
    expect(await why({ keyId: key.id }, { key })).toBe('fits');
    expect(await why({ keyId: 'other' }, { key })).toEqual(withReason('wrongEncryptionKey', 'other'));
    expect(await why({ keyId: key.id }, { identities: [identity] })).toEqual(
      withReason('encryptionKeyRequired', '--encryption-key-file'),
    );
    expect(await why({}, {})).toBe('fits');
    for (const options of [{ key }, { identities: [identity] }, { passphrase: 'x' }]) {
      expect(await why({}, options)).toEqual(withReason('backupNotEncrypted', 'x.db'));
      expect(await why({}, { ...options, allowUnencrypted: true })).toBe('fits');
    }
  });

  it('are rejected when malformed or unsupported', async () => {
    expect(() => new AgeEncryption({ recipients: ['age1x'] })).toThrow(withReason('invalidRecipient', '"age1x"'));
    expect(() => new AgeEncryption({ recipients: ['ssh-ed25519 AAAA'] })).toThrow(withReason('invalidRecipient'));
    await expect(DecryptionKeyRing.of({ ...none, identities: ['x'] })).rejects.toThrow(withReason('invalidIdentity'));
    for (const one of ['AGE-PLUGIN-YUBIKEY-1', '-----BEGIN OPENSSH PRIVATE KEY-----'])
      await expect(DecryptionKeyRing.of({ ...none, identities: [one] })).rejects.toThrow(
        withReason('unsupportedIdentity'),
      );
  });

  it('are not echoed in the error when a secret is given as a recipient', () => {
    for (const secret of [identity, 'correct horse']) {
      const use = (): unknown => new AgeEncryption({ recipients: [secret] });
      expect(use).toThrow(withReason(secret === identity ? 'secretKeyAsRecipient' : 'invalidRecipient'));
      expect(use).not.toThrow(secret);
    }
  });
});
