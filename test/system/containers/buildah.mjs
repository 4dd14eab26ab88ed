// How tests call buildah: without a daemon or a registry, and with a storage of their own.
import { join } from 'node:path';

export const containersCache = join(import.meta.dirname, '../../../.cache/containers');

export const buildahFlags = [
  '--storage-driver=vfs',
  `--root=${join(containersCache, 'storage')}`,
  `--runroot=${join(containersCache, 'run')}`,
];

export const buildFlags = [
  '--isolation=chroot',
  // The OCI format has no health check.
  '--format=docker',
  '--pull-never',
  '--build-arg=BUILD_IMAGE=localhost/node',
  '--build-arg=BASE_IMAGE=localhost/base',
];
