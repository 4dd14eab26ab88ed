/**
 * The identity on whose behalf a call goes through the proxy. Different identities share no watches
 * or lease renewals, so that each user gets the same data as without the proxy. Otherwise one user could see another's
 * keys.
 */
import { optionalHeader } from '../../api/optional-call.ts';
import type { CallMetadata } from '../../wire/call.ts';

/** The metadata that members use; other metadata is not forwarded. */
const forwardedMetadataKeys = ['token', 'authorization', 'hasleader', optionalHeader] as const;

export interface CallerIdentity {
  /** A key that is equal for all calls that may share responses. */
  readonly key: string;
  /** Metadata for the call to the members. */
  readonly metadata: Readonly<Record<string, string>>;
  /** Whether the caller requires a leader: without a leader, the call then ends with an error. */
  readonly requireLeader: boolean;
}

const anonymousIdentity: CallerIdentity = { key: '', metadata: {}, requireLeader: false };

export function identityFromMetadata(metadata: CallMetadata): CallerIdentity {
  let out: Record<string, string> | undefined;
  for (const name of forwardedMetadataKeys) {
    const value = metadata.get(name)?.[0];
    if (typeof value === 'string' && value !== '') (out ??= {})[name] = value;
  }
  if (out === undefined) return anonymousIdentity;
  return { key: JSON.stringify(out), metadata: out, requireLeader: out['hasleader'] === 'true' };
}

/** Whether the caller has sent a token. Only a member knows whether it is still valid. */
export function hasToken({ metadata }: CallerIdentity): boolean {
  return metadata['token'] !== undefined || metadata['authorization'] !== undefined;
}
