/**
 * Finds the highest revision that a backup location has seen, above which a restored cluster continues. The backups of
 * all clusters count, since each restore creates a new cluster id.
 */
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import { BackupError } from '../backup-error.ts';
import { type Manifest, readBackupCatalog } from '../catalog.ts';
import { groupSegmentsByChain } from '../continuous/chain.ts';
import type { BackupStorage } from '../storage/storage.ts';
import type { LocationContent } from './skipped-backups.ts';

/** The most recoveries that are assumed among the backups whose manifests were not delivered. */
const unreadRecoveriesMax = 100;

type Listing = Pick<LocationContent, 'catalogue' | 'files'>;

/** Backups and change segments that cannot be restored count too: clients have seen their revisions. */
export function findSeenRevision({ catalogue, files }: Listing): number {
  const { entries, incomplete = [], problems } = catalogue;
  const manifests = [...entries, ...incomplete, ...problems.flatMap(({ manifest }) => manifest ?? [])];
  const segments = [...groupSegmentsByChain(files).values()].flat();
  const revisions = [...manifests.map(({ revision }) => revision), ...segments.map(({ to }) => to)];
  return revisions.reduce((a, b) => Math.max(a, b), 0);
}

/**
 * If the storage does not deliver the manifest of a backup after `base`, a recovery is assumed to have preceded it.
 * @param listing  the location's content, if it was read already
 * @throws BackupError if the location cannot be listed
 */
export async function readLocationRevision(storage: BackupStorage, base: Manifest, listing?: Listing): Promise<number> {
  const refuse = (cause: Error): never => {
    throw new BackupError(
      `the highest revision in ${storage.name} is unknown: ${cause.message}`,
      'pass --bump-revision with a billion for this restore, and one more for each recovery since the backup',
      { cause, reason: 'seenRevisionUnknown' },
    );
  };
  const files = listing?.files ?? (await storage.list().catch(refuse));
  const catalogue = listing?.catalogue ?? (await readBackupCatalog(storage, files));
  const unread = [...(catalogue.unread?.keys() ?? [])].filter((backupId) => backupId > base.name);
  return findSeenRevision({ catalogue, files }) + Math.min(unread.length, unreadRecoveriesMax) * defaultRevisionBump;
}
