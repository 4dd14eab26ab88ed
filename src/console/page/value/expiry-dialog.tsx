/** Sets, changes or removes the TTL of a key, unless the key was modified concurrently. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonKeyValue } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { toDisplayString } from '../bytes.ts';
import { Dialog, dropFocus, ErrorNotice, Notice, useAction, useUnmountSignal } from '../components.tsx';
import { Form, FormFooter } from '../controls.tsx';
import { isLeaseTakenError } from '../request-error.ts';
import { t } from '../texts.ts';
import { DiffView } from './diff-view.tsx';
import { type KeyExpiry, KeyExpiryFields, parseKeyExpiry } from './key-expiry-fields.tsx';

export interface ExpiryDialogProps {
  /** The key-value pair that the user saw. */
  readonly pair: JsonKeyValue;
  readonly onClose: () => void;
}

export function ExpiryDialog({ pair, onClose }: ExpiryDialogProps): JSX.Element {
  /** After a concurrent change, the newer pair; undefined if the key was deleted. */
  const [current, setCurrent] = useState<JsonKeyValue | undefined>(pair);
  const [life, setLife] = useState<KeyExpiry>({ kind: 'time', text: '' });
  const { isBusy, error, attempt } = useAction();
  const unmounted = useUnmountSignal();
  /** The choice that was last sent. A confirmation applies only to that. */
  const [sent, setSent] = useState<KeyExpiry>();
  const save = async ({ key, modRevision }: JsonKeyValue, shareLease = false): Promise<void> => {
    setSent(life);
    const answer = await callConsoleApi(
      'setExpiry',
      { key, expected: modRevision, ...parseKeyExpiry(life), shareLease },
      unmounted,
    );
    if (answer.saved) return onClose();
    setCurrent(answer.pair);
    // A second Enter must not confirm a change that the user has not read.
    dropFocus();
  };
  const isChanged = current !== undefined && current !== pair;
  return (
    <Dialog title={`${t.expiry.title}: ${toDisplayString(pair.key)}`} onClose={onClose}>
      <Form onSubmit={() => current !== undefined && attempt(() => save(current))}>
        {isChanged && (
          <>
            <Notice kind="bad">{t.expiry.conflict(current.modRevision)}</Notice>
            <DiffView
              name={pair.key}
              before={pair.value}
              after={current.value}
              leases={{ before: pair.lease, after: current.lease }}
            />
          </>
        )}
        {current === undefined ? (
          <Notice kind="bad">{t.expiry.deleted}</Notice>
        ) : (
          <>
            <p>{current.lease === '' ? t.expiry.unleased : t.expiry.leased(current.lease)}</p>
            <div class="bar">
              <KeyExpiryFields life={life} onChange={setLife} autoFocus />
            </div>
          </>
        )}
        <ErrorNotice error={error} />
        <FormFooter
          close={current === undefined || isBusy ? t.close : t.cancel}
          onClose={onClose}
          submit={current === undefined ? undefined : isChanged ? t.expiry.saveAnyway : t.edit.save}
          danger={isChanged}
          disabled={isBusy}
        >
          {isLeaseTakenError(error) && sent === life && current !== undefined && (
            <button type="button" class="danger" disabled={isBusy} onClick={() => attempt(() => save(current, true))}>
              {t.life.share}
            </button>
          )}
        </FormFooter>
      </Form>
    </Dialog>
  );
}
