// `tsetcd server` with small store limits, so that a short run covers many segments, rewrites, checkpoints and merges
// of key trees. Bundled by `small-program.mjs`.
import { runServer } from '../../../../src/commands/server/run.ts';
import { mvccStoreDefaults } from '../../../../src/server/mvcc/store.ts';
import { defaultBackendOptions } from '../../../../src/store/revlog/log-backend.ts';

Object.assign(defaultBackendOptions, {
  segmentBytes: 16 * 1024,
  cacheBytes: 512 * 1024,
  checkpointBytes: 8 * 1024,
  indexRunBytes: 2000,
});
// Make each compaction read only the changes since the previous one, as it does in a large store.
mvccStoreDefaults.hashedKeysMax = -1;
await runServer('tsetcd server', process.argv.slice(2));
