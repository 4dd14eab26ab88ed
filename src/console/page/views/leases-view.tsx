/** Shows leases, and who holds locks or waits for them. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ConsoleResponse, JsonBytes, CurrentUserInfo } from '../../protocol.ts';
import { jsonBytesMapKey, formatSecondsAsDuration } from '../bytes.ts';
import { KeyNameList } from '../batch/key-name-list.tsx';
import { EscapedBytes, ConfirmDialog, ErrorNotice, usePolling, useClockSeconds } from '../components.tsx';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';

const pollMs = 3_000;
/** Each lease in an answer costs a call. This many calls per second do not burden a cluster. */
const callsPerSecond = 20;
const pollIntervalMs = (calls: number): number => Math.max(pollMs, (1000 * calls) / callsPerSecond);

type Lock = ConsoleResponse<'locks'>['locks'][number];
type Lease = ConsoleResponse<'leases'>['leases'][number];
type OnChoose = (key: JsonBytes) => void;

export function LeasesView({ me, onChoose }: { me: CurrentUserInfo; onChoose: OnChoose }): JSX.Element {
  return (
    <div class="page">
      <Locks onChoose={onChoose} />
      <Leases readOnly={me.readOnly} onChoose={onChoose} />
    </div>
  );
}

const lockPause = (value: ConsoleResponse<'locks'> | undefined): number => pollIntervalMs(value?.looked ?? 0);

function Locks({ onChoose }: { onChoose: OnChoose }): JSX.Element {
  const { value, error, reload } = usePolling((signal) => callConsoleApi('locks', {}, signal), lockPause);
  return (
    <>
      <h2>{t.leases.locks}</h2>
      {error !== undefined && <ErrorNotice error={error} denied={t.leases.denied} onAgain={reload} />}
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
          <LockCard key={jsonBytesMapKey(lock.name)} lock={lock} onChoose={onChoose} />
        ))}
      </ul>
    </>
  );
}

function LockCard({ lock: { name, holders }, onChoose }: { lock: Lock; onChoose: OnChoose }): JSX.Element {
  const [holder] = holders;
  return (
    <li>
      <h3 class="mono">
        <EscapedBytes value={name} />
      </h3>
      {holder !== undefined && (
        <p>
          {t.leases.holder}: <KeyLink name={holder.key} onChoose={onChoose} />{' '}
          {holder.value !== '' && (
            <span class="mono">
              <EscapedBytes value={holder.value} />
            </span>
          )}
        </p>
      )}
      {holders.length > 1 && <p class="quiet">{t.leases.waiting(holders.length - 1)}</p>}
    </li>
  );
}

function KeyLink({ name, onChoose }: { name: JsonBytes; onChoose: OnChoose }): JSX.Element {
  return (
    <button type="button" class="link mono" onClick={() => onChoose(name)}>
      <EscapedBytes value={name} />
    </button>
  );
}

function Leases({ readOnly, onChoose }: { readOnly: boolean; onChoose: OnChoose }): JSX.Element {
  const [after, setAfter] = useState<string>();
  const { value, error, reload } = usePolling(
    async (signal) => ({ ...(await callConsoleApi('leases', { after }, signal)), at: performance.now() / 1000 }),
    (found) => pollIntervalMs(found?.leases.length ?? 0),
    after,
  );
  const [revoking, setRevoking] = useState<Lease>();
  const now = useClockSeconds();
  // Leases do not end while the cluster has no leader, and nobody knows how they were renewed.
  const age = error === undefined ? Math.max(0, now - (value?.at ?? 0)) : undefined;
  return (
    <>
      <h2>{t.leases.title}</h2>
      {error !== undefined && <ErrorNotice error={error} denied={t.leases.denied} onAgain={reload} />}
      {value === undefined ? null : value.total === 0 ? (
        <p class="quiet">{t.leases.none}</p>
      ) : (
        <div class="scroll leases">
          <table>
            <thead>
              <tr>
                <th>{t.leases.id}</th>
                <th>{t.leases.left}</th>
                <th>{t.leases.keys}</th>
                <td />
              </tr>
            </thead>
            <tbody>
              {value?.leases.map((lease) => (
                <LeaseRow
                  key={lease.id}
                  lease={lease}
                  age={age}
                  onChoose={onChoose}
                  onRevoke={readOnly ? undefined : setRevoking}
                />
              ))}
            </tbody>
          </table>
        </div>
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

interface LeaseRowProps {
  readonly lease: Lease;
  /** Seconds since the lease was read; undefined if the cluster does not answer any more. */
  readonly age: number | undefined;
  readonly onChoose: OnChoose;
  readonly onRevoke: ((lease: Lease) => void) | undefined;
}

function LeaseRow({ lease, age, onChoose, onRevoke }: LeaseRowProps): JSX.Element {
  return (
    <tr>
      <td class="mono">{lease.id}</td>
      <td>
        {lease.ttl < 0
          ? t.key.expired
          : age === undefined
            ? t.leases.unknown
            : formatSecondsAsDuration(lease.ttl - age)}{' '}
        <span class="quiet">{t.leases.of(formatSecondsAsDuration(lease.granted))}</span>
      </td>
      <td>
        {lease.keys.map((key) => (
          <div key={jsonBytesMapKey(key)}>
            <KeyLink name={key} onChoose={onChoose} />
          </div>
        ))}
        {lease.keyCount > lease.keys.length && (
          <span class="quiet">{t.leases.moreKeys(lease.keyCount - lease.keys.length)}</span>
        )}
      </td>
      <td>
        {onRevoke !== undefined && (
          <button type="button" class="danger" onClick={() => onRevoke(lease)}>
            {t.leases.revoke}
          </button>
        )}
      </td>
    </tr>
  );
}

function RevokeDialog({ lease: { id, keys, keyCount }, onClose }: { lease: Lease; onClose: () => void }): JSX.Element {
  return (
    <ConfirmDialog
      title={`${t.leases.revoke}: ${id}`}
      about={t.operations['revoke-lease'].about}
      button={t.leases.revoke}
      danger
      run={async (gone) =>
        (await callConsoleApi('operate', { what: 'revoke-lease', lease: id, keys, keyCount }, gone)).text
      }
      onClose={onClose}
    >
      {keyCount > 0 && <KeyNameList keys={keys} total={keyCount} />}
    </ConfirmDialog>
  );
}
