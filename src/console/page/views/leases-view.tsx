/** Shows leases, and who holds locks or waits for them. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ConsoleResponse, JsonBytes, CurrentUserInfo } from '../../protocol.ts';
import { jsonBytesMapKey, formatSecondsAsDuration, toDisplayString } from '../bytes.ts';
import { callConsoleApi } from '../api-client.ts';
import { type Column, DataTable } from '../table/data-table.tsx';
import { ValuePreview } from '../value/highlight.tsx';
import { ErrorNotice, EscapedBytes, KeyLink, useClockSeconds, usePolling } from '../components.tsx';
import { t } from '../texts.ts';
import { isKeyInAccessRanges } from '../tree/tree-node.ts';
import { FreeLockDialog, RevokeDialog } from './lease-dialogs.tsx';

const pollMs = 3_000;
/** The TTL by which backups recognise their marker leases. It is part of the backup format. */
const markerLeaseTtlSeconds = 40 * 24 * 3600;
/** Rate limit for polling, since each listed lease costs one call. This rate does not burden a cluster. */
const callsPerSecond = 20;
/** Number of leases that the table sorts and filters at once, and the maximum for which it shows a countdown. */
const pageLeases = 1_000;
const countdownLeasesMax = 100;
/** The keys that the table lacks are searched once typing has paused for this long, ms. */
const typingPauseMs = 300;
const pollIntervalMs = (calls: number): number => Math.max(pollMs, (1000 * calls) / callsPerSecond);

type Lock = ConsoleResponse<'locks'>['locks'][number];
type Holder = Lock['holders'][number];
type Lease = ConsoleResponse<'leases'>['leases'][number];
type OnChoose = (key: JsonBytes) => void;

export function LeasesView({ me, onChoose }: { me: CurrentUserInfo; onChoose: OnChoose }): JSX.Element {
  return (
    <div class="page">
      <Locks me={me} onChoose={onChoose} />
      <Leases readOnly={me.readOnly} onChoose={onChoose} />
    </div>
  );
}

const lockPause = (value: ConsoleResponse<'locks'> | undefined): number => pollIntervalMs(value?.looked ?? 0);

function Locks({ me, onChoose }: { me: CurrentUserInfo; onChoose: OnChoose }): JSX.Element {
  const { value, error, reload } = usePolling((signal) => callConsoleApi('locks', {}, signal), lockPause);
  const [freeing, setFreeing] = useState<Holder>();
  return (
    <>
      <h2>{t.leases.locks}</h2>
      <ErrorNotice error={error} denied={t.leases.denied} onAgain={reload} />
      {value?.locks.length === 0 && <p class="quiet">{t.leases.noLocks}</p>}
      {value !== undefined && value.looked < value.leases && (
        <p class="quiet">{t.leases.looked(value.looked, value.leases)}</p>
      )}
      {lockPause(value) > pollMs && (
        <p class="quiet">
          {t.leases.every(Math.round(lockPause(value) / 1000))}{' '}
          <button type="button" onClick={reload}>
            {t.tree.reload}
          </button>
        </p>
      )}
      <ul class="cards">
        {value?.locks.map((lock) => (
          <LockCard
            key={jsonBytesMapKey(lock.name)}
            lock={lock}
            writable={me.writable}
            onChoose={onChoose}
            onFree={setFreeing}
          />
        ))}
      </ul>
      {freeing !== undefined && (
        <FreeLockDialog
          holder={freeing}
          onClose={() => {
            setFreeing(undefined);
            reload();
          }}
        />
      )}
    </>
  );
}

function describeHolder({ since, user, address = '', lease, ttl }: Holder): string {
  const facts = [
    since !== undefined && t.leases.since(new Date(since).toLocaleString()),
    user !== '' && t.leases.user(toDisplayString(user)),
    address !== '' && t.leases.address(address),
    lease === '' ? t.leases.noLease : t.key.expires(formatSecondsAsDuration(Math.max(0, ttl))),
  ];
  return facts.filter(Boolean).join(', ');
}

function LockCard({
  lock: { name, holders, holding, olderKeys },
  writable,
  onChoose,
  onFree,
}: {
  lock: Lock;
  writable: CurrentUserInfo['writable'];
  onChoose: OnChoose;
  onFree: (holder: Holder) => void;
}): JSX.Element {
  const others = holders.length - holding;
  return (
    <li>
      <h3 class="mono">
        <EscapedBytes value={name} />
      </h3>
      {holders.slice(0, holding).map((holder) => (
        <p key={jsonBytesMapKey(holder.key)}>
          {t.leases.holder}: <KeyLink name={holder.key} onChoose={onChoose} />{' '}
          {holder.value !== '' && (
            <span class="mono">
              <ValuePreview name={holder.key} value={holder.value} />
            </span>
          )}
          <bdi class="quiet line">{describeHolder(holder)}</bdi>
          {isKeyInAccessRanges(holder.key, writable) && (
            <button type="button" onClick={() => onFree(holder)}>
              {t.leases.free}…
            </button>
          )}
        </p>
      ))}
      {others > 0 && <p class="quiet">{t.leases.waiting(others)}</p>}
      {olderKeys?.map(({ key, blocksMutex }) => (
        <p key={jsonBytesMapKey(key)}>
          {t.leases.olderKey}: <KeyLink name={key} onChoose={onChoose} />{' '}
          <span class="quiet line">{t.leases.blocks(blocksMutex)}</span>
        </p>
      ))}
      {olderKeys !== undefined && <p>{t.leases.mayWait}</p>}
    </li>
  );
}

function Leases({ readOnly, onChoose }: { readOnly: boolean; onChoose: OnChoose }): JSX.Element {
  const [after, setAfter] = useState<string>();
  const [filter, setFilter] = useState('');
  const { value, error, reload } = usePolling(
    async (signal) => {
      if (filter !== '') await new Promise((resolve) => setTimeout(resolve, typingPauseMs));
      const found = await callConsoleApi('leases', { after, limit: pageLeases, filter }, signal);
      return { ...found, at: performance.now() / 1000 };
    },
    (found) => pollIntervalMs(found?.leases.length ?? 0),
    JSON.stringify([after, filter]),
  );
  const [revoking, setRevoking] = useState<Lease>();
  const now = useClockSeconds();
  // With many leases there is no countdown. They are polled rarely and may be renewed in between, so it would wrongly
  // reach zero.
  const age = (value?.leases.length ?? 0) > countdownLeasesMax ? 0 : Math.max(0, now - (value?.at ?? 0));
  // Leases do not expire while the cluster has no leader.
  const formatTtl = ({ ttl }: Lease): string =>
    ttl < 0 ? t.key.expired : error === undefined ? formatSecondsAsDuration(ttl - age) : t.leases.unknown;
  const columns: readonly Column<Lease>[] = [
    { label: t.leases.id, sortKey: ({ id }) => spellLeaseId(id), cell: ({ id }) => <code>{id}</code> },
    { label: t.leases.left, sortKey: ({ ttl }) => ttl, cell: formatTtl },
    {
      label: t.leases.granted,
      sortKey: ({ granted }) => granted,
      cell: ({ granted }) => formatSecondsAsDuration(granted),
    },
    {
      label: t.leases.keys,
      sortKey: ({ keys, matchingKeys = [] }) => [...keys, ...matchingKeys].map(toDisplayString).join(' '),
      cell: (lease) => <LeaseKeys lease={lease} onChoose={onChoose} />,
    },
  ];
  return (
    <>
      <ErrorNotice error={error} denied={t.leases.denied} onAgain={reload} />
      {value !== undefined && (
        <DataTable
          title={t.leases.title}
          rows={value.leases}
          columns={columns}
          nameOf={({ id }) => id}
          actions={
            readOnly ? undefined : (lease) => [{ label: t.leases.revoke, danger: true, run: () => setRevoking(lease) }]
          }
          empty={t.leases.none}
          onFilter={setFilter}
        />
      )}
      {value !== undefined && (
        <p>
          <span class="quiet">{t.leases.total(value.total)}</span>{' '}
          {after !== undefined && (
            <button type="button" onClick={() => setAfter(undefined)}>
              {t.leases.first}
            </button>
          )}{' '}
          {value.next !== undefined && (
            <button type="button" onClick={() => setAfter(value.next)}>
              {t.leases.next}
            </button>
          )}
        </p>
      )}
      {revoking !== undefined && (
        <RevokeDialog
          lease={revoking}
          onClose={() => {
            setRevoking(undefined);
            reload();
          }}
        />
      )}
    </>
  );
}

/** An ID as the commands print it, for the filter: with leading zeros, and a negative one also with its sign. */
function spellLeaseId(id: string): string {
  const signed = BigInt.asIntN(64, BigInt(`0x${id}`));
  if (signed >= 0n) return id.padStart(16, '0');
  const digits = (-signed).toString(16);
  return `${id} -${digits} -${digits.padStart(15, '0')}`;
}

function LeaseKeys({
  lease: { keys: firstKeys, matchingKeys = [], keyCount, granted },
  onChoose,
}: {
  lease: Lease;
  onChoose: OnChoose;
}): JSX.Element {
  if (keyCount === 0 && granted === markerLeaseTtlSeconds)
    return (
      <span class="badge" title={t.leases.markerAbout}>
        {t.leases.marker}
      </span>
    );
  const keys = keyCount > firstKeys.length && matchingKeys.length > 0 ? matchingKeys : firstKeys;
  return (
    <>
      {keys.map((key) => (
        <div key={jsonBytesMapKey(key)}>
          <KeyLink name={key} onChoose={onChoose} />
        </div>
      ))}
      {keyCount > keys.length && <span class="quiet">{t.leases.moreKeys(keyCount - keys.length)}</span>}
    </>
  );
}
