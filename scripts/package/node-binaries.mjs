// The pinned Node binaries that the single executables contain.
import { integrity, version } from './node-version.mjs';
import { unpackPinned } from './pinned-package.mjs';

/** The Linux Node binary for an architecture, and its licence. */
export function nodeFor(arch, cache) {
  const part = (path) => unpackPinned({ name: `node-linux-${arch}`, version, integrity: integrity[arch] }, cache, path);
  return { binary: part('bin/node'), licence: part('LICENSE').toString() };
}
