/** What "all keys" means for a user who may read only some. It is found without a request that would be denied. */
import { describeRange, type KeyRange } from '../../api/key-range-text.ts';
import { emptyBytes, equalBytes, keyAfter, prefixEnd } from '../../base/bytes.ts';
import { clipRanges, coversRange } from '../../api/granted-ranges.ts';
import { fetchReadableRanges } from '../../bulk/auth/readable-ranges.ts';
import { writeStderr } from '../process/output.ts';
import { loadTlsFromFlags } from './connection/client-options.ts';
import type { CommandInvocation } from './invocation.ts';

/**
 * See `fetchReadableRanges`. Also undefined in a namespace, and under the name etcdctl.
 * @param timeoutMs  for all calls together
 */
export async function fetchOwnRanges(inv: CommandInvocation, timeoutMs?: number): Promise<KeyRange[] | undefined> {
  await inv.client();
  const user = inv.isTsetcd && inv.namespace.length === 0 ? await findUserName(inv) : '';
  if (user === '' || user === 'root') return undefined;
  const deadline = performance.now() + (timeoutMs ?? inv.commandTimeoutMs);
  return fetchReadableRanges(
    { call: (method, request) => inv.call(method, request, { timeoutMs: deadline - performance.now() }) },
    user,
  );
}

/** Empty for an anonymous client. Unlike the client's options, the flags never cause a password prompt. */
async function findUserName({ flags }: CommandInvocation): Promise<string> {
  const token = flags.string('auth-jwt-token') || undefined;
  const [user = ''] = flags.string('user').split(':');
  if (token === undefined && (user !== '' || flags.string('cert') === '')) return user;
  const { userFromTokenOrCert } = await import('../../client/certified-user.ts');
  return userFromTokenOrCert({ token, tls: loadTlsFromFlags(flags) });
}

/**
 * Limits a listing without an argument to what its user may read, and says so on standard error.
 * @returns undefined to read the whole prefix. If none of it is readable, the denial then says what the user lacks.
 */
export async function limitToOwnRanges(inv: CommandInvocation, prefix: Uint8Array): Promise<KeyRange[] | undefined> {
  const whole = { key: prefix, rangeEnd: prefixEnd(prefix) };
  const own = inv.args.length === 0 ? await fetchOwnRanges(inv) : undefined;
  if (own === undefined || coversRange(own, whole)) return undefined;
  const ranges = clipRanges(own, whole);
  if (ranges.length === 0) return undefined;
  const names = ranges.map(({ key, rangeEnd }) =>
    describeRange({ key, rangeEnd: equalBytes(rangeEnd, keyAfter(key)) ? emptyBytes : rangeEnd }),
  );
  writeStderr(`showing only what this user may read: ${names.join(', ')}\n`);
  return ranges;
}
