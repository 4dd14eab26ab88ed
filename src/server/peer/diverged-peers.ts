/**
 * Remembers, in the member's directory, which members have split off: they were forced to go on alone
 * while this member's cluster had a leader. What they say about removals stays wrong after a restart.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { replaceFile } from '../../base/replace-file.ts';
import type { MemberId } from '../../raft/types.ts';
import { parseMemberIdLines, formatIdAsHex } from '../membership/ids.ts';
import { divergedPeersFileName } from '../membership/state-file-names.ts';
import { readFileHeadText } from '../../store/files.ts';

const title =
  'forced to go on alone while the others had a leader, and not believed when they say that this member was removed:';
const textBytesMax = 4096;

export interface DivergedPeersOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly memberDir: string;
}

export class DivergedPeers {
  readonly #options: DivergedPeersOptions;
  readonly #ids: Set<MemberId>;

  constructor(options: DivergedPeersOptions) {
    this.#options = options;
    this.#ids = new Set(readIds(options));
  }

  has(id: MemberId): boolean {
    return this.#ids.has(id);
  }

  add(id: MemberId): void {
    if (this.#ids.has(id)) return;
    this.#ids.add(id);
    this.#save();
  }

  /**
   * Forgets members that are part of this one's cluster again, since they were started with their data from
   * before. If such a member is forced to go on alone once more, that may be because the cluster was lost.
   */
  forget(isBack: (id: MemberId) => boolean): void {
    const back = [...this.#ids].filter(isBack);
    if (back.length === 0) return;
    for (const id of back) this.#ids.delete(id);
    this.#save();
  }

  #save(): void {
    const { disk, log, memberDir } = this.#options;
    const path = `${memberDir}/${divergedPeersFileName}`;
    try {
      // Without a sync, which could hold the member up. If a power failure takes the file, it is written
      // again after the next notices.
      const lines = [title, ...[...this.#ids].map(formatIdAsHex), ''];
      replaceFile(disk, path, utf8Bytes(lines.join('\n')), { durable: false });
    } catch (error) {
      log.warn(
        'failed to note which members have split off: after a restart, this one may judge wrongly whether it was removed',
        {
          path,
          error: String(error),
        },
      );
    }
  }
}

/** Returns nothing if the note cannot be read: the member must start all the same. */
function readIds({ disk, log, memberDir }: DivergedPeersOptions): MemberId[] {
  const path = `${memberDir}/${divergedPeersFileName}`;
  try {
    if (disk.stat(path) === undefined) return [];
    return parseMemberIdLines(readFileHeadText(disk, path, textBytesMax)).map((id) => BigInt(`0x${id}`) as MemberId);
  } catch (error) {
    log.warn('failed to read which members have split off; going on without that', { path, error: String(error) });
    return [];
  }
}
