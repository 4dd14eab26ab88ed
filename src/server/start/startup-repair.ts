/**
 * Repairs corrupt rows that startup needs, with copies from other members. The index is built from these rows, and the
 * member's responses depend on it, so they must be correct before the member starts.
 */
import type { MemberId } from '../../raft/types.ts';
import { etcdServerVersion } from '../../base/version.ts';
import { type Revision, StoreCorruptError } from '../../store/backend.ts';
import { repairRowOffline } from '../../store/revlog/repair/row-repair.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { PeerRowRepairer, type RepairableStore } from '../maintenance/row-repairer.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { PeerDialTls } from '../peer/peer-client.ts';
import { readWalIdentity } from '../wal/identity.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import type { ServerOptions } from '../server-types.ts';
import { sleep } from '../../base/sleep.ts';

/** Interval of checks whether all rows are repaired, ms. */
const pollMs = 100;
/** Time between two calls of `onLongStart`, and between two lines in the log, ms. */
const reportIntervalMs = 20_000;
/** The request timeout is this plus two election timeouts, ms. */
const requestBaseMs = 5000;

/** Startup needs data that is corrupt here, but that other members have. */
export class StartupRepairError extends StoreCorruptError {
  readonly rows: readonly StoreCorruptError[];
  readonly members: readonly ClusterMember[];

  /** @param name  this member's name */
  constructor(rows: readonly StoreCorruptError[], members: readonly ClusterMember[], name: string) {
    const [{ path, offset, what }] = rows as readonly [StoreCorruptError];
    super({ path, offset, what: `${what}; the other members have this data. ${adviseReplacement(members, name)}` });
    this.rows = rows;
    this.members = members;
  }
}

/** Tells the operator how to replace the member with this name. */
export function adviseReplacement(members: readonly ClusterMember[], name: string): string {
  const own = members.find((m) => m.name === name);
  const id = own === undefined ? 'ID' : formatIdAsHex(own.id);
  const urls = own?.peerUrls.join(',') ?? 'URL';
  const command = `tsetcd cluster replace ${id} --name ${name} --peer-urls ${urls} --endpoints OTHERS`;
  return `Replace this member with "${command}", and then start it as that command describes`;
}

export interface StartupRepairOptions {
  readonly server: ServerOptions;
  readonly paths: DataDirPaths;
  readonly tls: PeerDialTls | undefined;
}

/**
 * Returns false if every member has answered without the rows. Waits for silent ones: after a power failure, all start
 * at the same time. The store must not be open.
 * @throws DiskError
 */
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
  const missing = new Set(rows);
  /**
   * Rows received from peers. They are collected here and written by the loop below, not in the network callback, so
   * that a disk error aborts startup.
   */
  const copies: Parameters<RepairableStore['repairRow']>[] = [];
  const store: RepairableStore = { repairRow: (...copy) => void copies.push(copy) };
  const repairer = new PeerRowRepairer({ clock, log, store: () => store });
  repairer.bind(source);
  let reportAt = clock.mono();
  try {
    while (missing.size > 0) {
      const isLost = (row: StoreCorruptError): boolean => repairer.fetch(row, row.revision as Revision) === 'lost';
      if ([...missing].some(isLost)) return false;
      if (clock.mono() >= reportAt) {
        log.warn('records needed for startup are corrupt; waiting to fetch them from other members', {
          rows: missing.size,
        });
        server.onLongStart?.();
        reportAt = clock.mono() + reportIntervalMs;
      }
      await sleep(clock, pollMs);
      for (const [row, copy, done] of copies.splice(0)) {
        if (missing.has(row) && repairRowOffline(disk, row, copy)) missing.delete(row);
        done(missing.has(row) ? 'unfit' : 'repaired');
      }
    }
    return true;
  } finally {
    repairer.close();
    source.close();
  }
}
