// Tests key and passphrase files in various encodings, and that `backup run` rejects `age` encryption recipients with
// which a backup could not be restored.
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { passphraseCandidates } from '../../../../src/backup/crypto/secret-file.ts';
import { ExitCode } from '../../../../src/commands/process/exit.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';

const tmp = scratch();
let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ a: '1' });
});

const newDir = (): string => mkdtempSync(join(tmp.dir, 'd'));
const fileWith = (content: string | Buffer): string => {
  const file = join(newDir(), 'secret');
  writeFileSync(file, content);
  return file;
};
const utf16 = (line: string): Buffer => Buffer.from(`\ufeff${line}\r\n`, 'utf16le');
const backup = async (...words: string[]): Promise<unknown> => (await cli.run(['backup', ...words])).code;
const hardwareRecipient = 'age1tag1q2l9wdnevlmwn4lezkndwqtdf3as20lcn0v2ruuh43xym57y7ekgklsawmm';

it.each(['passphrase-file', 'encryption-key-file'])(
  'a backup encrypted with a UTF-16 --%s opens with the same text in UTF-8',
  async (flag) => {
    const [dir, secret] = [newDir(), 'seven green doors and eleven red windows'];
    expect(await backup('run', `--to=${dir}`, `--${flag}=${fileWith(utf16(secret))}`)).toBe(0);
    expect(await backup('verify', `--from=${dir}`, `--${flag}=${fileWith(`${secret}\n`)}`)).toBe(0);
  },
);

it('passphraseCandidates includes how earlier releases read UTF-16, BOM and Latin-1 files', () => {
  const windows1252 = Buffer.from('ab\xe4\xf6cd', 'latin1');
  for (const file of [utf16('doors'), Buffer.from('\ufeffdoors'), windows1252])
    expect(passphraseCandidates(file)).toContain(file.toString());
  expect(passphraseCandidates(Buffer.from('doors\n'))).toEqual(['doors', '\ufeffdoors', utf16('doors').toString()]);
});

it('`backup run` rejects a passphrase file in Latin-1, or UTF-16 without a BOM', async () => {
  for (const bytes of [Buffer.from('ab\xe4\xf6cd', 'latin1'), Buffer.from('doors', 'utf16le')])
    expect(await backup('run', `--to=${newDir()}`, `--passphrase-file=${fileWith(bytes)}`)).toBe(ExitCode.InvalidInput);
});

it('`backup run` rejects a mix of post-quantum and classic age recipients', async () => {
  const recipients = await Promise.all(
    [generateHybridIdentity, generateX25519Identity].map(async (make) => identityToRecipient(await make())),
  );
  expect(await backup('run', `--to=${newDir()}`, ...recipients.map((one) => `--recipient=${one}`))).toBe(
    ExitCode.InvalidInput,
  );
});

it('`backup run` accepts a hardware key as the only recipient for full backups only', async () => {
  const [dir, identity] = [newDir(), await generateX25519Identity()];
  const run = ['run', `--recipient=${hardwareRecipient}`];
  for (const flag of ['--continuous', '--whole-every=24h'])
    expect(await backup(...run, `--to=${dir}`, flag)).toBe(ExitCode.InvalidInput);
  expect(await backup(...run, `--to=${newDir()}`)).toBe(0);
  const recipients = fileWith(utf16(await identityToRecipient(identity)));
  expect(await backup(...run, `--to=${dir}`, '--whole-every=24h', `--recipients-file=${recipients}`)).toBe(0);
  expect(
    await backup('verify', `--from=${dir}`, `--identity-file=${fileWith(utf16(`AGE-PLUGIN-X-1QQ\r\n${identity}`))}`),
  ).toBe(0);
});
