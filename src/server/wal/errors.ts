/** Why a WAL cannot be used. */

import { ErrorWithReason, type ReasonOptions } from '../../base/error-with-reason.ts';

export type WalErrorCode =
  /** A checksum, frame or field is wrong, and not because of a torn tail (rule F-5). */
  | 'corrupt'
  /** Entries or segments are missing between others. */
  | 'gap'
  /** The log lacks entries that a checkpoint or its own commit index refers to (rule F-6). */
  | 'ends-early'
  /**
   * The log lacks entries that this member has acknowledged: the directory was emptied, or replaced
   * by an older copy.
   */
  | 'lost'
  /**
   * This member's store lacks data that the other members started with, for example from a restored backup. That data
   * is not in the raft log, so replaying the log cannot supply it. The error's reason says what to do.
   */
  | 'lacks-store'
  /** The log has no record of the snapshot from which it should be read. */
  | 'snapshot-not-found'
  /** The log has a record of a snapshot with the same index, but another term. */
  | 'snapshot-mismatch'
  /** All segments begin after the snapshot. */
  | 'segment-not-found'
  /** Segments disagree on cluster or member. */
  | 'metadata-conflict'
  /** Another process or member has locked a segment. */
  | 'locked'
  /** A WAL already exists in the directory. */
  | 'exists';

export interface WalErrorLocation {
  readonly path: string;
  /** Byte offset of the frame. */
  readonly offset?: number;
  /** The frame's number in its segment, from 0. */
  readonly record?: number;
}

export class WalError extends ErrorWithReason {
  readonly code: WalErrorCode;
  readonly location: WalErrorLocation;

  constructor(code: WalErrorCode, what: string, location: WalErrorLocation, options?: ReasonOptions) {
    super(`wal: ${what}${formatLocation(location)}${operatorAdvice(code)}`, options);
    this.code = code;
    this.location = location;
  }
}

function formatLocation(location: WalErrorLocation): string {
  let text = ` (${location.path}`;
  if (location.offset !== undefined) text += `, offset ${location.offset}`;
  if (location.record !== undefined) text += `, record ${location.record}`;
  return `${text})`;
}

/**
 * Advice for the operator. A member that lost acknowledged entries must not vote again under the
 * same id.
 */
function operatorAdvice(code: WalErrorCode): string {
  if (code === 'lost')
    return (
      '; was the directory emptied, or replaced by an older copy? Remove this member from the cluster and add it again with an empty data directory. ' +
      'Removing a member needs a quorum; if too few members are running, start more of them first, or see tsetcd cluster rescue --help. ' +
      'Start this member with --unsafe-skip-fencing instead only if all members, including the running ones, were restored from the same backup, or if this directory is all that is left of the cluster. ' +
      'In the latter case, also add --force-new-cluster'
    );
  if (code === 'corrupt' || code === 'gap' || code === 'ends-early')
    return (
      '; if the cluster has other members, remove this member from the cluster and add it again with an empty data directory. ' +
      'If it is the only one, keep its data directory and follow docs/runbooks/damaged-data.md, or restore a snapshot'
    );
  return '';
}
