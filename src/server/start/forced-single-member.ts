/**
 * Remembers that an operator made this member the only one of its cluster, by restoring a backup or
 * with `--force-new-cluster`.
 *
 * Such a member may have the ids of the former one. When another member of the former cluster
 * returns with its data, it reports that this one has served, as it does to a member that is alone
 * by mistake (`lone-member-guard.ts`). This one must go on all the same, since nobody else has what it has
 * acknowledged since.
 *
 * The other one is refused for ever. When this cluster has grown again, this member's vote could
 * otherwise make it the leader, and raft would mix both histories.
 */
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { BootstrapResult } from '../bootstrap/bootstrap.ts';
import { writeForcedSingleMarker, forcedSingleMarkerFile } from '../bootstrap/forced-single-marker.ts';
import { parseMemberIdLines } from '../membership/ids.ts';
import { readFileHeadText } from '../../store/files.ts';

const textBytesMax = 4096;

export interface ForcedSingleMemberOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly memberDir: string;
  /** Whether data that was there is started with `--force-new-cluster`. */
  readonly isForced: boolean;
  readonly raft: Pick<BootstrapResult['raftInitial'], 'hardState' | 'snapshotTerm'>;
}

export class ForcedSingleMember {
  readonly #options: ForcedSingleMemberOptions;
  readonly #path: string;
  readonly #isRestored: boolean;
  readonly #formerMemberIds: Set<string>;
  #isPersisted: boolean;
  #isActive: boolean;

  constructor(options: ForcedSingleMemberOptions) {
    const { disk, memberDir, isForced, raft } = options;
    this.#options = options;
    this.#path = `${memberDir}/${forcedSingleMarkerFile}`;
    // Only a restore makes a snapshot of term 1: the first leader of a cluster has a later term.
    this.#isRestored = raft.snapshotTerm === 1;
    this.#isPersisted = disk.stat(this.#path) !== undefined;
    this.#formerMemberIds = new Set(
      this.#isPersisted ? parseMemberIdLines(readFileHeadText(disk, this.#path, textBytesMax)) : [],
    );
    // At its first start, a restored member has nothing to lose yet, and stops if others run.
    this.#isActive = this.#isPersisted || isForced || (this.#isRestored && raft.hardState.term > 1);
  }

  get holds(): boolean {
    return this.#isActive;
  }

  /** Ids of refused members, in hexadecimal. */
  get former(): ReadonlySet<string> {
    return this.#formerMemberIds;
  }

  /** Must be called before the member serves clients as the only one of its cluster. */
  serves(): void {
    this.#isActive ||= this.#isRestored;
    if (this.#isActive && !this.#isPersisted) this.#persist();
  }

  /** Refuses a member of the former cluster from now on. */
  refuse(id: string, urls: string): void {
    if (this.#formerMemberIds.has(id)) return;
    this.#formerMemberIds.add(id);
    this.#options.log.warn(
      'refusing a member of the former cluster, which runs with its old data: this one was restored or forced to go on alone. ' +
        'Stop that one, and let it join with an empty data directory',
      { 'remote-peer-id': id, 'peer-urls': urls },
    );
    this.#persist();
  }

  #persist(): void {
    const { disk, log, memberDir } = this.#options;
    try {
      writeForcedSingleMarker(disk, memberDir, this.#formerMemberIds);
      this.#isPersisted = true;
    } catch (error) {
      log.warn('failed to note that this member is the only one of its cluster by choice', {
        path: this.#path,
        error: String(error),
      });
    }
  }
}
