/**
 * The files of the index: `index-NNNNNNNN.pages` and its checkpoint. Both can be rebuilt from the revision log: if one
 * is missing, corrupt, unreadable or in another layout, a new index file is created and filled from the log.
 */
import type { Disk } from '../../../base/disk.ts';
import { tryUnlink } from '../../files.ts';
import { IndexPageError } from '../../index/page-format.ts';
import { IndexPageStore } from '../../index/page-store.ts';
import { checkpointFileName, type LoadedCheckpoint, loadCheckpoint } from './checkpoint.ts';

export interface IndexDirOptions {
  readonly disk: Disk;
  readonly dir: string;
  /** Memory for index pages. */
  readonly cacheBytes: number;
}

export interface OpenIndexFile {
  readonly pages: IndexPageStore;
  /** The name of the index file in the store's directory. */
  readonly name: string;
}

/**
 * Opens the index as of its last checkpoint. If that fails, or `lostIndex` gives a reason not to, creates an empty
 * index and returns the reason in `lost`.
 * @throws DiskError if a new file cannot be created either
 */
export function openIndexFiles(
  at: IndexDirOptions,
  lostIndex?: string,
): OpenIndexFile & { readonly loaded: LoadedCheckpoint | undefined; readonly lost: string } {
  const { disk, dir, cacheBytes } = at;
  if (lostIndex !== undefined) return { ...createIndexFile(at), loaded: undefined, lost: lostIndex };
  const { loaded, why } = loadCheckpoint(disk, dir);
  if (loaded === undefined) return { ...createIndexFile(at), loaded, lost: why };
  const name = loaded.state.pagesName;
  let pages: IndexPageStore | undefined;
  try {
    pages = IndexPageStore.open({ disk, path: `${dir}/${name}`, cacheBytes, table: loaded.table });
    if (pages.isSmall) pages.readAll();
    return { pages, name, loaded, lost: '' };
  } catch (error) {
    if (!(error instanceof IndexPageError)) throw error;
    pages?.close();
    return { ...createIndexFile(at, name), loaded: undefined, lost: error.message };
  }
}

/**
 * Creates an empty index file under a new name, different from `former`. The old checkpoint file is kept until the next
 * checkpoint replaces it: although its pages no longer exist, it still shows how far the log was durable.
 * @throws DiskError
 */
export function createIndexFile({ disk, dir, cacheBytes }: IndexDirOptions, former = ''): OpenIndexFile {
  let newest = parseIndexFileNumber(former) ?? 0;
  for (const name of disk.list(dir)) newest = Math.max(newest, parseIndexFileNumber(name) ?? 0);
  const name = `index-${(newest + 1).toString(16).padStart(8, '0')}.pages`;
  return { pages: IndexPageStore.create({ disk, path: `${dir}/${name}`, cacheBytes }), name };
}

/** Removes all index files except the one in use; best effort. */
export function removeStaleIndexFiles(disk: Disk, dir: string, inUse: string): void {
  for (const name of disk.list(dir))
    if (parseIndexFileNumber(name) !== undefined && name !== inUse) tryUnlink(disk, `${dir}/${name}`);
}

export function isIndexFileName(name: string): boolean {
  return name === checkpointFileName || parseIndexFileNumber(name) !== undefined;
}

function parseIndexFileNumber(name: string): number | undefined {
  const m = /^index-([0-9a-f]{8})\.pages$/.exec(name);
  return m === null ? undefined : parseInt(m[1] ?? '', 16);
}
