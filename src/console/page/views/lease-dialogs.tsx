/** Confirms the revocation of a lease, chosen in the table of leases or on a lock's card. */
import type { JSX } from 'preact';
import type { LeaseSummary, LockSummary } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { DeleteKeysDialog } from '../batch/delete-dialog.tsx';
import { KeyNameList } from '../batch/key-name-list.tsx';
import { toDisplayString } from '../bytes.ts';
import { ConfirmDialog, Dialog, ErrorNotice, usePolling } from '../components.tsx';
import { t } from '../texts.ts';
import { useOperationCheck } from './operation-check.tsx';

export interface RevokeDialogProps {
  readonly lease: LeaseSummary;
  readonly texts?: Readonly<Record<'title' | 'about' | 'button', string>>;
  readonly onClose: () => void;
}

export function RevokeDialog({ lease: { id, keys, keyCount }, texts, onClose }: RevokeDialogProps): JSX.Element {
  const operation = { what: 'revoke-lease', lease: id, keys, keyCount } as const;
  const { notices } = useOperationCheck(operation);
  return (
    <ConfirmDialog
      title={`${t.leases.revoke}: ${id}`}
      about={t.operations['revoke-lease'].about}
      button={t.leases.revoke}
      {...texts}
      danger
      run={async (removed) => (await callConsoleApi('operate', operation, removed)).text}
      onClose={onClose}
    >
      {keyCount > 0 && <KeyNameList keys={keys} total={keyCount} />}
      {notices}
    </ConfirmDialog>
  );
}

export interface FreeLockDialogProps {
  readonly holder: LockSummary['holders'][number];
  readonly onClose: () => void;
}

/** Revokes the holder's lease, since the holder notices that. A leftover key has none, and is deleted. */
export function FreeLockDialog({ holder: { key, lease }, onClose }: FreeLockDialogProps): JSX.Element | null {
  const { value, error } = usePolling(
    async (signal) => (lease === '' ? undefined : callConsoleApi('lease', { id: lease }, signal)),
    0,
  );
  const title = `${t.leases.free}: ${toDisplayString(key)}`;
  if (lease === '') return <DeleteKeysDialog ranges={[{ start: key, single: true }]} onClose={onClose} />;
  if (value !== undefined)
    return (
      <RevokeDialog
        lease={value}
        texts={{ title, about: t.leases.freeAbout, button: t.leases.free }}
        onClose={onClose}
      />
    );
  return error === undefined ? null : (
    <Dialog title={title} onClose={onClose}>
      <ErrorNotice error={error} />
    </Dialog>
  );
}
