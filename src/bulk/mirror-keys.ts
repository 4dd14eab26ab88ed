/** The keys in which mirrors keep their state. They describe one cluster, and are not user data. */
import { hasPrefix, utf8Bytes } from '../base/bytes.ts';

export const mirrorKeysPrefix = utf8Bytes('tsetcd-mirror/');
export const promotedKey = utf8Bytes('tsetcd-mirror/promoted');
export const demotedKey = utf8Bytes('tsetcd-mirror/demoted');

/** Whether a bulk operation on `prefix` skips a key: it is a mirror's, and the prefix does not name those. */
export const isSkippedMirrorKey = (key: Uint8Array, prefix: Uint8Array | undefined): boolean =>
  hasPrefix(key, mirrorKeysPrefix) && !(prefix !== undefined && hasPrefix(prefix, mirrorKeysPrefix.subarray(0, -1)));
