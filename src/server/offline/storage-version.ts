/**
 * `migrate`: converts a member's store to another minor version of etcd. Between 3.5 and 3.7, only
 * the entry with the version differs.
 */
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import { compareMinorVersions, majorMinorVersion, etcdServerVersion } from '../../base/version.ts';
import type { BucketName } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { defaultBackendOptions, openBackend } from '../../store/revlog/log-backend.ts';
import { readClusterVersion } from '../membership/conf-state.ts';
import { badArgsExitCode, withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { readStorageVersion } from './snapshot-status.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { writeStoreAsBoltFile } from './write-bolt.ts';

export interface MinorVersion {
  readonly major: number;
  readonly minor: number;
}

export interface StorageMigrationResult {
  /** The old and the new version, such as `3.7`. */
  readonly from: string;
  readonly to: string;
}

/** How to prepare a member for the previous minor version of etcd. */
export const downgradeAdvice =
  'For an older etcd, first run `downgrade enable` on the running cluster, and wait until `endpoint status` shows the older storage version for every member';

const oldest: MinorVersion = { major: 3, minor: 5 };
const entry = utf8Bytes('storageVersion');

/** Parses `X.Y`. @throws OfflineToolError with etcdutl's message and exit code 128 */
export function parseTargetVersion(text: string): MinorVersion {
  const parts = text.split('.');
  const wrong = (message: string): OfflineToolError => new OfflineToolError(message, { exitCode: badArgsExitCode });
  if (parts.length !== 2) throw wrong(`wrong target version format, expected "X.Y", got ${JSON.stringify(text)}`);
  const [major = 0, minor = 0] = parts.map((part) => {
    if (!/^[+-]?\d+$/.test(part))
      throw wrong(`failed to parse target version: strconv.ParseInt: parsing ${JSON.stringify(part)}: invalid syntax`);
    return Number(part);
  });
  if (major < oldest.major || (major === oldest.major && minor < oldest.minor))
    throw wrong(`target version ${JSON.stringify(text)} not supported. Minimal "${oldest.major}.${oldest.minor}"`);
  return { major, minor };
}

/** @param force  sets the version even if no conversion is known. @throws OfflineToolError */
export function migrateStorageVersion(
  tool: OfflineToolContext,
  options: { dataDir: string; target: MinorVersion; force: boolean },
): Promise<StorageMigrationResult> {
  return withOfflineToolErrors(async () => {
    const dir = await openMemberDir(tool, options.dataDir, '');
    try {
      const path = dir.database;
      return dir.kind === 'tsetcd'
        ? await migrateRevisionLog(tool, path, options)
        : await migrateBolt(tool, path, options);
    } finally {
      dir.release();
    }
  });
}

interface MigrationTarget {
  readonly target: MinorVersion;
  readonly force: boolean;
}

/** The new value of the version entry: undefined to remove it, null to change nothing. */
function plan(
  tool: OfflineToolContext,
  store: Pick<StoreContent, 'entries'>,
  { target, force }: MigrationTarget,
): StorageMigrationResult & { readonly entry: string | undefined | null } {
  const to = `${target.major}.${target.minor}`;
  const meta = store.entries('meta');
  const cluster = readClusterVersion(store);
  if (cluster !== undefined && compareMinorVersions(cluster, `${to}.0`) > 0)
    tool.log.warn(
      `etcd ${to} will not start on this directory, whose cluster version is ${majorMinorVersion(cluster)}. ${downgradeAdvice}`,
      { event: 'notDowngraded' },
    );
  const value = target.minor <= oldest.minor && target.major === oldest.major ? undefined : `${to}.0`;
  const stored = readStorageVersion(meta);
  const hasTerm = meta.some(([key]) => utf8Text(key) === 'term');
  const problem =
    stored === '' && !hasTerm ? 'missing term information' : checkMigration(stored === '' ? '3.5.0' : stored, target);
  const from = stored === '' ? '3.5' : majorMinorVersion(stored);
  if (problem !== undefined) {
    if (!force) throw new OfflineToolError(problem);
    tool.log.info('normal migrate failed, trying with force', { error: problem });
    tool.log.warn('forcefully set storage version', { 'storage-version': to });
  } else if (from === to) {
    tool.log.info('storage version up-to-date', { 'storage-version': to });
    return { from, to, entry: null };
  } else tool.log.info('updated storage version', { 'new-storage-version': `${to}.0` });
  return { from, to, entry: value };
}

function checkMigration(from: string, target: MinorVersion): string | undefined {
  if (Number(from.split('.')[0]) !== target.major)
    return 'cannot create migration plan: changing major storage version is not supported';
  const newest = Number(etcdServerVersion.split('.')[1]);
  return target.minor > newest
    ? `cannot create migration plan: version "${target.major}.${target.minor}.0" is not supported`
    : undefined;
}

async function migrateRevisionLog(
  tool: OfflineToolContext,
  dir: string,
  wanted: MigrationTarget,
): Promise<StorageMigrationResult> {
  const { disk, clock, storageLog: log } = tool;
  const backend = openBackend({ ...defaultBackendOptions, disk, clock, log, dir });
  try {
    const { from, to, entry: value } = plan(tool, backend, wanted);
    if (value === undefined) backend.delete('meta', entry);
    else if (value !== null) backend.put('meta', entry, utf8Bytes(value));
    return { from, to };
  } finally {
    await backend.close();
  }
}

async function migrateBolt(
  tool: OfflineToolContext,
  path: string,
  wanted: MigrationTarget,
): Promise<StorageMigrationResult> {
  const file = tool.disk.open(path, { write: false });
  try {
    const store = new BoltStore(new BoltReader(file));
    const { from, to, entry: value } = plan(tool, store, wanted);
    if (value === null) return { from, to };
    const entries = (bucket: BucketName): [Uint8Array, Uint8Array][] => {
      const list = store.entries(bucket);
      if (bucket !== 'meta') return list;
      const others = list.filter(([key]) => utf8Text(key) !== 'storageVersion');
      if (value !== undefined) others.push([entry, utf8Bytes(value)]);
      return others.sort((a, b) => Buffer.compare(a[0], b[0]));
    };
    await writeStoreAsBoltFile(tool, { rows: () => store.rows(), entries }, path, { replaced: file });
    return { from, to };
  } finally {
    file.close();
  }
}
