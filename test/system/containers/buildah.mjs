// Defines the buildah flags for tests, which use a private image store and need no daemon or registry.
import { join } from 'node:path';

export const containersCache = join(import.meta.dirname, '../../../.cache/containers');

export const buildahFlags = [
  '--storage-driver=vfs',
  `--root=${join(containersCache, 'storage')}`,
  `--runroot=${join(containersCache, 'run')}`,
];

export const buildFlags = [
  '--isolation=chroot',
  // Use Docker's image format, because the OCI format does not support HEALTHCHECK.
  '--format=docker',
  '--pull-never',
  '--build-arg=BUILD_IMAGE=localhost/node',
  '--build-arg=BASE_IMAGE=localhost/base',
];
