/**
 * Records in a local file that `cluster replace` has removed the old member, so that an interrupted command can resume.
 * The cluster does not remember removed members, and the endpoints on the command line may all have belonged to the old
 * member.
 *
 * The record is stored per user, and is deleted when the replacement is complete. If all endpoints on the command line
 * belonged to the old member, a record of the new endpoints is kept, so that a repeated command still finds the
 * cluster.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { userDirectory } from '../../host/platform/paths.ts';

export interface MemberRemovalKey {
  readonly cluster: string;
  /** The old member as the user named it. */
  readonly old: string;
  /** Peer URLs of the new member. */
  readonly urls: readonly string[];
}

export interface MemberRemovalRecord {
  /** Peer URLs of the new member, as given to the command that wrote this record. */
  readonly urls: readonly string[];
  /** The id of the removed member, in hexadecimal; empty in records from earlier versions. */
  readonly id: string;
  /** Client endpoints of the other members. */
  readonly endpoints: readonly string[];
  /** The endpoints given to the command; undefined in records from earlier versions. */
  readonly given?: readonly string[] | undefined;
  /** Client URLs of the removed member; undefined in records from earlier versions. */
  readonly clientUrls?: readonly string[] | undefined;
}

const recordDirectory = (env: NodeJS.ProcessEnv): string | undefined => {
  const folder = userDirectory(env, 'cache');
  return folder === undefined ? undefined : join(folder, 'replacing');
};

/** File name prefix of a record whose replacement is complete. */
const completedPrefix = 'done-';

function recordPath(
  { cluster, old }: Omit<MemberRemovalKey, 'urls'>,
  env: NodeJS.ProcessEnv,
  mark = '',
): string | undefined {
  const folder = recordDirectory(env);
  return folder === undefined ? undefined : join(folder, `${mark}${cluster}-${encodeURIComponent(old)}`);
}

/**
 * The file has four parts with an empty line between them: one line per URL; the id, and one line
 * per endpoint; one line per given endpoint; one line per client URL of the old member.
 */
function read(file: string): MemberRemovalRecord | undefined {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
  const [head = '', tail = '', given, clientUrls] = text.split('\n\n');
  const [id = '', ...endpoints] = tail.split('\n');
  return { urls: head.split('\n'), id, endpoints, given: splitLines(given), clientUrls: splitLines(clientUrls) };
}

const splitLines = (part: string | undefined): string[] | undefined =>
  part === undefined || part === '' ? undefined : part.split('\n');

function write(
  file: string | undefined,
  { urls }: MemberRemovalKey,
  { id, endpoints, given = [], clientUrls = [] }: Omit<MemberRemovalRecord, 'urls'>,
): void {
  if (file === undefined) return;
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeFileSync(file, [urls, [id, ...endpoints], given, clientUrls].map((lines) => lines.join('\n')).join('\n\n'), {
      mode: 0o600,
    });
  } catch {
    // Failing to save the record is not fatal: an interrupted replacement then prints instructions instead of resuming.
  }
}

export function saveMemberRemovalRecord(
  removal: MemberRemovalKey,
  noted: Omit<MemberRemovalRecord, 'urls'>,
  env: NodeJS.ProcessEnv,
): void {
  write(recordPath(removal, env), removal, noted);
}

/** Reads the record of the old member's removal, even if it was written with other URLs for the new member. */
export function readMemberRemovalRecord(
  removal: Omit<MemberRemovalKey, 'urls'>,
  env: NodeJS.ProcessEnv,
): MemberRemovalRecord | undefined {
  const file = recordPath(removal, env);
  return file === undefined ? undefined : read(file);
}

/**
 * Returns the endpoints that an earlier run of the same `cluster replace` command recorded. They are needed if the
 * `given` endpoints belonged to the removed member. Members of different clusters often have the same name, so the new
 * member's URLs and the given endpoints must match the record too; otherwise the wrong cluster could be changed.
 */
export function readRemovalRecordEndpoints(
  { old, urls }: Omit<MemberRemovalKey, 'cluster'>,
  given: readonly string[],
  env: NodeJS.ProcessEnv,
): readonly string[] {
  const folder = recordDirectory(env);
  if (folder === undefined) return [];
  const isSame = (noted: MemberRemovalRecord): boolean =>
    noted.urls.join() === urls.join() && (noted.given === undefined || given.every((e) => noted.given?.includes(e)));
  try {
    const files = readdirSync(folder).filter(
      (name) => name.replace(completedPrefix, '').replace(/^[0-9a-f]+-/, '') === encodeURIComponent(old),
    );
    const found = files.flatMap((name) => read(join(folder, name)) ?? []).filter(isSame);
    // With records of several clusters, it is unclear which one is meant.
    return found.length === 1 ? (found[0]?.endpoints ?? []) : [];
  } catch {
    return [];
  }
}

/**
 * Deletes the removal record once the replacement is complete.
 * @param now  the cluster's current endpoints. Pass them if the endpoints on the command line no longer reach the
 * cluster; they are then saved for a repeated command
 */
export function completeMemberRemovalRecord(
  removal: MemberRemovalKey,
  env: NodeJS.ProcessEnv,
  now?: Omit<MemberRemovalRecord, 'urls'>,
): void {
  const file = recordPath(removal, env);
  if (file !== undefined) rmSync(file, { force: true });
  if (now !== undefined) write(recordPath(removal, env, completedPrefix), removal, now);
}
