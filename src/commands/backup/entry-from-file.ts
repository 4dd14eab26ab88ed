/**
 * Makes a new entry for a backup that has none, from the backup file and from other entries in the
 * place.
 */
import { randomBytes } from 'node:crypto';
import { type Entry, entryOf, entryText, parseEntry, partOf, readCatalogue, timeIn } from './catalogue.ts';
import type { LineState } from './continuous/line-state.ts';
import { readStates } from './continuous/line.ts';
import { type KeyRing, keyIdIn } from './key-ring.ts';
import { type BackupFile, withWhole } from './difference/backup-file.ts';
import { digest } from './make.ts';
import type { Place } from './place.ts';
import { contains, containsFields, markOf } from './proof.ts';
import { Tracer } from './trace.ts';
import { shownAs } from './with-file.ts';

const unknown = 'unknown';

export interface RelistOptions {
  readonly keys: KeyRing;
  /** Used if no listed backup continues this one; may be empty. */
  readonly clusterId: string;
  /**
   * Reads a whole snapshot, and passes all of it to the tracer. @throws if the snapshot could not
   * be restored
   */
  check(backup: BackupFile, tracer: Tracer): Promise<{ readonly revision: number }>;
}

/** Writes an entry for the backup if it can be restored. @throws otherwise */
export async function relist(place: Place, name: string, { keys, clusterId, check }: RelistOptions): Promise<Entry> {
  const stem = partOf(name)?.stem ?? '';
  const files = await place.list();
  const { entries } = await readCatalogue(place, files);
  const file = shownAs(await place.open(name), name);
  try {
    const sum = await digest(file);
    // With another file in place of a base, the changes behind it would give a mixture of two stores.
    const isBase = ({ bases, sums }: LineState): boolean => bases?.includes(name) === true && (sums?.[name] ?? sum.sha256) === sum.sha256;
    const [line, lineState] = [...(await readStates(place, files))].find(([, state]) => isBase(state)) ?? [];
    const keyId = keyIdIn(file);
    const sealed = keyId === undefined ? {} : { keyId };
    const tracer = new Tracer(entries.flatMap((e) => (e.trace === undefined ? [] : [{ ...e, trace: e.trace }])));
    const backup = await withWhole(place, await keys.open(file, { name, ...sealed }), keys);
    const found = await check(backup, tracer);
    const revision = Math.max(found.revision, tracer.revision);
    const corrupt = tracer.mayBeCorrupt;
    const from = tracer.goesOnFrom(revision);
    const history = from === undefined ? randomBytes(8).toString('hex') : from.history;
    const container = entries.find((e) => contains(e, sum));
    const ids = [from?.clusterId, container?.clusterId, lineState?.clusterId, clusterId];
    const text = entryText({
      name,
      time: timeIn(stem),
      // An earlier backup may have been listed again without its id.
      clusterId: ids.find((id) => id !== undefined && id !== '' && id !== unknown) ?? unknown,
      memberId: unknown,
      host: unknown,
      version: unknown,
      revision,
      ...sum,
      ...sealed,
      ...(history === undefined ? {} : { history }),
      ...(backup.difference === undefined ? {} : { since: backup.difference.since.name }),
      mark: markOf(name),
      // The same rule as in `findHistory`.
      ...containsFields(
        tracer.contained().filter((e) => !corrupt || e.corrupt === true),
        entries,
        backup.difference?.since.name,
      ),
      ...(corrupt ? { corrupt } : {}),
      ...(line === undefined ? {} : { line }),
      trace: tracer.trace(keyId !== undefined),
    });
    await place.write(entryOf(stem), text);
    return parseEntry(entryOf(stem), text);
  } finally {
    file.close();
  }
}
