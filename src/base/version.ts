/** Handles versions like `3.7.5`. Missing or invalid parts count as 0. */
import { buildVersion } from './release.ts';

/** The etcd release whose behaviour this program follows. */
export const etcdServerVersion = '3.7.5';

/** The program's name and versions, for people and bug reports: `tsetcd 1.2.3 (etcd 3.7.5)`. */
export const versionBanner = `tsetcd ${buildVersion} (etcd ${etcdServerVersion})`;

/** `3.7.5` → `3.7`, as logs and metrics show a cluster's version. */
export function majorMinorVersion(version: string): string {
  return version.split('.').slice(0, 2).join('.');
}

/** Negative when `a` is older, 0 when both are equal. */
export function compareVersions(a: string, b: string): number {
  const [x, y] = [parseVersionParts(a), parseVersionParts(b)];
  return x[0] - y[0] || x[1] - y[1] || x[2] - y[2];
}

/** Like `compareVersions`, ignoring the patch number. */
export function compareMinorVersions(a: string, b: string): number {
  return compareVersions(majorMinorVersion(a), majorMinorVersion(b));
}

/** Whether `version` belongs to the minor version just before that of `next`. */
export function isPreviousMinorVersion(version: string, next: string): boolean {
  const [x, y] = [parseVersionParts(version), parseVersionParts(next)];
  return x[0] === y[0] && x[1] === y[1] - 1;
}

function parseVersionParts(version: string): [number, number, number] {
  const parts = `${version}.0.0`.split('.').map((part) => Number.parseInt(part) || 0);
  return parts as [number, number, number];
}
