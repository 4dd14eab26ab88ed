/** Asks the members when a key was changed and by which user, for `history` and `watch`. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { RpcError } from '../../api/status.ts';
import { Client } from '../../client/client.ts';
import type { KeyChange } from '../../bulk/key-history.ts';
import {
  type RevisionTimeAndUser,
  fetchRevisionTimesAndUsers,
  type ChangedKey,
} from '../../client/revision-metadata.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';

/** Time and user of each revision, as far as the members know them. */
export type RevisionInfoMap = ReadonlyMap<number, RevisionTimeAndUser>;

/**
 * Returns a function that formats the time and user cells of a change. Both cells are omitted if no time is known. The
 * user cell is omitted if no change has a user.
 */
export function timeAndUserColumns(steps: readonly KeyChange[], known: RevisionInfoMap): (kv: KeyValue) => string[] {
  const hasUsers = steps.some(({ kv }) => known.get(kv.modRevision)?.user);
  return ({ modRevision }) => {
    if (known.size === 0) return [];
    const written = known.get(modRevision);
    return [
      written?.time === undefined ? 'unknown' : formatIsoTime(written.time),
      ...(hasUsers ? [quoteIfUnprintable(argumentToBytes(written?.user || '-'))] : []),
    ];
  };
}

export function formatIsoTime(time: Date): string {
  return time.toISOString().replace('.000Z', 'Z');
}

const revisionsWithoutTime = (known: RevisionInfoMap, revisions: readonly number[]): readonly number[] =>
  revisions.filter((revision) => known.get(revision)?.time === undefined);

/** Timeout for querying a member other than the connected one, in ms. It is short because that member may be down. */
const otherMemberTimeoutMs = 2000;
/** An unresponsive member is skipped for this long, ms. */
const skipUnreachableMs = 60_000;

/** Asks the connected member first, then the others for revisions that it does not know. */
export class RevisionInfoFetcher {
  readonly #inv: CommandInvocation;
  /** A client for each endpoint. They stay open, since each new one would log in again. */
  #members: Promise<ReadonlyMap<string, Client>> | undefined;
  /** When each endpoint last failed to respond, by `performance.now()`. */
  readonly #silent = new Map<string, number>();

  constructor(inv: CommandInvocation) {
    this.#inv = inv;
  }

  /** Returns the known times and users of revisions at which this key was changed. */
  async lookUp(key: ChangedKey, revisions: readonly number[]): Promise<RevisionInfoMap> {
    const { commandTimeoutMs } = this.#inv;
    const client = await this.#inv.client();
    const known = new Map<number, RevisionTimeAndUser>();
    /** @returns whether the member answered */
    const query = async (from: Client, timeoutMs: number): Promise<boolean> => {
      try {
        for (const [revision, written] of await fetchRevisionTimesAndUsers(
          from,
          key,
          revisionsWithoutTime(known, revisions),
          { timeoutMs },
        ))
          if (written.time !== undefined || !known.has(revision)) known.set(revision, written);
        return true;
      } catch (error) {
        // A failed lookup is not an error: the command can still show the key's changes, only without times.
        if (!(error instanceof RpcError)) throw error;
        return false;
      }
    };
    await query(client, commandTimeoutMs);
    if (revisionsWithoutTime(known, revisions).length === 0 || client.endpoints.length < 2) return known;
    const members = [...(await (this.#members ??= this.#connect(client.endpoints)))];
    await Promise.all(
      members
        .filter(([endpoint]) => performance.now() - (this.#silent.get(endpoint) ?? -Infinity) > skipUnreachableMs)
        .map(async ([endpoint, one]) => {
          if (!(await query(one, Math.min(otherMemberTimeoutMs, commandTimeoutMs))))
            this.#silent.set(endpoint, performance.now());
        }),
    );
    return known;
  }

  async #connect(endpoints: readonly string[]): Promise<ReadonlyMap<string, Client>> {
    const options = await this.#inv.clientOptions();
    const clients = new Map<string, Client>();
    for (const endpoint of new Set(endpoints))
      clients.set(
        endpoint,
        this.#inv.scope.own(await this.#inv.within(new Client({ ...options, endpoints: [endpoint] }))),
      );
    return clients;
  }
}
