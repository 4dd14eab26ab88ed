/** Sets, changes or removes the TTL of a key, unless the key was modified concurrently. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonKeyValue } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { toDisplayString } from '../bytes.ts';
import { Dialog, ErrorNotice, Notice, useAction, useUnmountSignal } from '../components.tsx';
import { Form, FormFooter } from '../controls.tsx';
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
  const save = async ({ key, modRevision }: JsonKeyValue): Promise<void> => {
    const answer = await callConsoleApi(
      'setExpiry',
      { key, expected: modRevision, ...parseKeyExpiry(life) },
      unmounted,
    );
    if (answer.saved) return onClose();
    setCurrent(answer.pair);
    // A second Enter must not confirm a change that the user has not read.
    if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
  };
  const isChanged = current !== undefined && current !== pair;
  return (
    <Dialog title={`${t.expiry.title}: ${toDisplayString(pair.key)}`} onClose={onClose}>
      <Form onSubmit={() => current !== undefined && attempt(() => save(current))}>
        {isChanged && (
          <>
            <Notice kind="bad">{t.expiry.conflict(current.modRevision)}</Notice>
            <DiffView name={pair.key} before={pair.value} after={current.value} />
          </>
        )}
        {current === undefined ? (
          <Notice kind="bad">{t.expiry.deleted}</Notice>
        ) : (
          <>
            <p>{current.lease === '' ? t.expiry.unleased : t.expiry.leased(current.lease)}</p>
            <div class="bar">
              <KeyExpiryFields life={life} onChange={setLife} />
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
        />
      </Form>
    </Dialog>
  );
}
