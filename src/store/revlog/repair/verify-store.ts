/** Verifies an open store: the whole index, and that it contains exactly the live rows of the log. Slow. */
import { invariant } from '../../../base/invariant.ts';
import type { KeyIndex } from '../../index/key-index.ts';
import type { IndexPageStore } from '../../index/page-store.ts';
import { verifyIndexPageOwnership } from '../../index/verify-pages.ts';
import type { LogCommitState } from '../log-state.ts';
import type { SegmentStore } from '../log-store.ts';

export function verifyStore(index: KeyIndex, pages: IndexPageStore, log: SegmentStore, state: LogCommitState): void {
  let versions = 0;
  index.verify((_key, version) => {
    versions++;
    invariant(version.main <= state.lastMain, 'no version is newer than the store', { main: version.main });
  });
  invariant(versions === state.liveRows, 'live rows and versions are the same', { versions, liveRows: state.liveRows });
  pages.verify();
  verifyIndexPageOwnership(
    pages,
    index.roots,
    log.files.flatMap((f) => f.bitmaps),
  );
  let rows = 0;
  let dead = 0;
  for (const f of log.files) {
    rows += f.rows;
    dead += f.deadBytes;
    invariant(f.deadBytes <= f.rowBytes, 'no more rows are dead than there are', {
      path: f.path,
      dead: f.deadBytes,
      bytes: f.rowBytes,
    });
  }
  invariant(rows >= versions && (dead > 0 || rows === versions), 'rows that are not dead have versions', {
    rows,
    versions,
    dead,
  });
}
