/**
 * Repairs damaged rows that the start needs, with copies from other members. The index is built
 * from these rows, and the member's answers depend on it. So they must be correct before the member
 * starts.
 */
import type { MemberId } from '../../raft/types.ts';
import { etcdServerVersion } from '../../base/version.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { repairRowOffline } from '../../store/revlog/repair/row-repair.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { PeerDialTls } from '../peer/peer-client.ts';
import type { ServerOptions } from '../server.ts';
import { readWalIdentity } from '../wal/identity.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** Pause before the members are asked again, ms. */
const retryMs = 1000;
/**
 * Longest wait for members that do not answer, ms: after a power failure they start at the same
 * time.
 */
const waitMsMax = 5 * 60_000;
/**
 * For how long all members must answer that they have no such row before it counts as lost, ms. One
 * that has just started may still be about to apply it.
 */
const lostRowGraceMs = 10_000;
/** Time between two calls of `onLongStart`, and between two lines in the log, ms. */
const reportIntervalMs = 20_000;
/** Timeout of a request, in addition to two election timeouts, ms. */
const requestBaseMs = 5000;

/** The start needs data that is damaged here, but that other members have. */
export class StartupRepairError extends StoreCorruptError {
  readonly rows: readonly StoreCorruptError[];
  readonly members: readonly ClusterMember[];

  /** @param name  that of this member */
  constructor(rows: readonly StoreCorruptError[], members: readonly ClusterMember[], name: string) {
    const [{ path, offset, what }] = rows as readonly [StoreCorruptError];
    const own = members.find((m) => m.name === name);
    const id = own === undefined ? 'ID' : formatIdAsHex(own.id);
    const urls = own?.peerUrls.join(',') ?? 'URL';
    const command = `tsetcd cluster replace ${id} --name ${name} --peer-urls ${urls} --endpoints OTHERS`;
    super({
      path,
      offset,
      what: `${what}; the other members have this data. Replace this one: "${command}", and start it anew as that says`,
    });
    this.rows = rows;
    this.members = members;
  }
}

export interface StartupRepairOptions {
  readonly server: ServerOptions;
  readonly paths: DataDirPaths;
  readonly tls: PeerDialTls | undefined;
}

/** Returns false if no member has the rows. The store must not be open. */
export async function repairStartupRowsFromPeers(
  { server, paths, tls }: StartupRepairOptions,
  { rows, members }: StartupRepairError,
): Promise<boolean> {
  const { disk, clock, config, log } = server;
  const own = readWalIdentity(disk, paths.walDir);
  if (own === undefined || rows.some((row) => row.revision === undefined)) return false;
  const { PeerRowFetcher } = await import('../peer/peer-row-fetcher.ts');
  const source = new PeerRowFetcher({
    clock,
    own: {
      ...own,
      memberId: own.memberId as MemberId,
      serverVersion: etcdServerVersion,
      peerUrls: () => config.initialAdvertisePeerUrls,
    },
    members: members.filter((m) => m.id !== own.memberId),
    dialMs: 1000 + config.electionMs,
    timeoutMs: requestBaseMs + 2 * config.electionMs,
    tls,
  });
  const until = clock.mono() + waitMsMax;
  let tellAt = clock.mono();
  /** The last time at which a member did not answer, or had the row. */
  let hopeMs = clock.mono();
  try {
    for (const row of rows) {
      const fields = { path: row.path, offset: row.offset, revision: row.revision?.main };
      for (;;) {
        if (clock.mono() >= tellAt) {
          log.warn('the start needs a damaged row; fetching it from another member', fields);
          server.onLongStart?.();
          tellAt = clock.mono() + reportIntervalMs;
        }
        const answers = row.revision === undefined ? [] : await source.ask(row.revision);
        if (answers.some((copy) => copy instanceof Buffer && repairRowOffline(disk, row, copy))) break;
        const now = clock.mono();
        if (answers.includes(undefined)) hopeMs = now;
        if (now - hopeMs >= lostRowGraceMs || now >= until) {
          log.error('no other member has the damaged row', fields);
          return false;
        }
        await new Promise<void>((resolve) => clock.after(retryMs, resolve));
      }
      log.info('repaired a damaged row with the copy of another member', fields);
    }
    return true;
  } finally {
    source.close();
  }
}
