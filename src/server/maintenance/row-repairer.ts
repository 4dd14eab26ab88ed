/**
 * Repairs a member's corrupt rows with copies fetched from its peers: at run time, and before its store can be opened
 * (`start/startup-repair.ts`).
 *
 * Until then, reads of such a row fail. Operations that need the row wait: applying an entry that depends on it,
 * sending a watch event, and compaction.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log, LogFields } from '../../base/log.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import type { StoreCorruptError, Revision } from '../../store/backend.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';

/** Maximum number of rows fetched at a time. Further rows are fetched when a read hits them again. */
const rowsMax = 100;
/** Pause before a row that no member has sent is requested again, ms. */
const retryMs = 500;
/**
 * Number of retries after a peer first fails to supply a row, before the row is considered lost. The member then exits
 * if it needs the row. Retrying helps because a peer that has just started may not have applied the row yet.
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
  /** A peer replied that it has no such row, or sent a different one. */
  isRefused: boolean;
  triesSinceRefusal: number;
  isLost: boolean;
}

export class PeerRowRepairer {
  readonly #options: PeerRowRepairerOptions;
  /** Keyed by the position of the corrupt record. */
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
   * Requests the rows affected by `error` from the peers, unless they were already requested.
   * @returns true while the repair is pending; false if no peer has the rows; undefined if the corruption affects no
   * row that is still needed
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
    const location = `${path}:${String(offset)}`;
    const store = this.#options.store();
    const known = this.#rows.get(location);
    if (known?.store === store) return !known.isLost;
    if (this.#rows.size >= rowsMax) return true;
    const fields = { path, offset, revision: revision.main };
    this.#options.log.warn('a record is corrupt; fetching it from another member', {
      event: 'fetchingCorruptRecord',
      ...fields,
      error: error.message,
    });
    const row = { error, revision, store, fields, isRefused: false, triesSinceRefusal: 0, isLost: false };
    this.#rows.set(location, row);
    // Defer the request, since the corrupt row may have been found while an entry is being applied.
    this.#options.clock.defer(() => this.#requestRow(location, row));
    return true;
  }

  #requestRow(location: string, row: PendingRowRepair): void {
    if (this.#closed || this.#rows.get(location) !== row) return;
    const { clock, log, store } = this.#options;
    if (store() !== row.store) {
      this.#rows.delete(location);
      return;
    }
    if (row.isRefused && ++row.triesSinceRefusal >= triesMax) {
      row.isLost = true;
      log.error('no other member has the corrupt record; replace this member, or write or delete the key', {
        event: 'recordLost',
        ...row.fields,
      });
      clock.after(lostRowRetryMs, () => this.#rows.delete(location));
      return;
    }
    this.#transport?.row(row.revision, (copy) => this.#applyCopy(location, row, copy));
    clock.after(retryMs, () => this.#requestRow(location, row));
  }

  #applyCopy(location: string, row: PendingRowRepair, copy: Uint8Array | undefined): void {
    if (this.#closed || this.#rows.get(location) !== row || row.isLost) return;
    if (copy === undefined) {
      row.isRefused = true;
      return;
    }
    row.store.repairRow(row.error, copy, (result) => {
      if (result === 'unfit') row.isRefused = true;
      if ((result !== 'repaired' && result !== 'gone') || !this.#rows.delete(location)) return;
      if (result === 'repaired')
        this.#options.log.info('repaired a corrupt record with a copy from another member', {
          event: 'recordRepaired',
          ...row.fields,
        });
    });
  }
}
