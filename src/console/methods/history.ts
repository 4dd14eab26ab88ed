import { readKeyHistory } from '../../bulk/key-history.ts';
import { fetchRevisionTimesAndUsers } from '../../client/revision-metadata.ts';
import { clusterCallTimeoutMs } from '../access.ts';
import { parseJsonBytes, idToHex, toJsonBytes } from '../bytes.ts';
import type { ConsoleResponse, KeyHistoryVersion } from '../protocol.ts';
import type { ConsoleRequest } from './request.ts';
import { isLockKey } from '../../bulk/lock-key.ts';

/** Maximum number of versions in a response. The newest ones are returned. */
const versionsMax = 500;
/**
 * Size limits for the values in a response: per value, and in total. The page fetches omitted values when the user
 * opens them.
 */
const valueBytesMax = 64 * 1024;
const allBytesMax = 4 * 1024 * 1024;

export async function handleKeyHistory({
  access,
  params,
  signal,
}: ConsoleRequest<'history'>): Promise<ConsoleResponse<'history'>> {
  const key = parseJsonBytes(params.key, 'the key');
  const { changes, compacted, more } = await readKeyHistory(access.client, key, {
    limit: versionsMax,
    valueBytesMax,
    timeoutMs: clusterCallTimeoutMs,
    signal,
  });
  // The history is still useful without timestamps.
  const written = await fetchRevisionTimesAndUsers(
    access.client,
    key,
    changes.map(({ kv }) => kv.modRevision),
    { timeoutMs: clusterCallTimeoutMs, signal },
  ).catch(() => undefined);
  let bytes = 0;
  const versions = changes.toReversed().map(({ kv, deleted, omitted }): KeyHistoryVersion => {
    const { value } = kv;
    const reported = omitted === undefined && value.length <= valueBytesMax && bytes + value.length <= allBytesMax;
    if (reported) bytes += value.length;
    const known = written?.get(kv.modRevision);
    return {
      type: deleted ? 'delete' : 'put',
      revision: kv.modRevision,
      version: kv.version,
      lease: kv.lease === 0n ? '' : idToHex(kv.lease),
      size: omitted ?? value.length,
      ...(isLockKey(kv) ? { isLock: true } : {}),
      ...(known === undefined ? {} : { time: known.time?.getTime(), user: known.user }),
      ...(reported && !deleted ? { value: toJsonBytes(value) } : {}),
    };
  });
  return { versions, compacted, more };
}
