/**
 * Fetches copies of a member's corrupt rows from its peers: at run time, and before its store can be opened
 * (`start/startup-repair.ts`).
 */
import type { Clock } from '../../base/clock.ts';
import type { Log, LogFields } from '../../base/log.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import type { StoreCorruptError, Revision } from '../../store/backend.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';

/** Maximum number of rows fetched at a time. Further rows are fetched when they are asked for again. */
const fetchedRowsMax = 100;
/** Maximum number of rows whose repair is tracked. */
const rowsMax = 10_000;
/** The number of rows of one segment whose repair is logged. A few zeroed megabytes hold 100,000 rows. */
const loggedRowsMax = 100;
/** Pause before a row that no member has sent is requested again, ms. */
const retryMs = 500;
/**
 * The number of requests in one attempt. A row is lost when all peers have answered this many without a usable copy:
 * fewer prove little, since a peer that has just started may not have applied the row yet.
 */
const triesMax = 20;
/** The time between two attempts, ms. Other rows get their turn then. */
const restMs = { silent: 1000, lost: 60_000 };

/**
 * - `fetching`: the first attempt has not ended;
 * - `overdue`: no peer has sent a copy, but one that does not answer may have it;
 * - `lost`: every peer has answered without a usable copy.
 */
export type RowRepairState = 'fetching' | 'overdue' | 'lost';

export type RepairableStore = Pick<LogBackend, 'repairRow'>;

export interface PeerRowRepairerOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the current store. */
  readonly store: () => RepairableStore;
  /** Whether the store no longer needs a row, so that its loss does no harm. */
  readonly isObsolete?: (error: StoreCorruptError) => boolean;
  /** Called when the last row that was being fetched has arrived. */
  readonly onIdle?: () => void;
}

interface PendingRowRepair {
  readonly id: string;
  readonly error: StoreCorruptError;
  readonly revision: Revision;
  readonly store: RepairableStore;
  readonly fields: LogFields;
  readonly isLogged: boolean;
  readonly sinceMs: number;
  /** The number of requests that every peer has answered without a usable copy. */
  refusals: number;
  /** No attempt begins before this time. */
  restsUntilMs: number;
}

export class PeerRowRepairer {
  readonly #options: PeerRowRepairerOptions;
  readonly #rows = new Map<string, PendingRowRepair>();
  readonly #fetched = new Set<PendingRowRepair>();
  /** The number of rows that have been tracked, by the path of their segment. */
  readonly #counts = new Map<string, number>();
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

  /** Requests a row from the peers, unless that is under way. Call this again for as long as the row is wanted. */
  fetch(error: StoreCorruptError, revision: Revision): RowRepairState {
    const { clock } = this.#options;
    const now = clock.mono();
    const row = this.#track(error, revision);
    if (!this.#fetched.has(row) && this.#fetched.size < fetchedRowsMax && now >= row.restsUntilMs) {
      // Ask again before calling the row lost, since a member with a copy may have joined.
      if (row.refusals >= triesMax) row.refusals = 0;
      this.#fetched.add(row);
      // Defer the request, since the corrupt row may have been found while an entry is being applied.
      clock.defer(() => this.#request(row, triesMax));
    }
    if (row.refusals >= triesMax) return 'lost';
    return now - row.sinceMs < triesMax * retryMs ? 'fetching' : 'overdue';
  }

  #track(error: StoreCorruptError, revision: Revision): PendingRowRepair {
    const { clock, log } = this.#options;
    const { path, offset } = error;
    const id = `${path}:${revision.main}.${revision.sub}`;
    const store = this.#options.store();
    const known = this.#rows.get(id);
    if (known?.store === store) return known;
    if (this.#rows.size >= rowsMax)
      for (const row of this.#rows.values()) if (!this.#fetched.has(row)) this.#forget(row);
    const fields = { path, offset, revision: revision.main };
    if (this.#counts.size >= rowsMax) this.#counts.clear();
    const count = (this.#counts.get(path) ?? 0) + 1;
    this.#counts.set(path, count);
    const isLogged = count <= loggedRowsMax;
    if (isLogged)
      log.warn('a record is corrupt; fetching it from another member', {
        event: 'fetchingCorruptRecord',
        ...fields,
        error: error.message,
      });
    const row = { id, error, revision, store, fields, isLogged, sinceMs: clock.mono(), refusals: 0, restsUntilMs: 0 };
    this.#rows.set(id, row);
    return row;
  }

  #forget(row: PendingRowRepair): void {
    this.#fetched.delete(row);
    if (this.#rows.get(row.id) === row) this.#rows.delete(row.id);
  }

  #request(row: PendingRowRepair, tries: number): void {
    const { clock, store } = this.#options;
    if (this.#closed || !this.#fetched.has(row)) return;
    if (store() !== row.store) return this.#forget(row);
    if (tries === 0 || row.refusals >= triesMax) return this.#rest(row);
    let unusable = 0;
    const peers = this.#transport?.row(row.revision, (copy) => {
      this.#take(row, copy, () => {
        if (++unusable === peers && this.#fetched.has(row)) row.refusals++;
      });
    });
    clock.after(retryMs, () => this.#request(row, tries - 1));
  }

  #rest(row: PendingRowRepair): void {
    const { clock, log } = this.#options;
    const isLost = row.refusals >= triesMax;
    if (isLost && this.#options.isObsolete?.(row.error) !== true)
      log.error('no other member has the corrupt record; write or delete the key, or run "tsetcd cluster replace"', {
        event: 'recordLost',
        ...row.fields,
      });
    this.#fetched.delete(row);
    row.restsUntilMs = clock.mono() + (isLost ? restMs.lost : restMs.silent);
  }

  #take(row: PendingRowRepair, copy: Uint8Array | undefined, refused: () => void): void {
    if (this.#closed || this.#rows.get(row.id) !== row) return;
    if (copy === undefined) return refused();
    row.store.repairRow(row.error, copy, (result) => {
      if (result === 'unfit') return refused();
      if (result === 'failed' || this.#rows.get(row.id) !== row) return;
      this.#forget(row);
      if (result === 'repaired' && row.isLogged)
        this.#options.log.info('repaired a corrupt record with a copy from another member', {
          event: 'recordRepaired',
          ...row.fields,
        });
      if (this.#fetched.size === 0) this.#options.onIdle?.();
    });
  }
}
