/** Shorthands for querying the restore planner about a catalog. */
import type { BackupCatalog, Manifest } from '../../../src/backup/catalog.ts';
import type { StorageFileInfo } from '../../../src/backup/storage/storage.ts';
import { findHigherRevisionPlan, findDivergedBackup } from '../../../src/backup/restore/restore-advice.ts';
import {
  planRestore,
  RestoreGraph,
  type RestorePlan,
  type RestoreTarget,
} from '../../../src/backup/restore/restore-planner.ts';

/** Returns the backup from which the best restore plan starts. */
export const chooseBase = (
  { entries }: BackupCatalog,
  location: string,
  target: RestoreTarget & { nowMs?: number },
  files: StorageFileInfo[] = [],
): Manifest => planRestore(new RestoreGraph(entries, files, target.nowMs), target, location)[0].base;

const plansBeside = ({ entries }: BackupCatalog, base: Manifest): RestorePlan[] =>
  planRestore(new RestoreGraph(entries, []), { clusterId: base.clusterId }, '').filter((plan) => plan.base !== base);

export const findHigherRevisionBase = (catalogue: BackupCatalog, base: Manifest): Manifest | undefined =>
  findHigherRevisionPlan(new RestoreGraph(catalogue.entries, []), base, plansBeside(catalogue, base))?.base;

export const findDivergedFrom = (catalogue: BackupCatalog, base: Manifest): ReturnType<typeof findDivergedBackup> =>
  findDivergedBackup(base, plansBeside(catalogue, base));
