/**
 * Fetches damaged rows of a member in a cluster from the others, and repairs them: while it runs,
 * and before its store can be opened (`start/startup-repair.ts`).
 *
 * Reads of such a row are refused meanwhile. Whatever must not go on without the row waits: an
 * entry whose effect depends on it, a watcher's event, a compaction.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log, LogFields } from '../../base/log.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import type { StoreCorruptError, Revision } from '../../store/backend.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';

/** Rows that are fetched at a time; further ones wait until a reader meets them again. */
const rowsMax = 100;
/** Pause before a row that no member has sent is requested again, ms. */
const retryMs = 500;
/**
 * How often a row is requested after the first refusal, before it is lost: this member then stops
 * when it needs it. A member that has just started may still be about to apply the row.
 */
const triesMax = 20;
/** Time after which a lost row is requested again, ms. */
const lostRowRetryMs = 60_000;

export type RepairableStore = Pick<LogBackend, 'repairRow' | 'lostRows'>;

export interface PeerRowRepairerOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the current store. */
  readonly store: () => RepairableStore;
}

interface PendingRowRepair {
  readonly error: StoreCorruptError;
  readonly revision: Revision;
  readonly store: RepairableStore;
  readonly fields: LogFields;
  /** A member answered that it has no such row, or sent another. */
  isRefused: boolean;
  triesSinceRefusal: number;
  isLost: boolean;
}

export class PeerRowRepairer {
  readonly #options: PeerRowRepairerOptions;
  /** By the position of the damaged record. */
  readonly #rows = new Map<string, PendingRowRepair>();
  #transport: Pick<PeerTransport, 'row'> | undefined;
  #closed = false;

  constructor(options: PeerRowRepairerOptions) {
    this.#options = options;
  }

  bind(transport: Pick<PeerTransport, 'row'>): void {
    this.#transport = transport;
  }

  close(): void {
    this.#closed = true;
  }

  /**
   * Requests the rows of a damaged place, unless that was done already. Returns false if no other
   * member has them, and undefined if no row is missing.
   */
  fetch(error: StoreCorruptError): boolean | undefined {
    if (error.revision !== undefined) return this.#fetchRow(error, error.revision);
    const rows = this.#options.store().lostRows(error);
    if (rows === undefined) return true;
    const areAwaited = rows.map((row) => this.fetch(row));
    return areAwaited.length === 0 ? undefined : areAwaited.includes(true);
  }

  #fetchRow(error: StoreCorruptError, revision: Revision): boolean {
    const { path, offset } = error;
    const place = `${path}:${String(offset)}`;
    const store = this.#options.store();
    const known = this.#rows.get(place);
    if (known?.store === store) return !known.isLost;
    if (this.#rows.size >= rowsMax) return true;
    const fields = { path, offset, revision: revision.main };
    this.#options.log.warn('a record is corrupt; fetching it from another member', { ...fields, error: error.message });
    const row = { error, revision, store, fields, isRefused: false, triesSinceRefusal: 0, isLost: false };
    this.#rows.set(place, row);
    // Deferred, since this may be in the middle of applying an entry.
    this.#options.clock.defer(() => this.#requestRow(place, row));
    return true;
  }

  #requestRow(place: string, row: PendingRowRepair): void {
    if (this.#closed || this.#rows.get(place) !== row) return;
    const { clock, log, store } = this.#options;
    if (store() !== row.store) {
      this.#rows.delete(place);
      return;
    }
    if (row.isRefused && ++row.triesSinceRefusal >= triesMax) {
      row.isLost = true;
      log.error('no other member has the corrupt record; replace this member, or write or delete the key', row.fields);
      clock.after(lostRowRetryMs, () => this.#rows.delete(place));
      return;
    }
    this.#transport?.row(row.revision, (copy) => this.#applyCopy(place, row, copy));
    clock.after(retryMs, () => this.#requestRow(place, row));
  }

  #applyCopy(place: string, row: PendingRowRepair, copy: Uint8Array | undefined): void {
    if (this.#closed || this.#rows.get(place) !== row || row.isLost) return;
    if (copy === undefined) {
      row.isRefused = true;
      return;
    }
    row.store.repairRow(row.error, copy, (result) => {
      if (result === 'unfit') row.isRefused = true;
      if ((result !== 'repaired' && result !== 'gone') || !this.#rows.delete(place)) return;
      if (result === 'repaired')
        this.#options.log.info('repaired a corrupt record with the copy of another member', row.fields);
    });
  }
}
