/** Names the values that may not fit into a request. Members do not report their limit, so only a write can be certain. */
import { quoteIfUnprintable } from '../base/text/quote.ts';
import type { PlannedChange } from './planned-change.ts';

/** The default of `--max-request-bytes`, less the other fields of a guarded write. */
const usualBytesMax = 1.5 * 1024 * 1024 - 64;

/** A preview names at most this many oversized values. */
export const sizeWarningsMax = 20;

type SizedChange = Pick<PlannedChange, 'key' | 'bytes'>;

/** The key counts twice, since it is also in the condition. */
export const isOversized = ({ key, bytes }: SizedChange): boolean => bytes + key.length > usualBytesMax;

export const describeSize = ({ key, bytes }: SizedChange): string =>
  `${quoteIfUnprintable(key)} (${bytes} bytes with its value)`;

export const describeOversized = (change: SizedChange): string =>
  `${describeSize(change)} is too large, unless the members' --max-request-bytes is raised above its default of 1.5 MiB`;
