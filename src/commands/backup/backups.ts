/** Everything that the backup commands use. Loaded only when one of them runs. */
import type { Disk } from '../../base/disk.ts';
import { Folder } from './folder.ts';
import type { Place, PlaceProgress } from './place.ts';

export { AgeEncryption, isAgeText, isNativeRecipient } from './age-file.ts';
export { BackupError, placeErrorText } from './backup-error.ts';
export { type Entry, meantBy, namedEntry, readCatalogue, removeBackup, wasRemoved, withoutEntry } from './catalogue.ts';
export { checkLines, loneChanges } from './continuous/check-lines.ts';
export { lineNeeds } from './continuous/keep-lines.ts';
export { incompleteLines } from './continuous/line.ts';
export { spansIn, spanText } from './continuous/spans.ts';
export {
  checkBackup,
  checkStored,
  contentOf,
  LastWhole,
  openBackup,
  OtherFile,
  WholeDamaged,
  withWhole,
} from './difference/backup-file.ts';
export { isNeeded, removable } from './difference/whole-backup.ts';
export { relist } from './entry-from-file.ts';
export { type KeepRule, notKept, parseKeep, unproven } from './keep.ts';
export { KeyRing } from './key-ring.ts';
export { clocksDifferMs, digest, makeBackup, NotContinued } from './make.ts';
export { shownAs, withFile } from './with-file.ts';
export { BackupKey } from './sealed-file.ts';
export { Tracer } from './trace.ts';

export interface PlaceOptions {
  readonly disk: Disk;
  /** Creates the folder if it does not exist. */
  readonly make: boolean;
  /** URL of the S3 service; if empty, the environment decides. */
  readonly s3Endpoint: string;
  readonly env: NodeJS.ProcessEnv;
  /** Cancels requests to a bucket. */
  readonly stop: AbortSignal | undefined;
  readonly progress?: PlaceProgress;
}

/** @throws BackupError */
export async function openPlace(name: string, options: PlaceOptions): Promise<Place> {
  if (!name.startsWith('s3://')) return new Folder(name, options.disk, options.make);
  const [{ Bucket }, { s3Settings }] = await Promise.all([import('./s3.ts'), import('./s3-settings.ts')]);
  return new Bucket(name, s3Settings(name, options.s3Endpoint, options.env), options.disk, options);
}
