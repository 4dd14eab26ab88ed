/**
 * Finds the password for a command whose standard input carries data. The terminal is asked only where the command would
 * otherwise fail, so that no pipeline that works without a person begins to wait for one.
 */
import { fstatSync } from 'node:fs';
import { Auth } from '../../../api/gen/methods.ts';
import { findEtcdErrorName } from '../../../bulk/txn-splitter.ts';
import { Client } from '../../../client/client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import { canPromptOnTerminal } from '../../../host/platform/terminal.ts';
import { stdin } from '../../process/input.ts';
import { askPasswordOnTerminal } from '../../process/password.ts';
import type { ParsedFlags } from '../flags/flags.ts';

/**
 * @param anonymous  the options of a connection without a login
 * @param isData  whether a line of standard input looks like the command's data
 * @returns undefined if the password is to be read from standard input, as etcdctl does
 */
export async function askPasswordBesideData(
  flags: ParsedFlags,
  anonymous: ClientOptions,
  isData: (line: string) => boolean,
): Promise<string | undefined> {
  if (fstatSync(0).isCharacterDevice() || !canPromptOnTerminal()) return undefined;
  const line = stdin.peek().replace(/\r$/, '');
  if (line !== '' && !isData(line)) return undefined;
  // Beside a certificate, an empty password is refused.
  if (line === '' && flags.string('cert') !== '') return askPasswordOnTerminal('Password: ');
  const client = new Client({ ...anonymous, requestTimeoutMs: flags.duration('command-timeout') });
  const check = line === '' ? needsLogin(client) : isWrongPassword(client, flags.string('user'), line);
  return (await check.finally(() => client.close())) ? askPasswordOnTerminal('Password: ') : undefined;
}

function needsLogin(client: Client): Promise<boolean> {
  const isRefusal = (error: unknown): boolean =>
    ['userEmpty', 'userNotFound', 'permissionDenied'].includes(findEtcdErrorName(error) ?? '');
  return client.call(Auth.authStatus, {}).then(({ enabled }) => enabled, isRefusal);
}

const isWrongPassword = (client: Client, name: string, password: string): Promise<boolean> =>
  client.call(Auth.authenticate, { name, password }).then(
    () => false,
    (error: unknown) => findEtcdErrorName(error) === 'authFailed',
  );
