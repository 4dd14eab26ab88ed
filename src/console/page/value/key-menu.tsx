/** The menu of the chosen key, with its less common actions. */
import type { JSX } from 'preact';
import { useContext, useRef, useState } from 'preact/hooks';
import { type ConsoleParams, type JsonBytes, type JsonKeyValue, consoleRequestBytesMax } from '../../protocol.ts';
import { KeyActionContext } from '../batch/key-actions.tsx';
import { encodeJsonBytes, formatByteSize } from '../bytes.ts';
import { MenuButton, type MenuItem } from '../menu.tsx';
import { ExpiryDialog } from './expiry-dialog.tsx';
import { WriteReview } from './write-review.tsx';
import { startDownload } from '../api-client.ts';
import { Dialog, Notice } from '../components.tsx';
import { t } from '../texts.ts';

export interface KeyMenuProps {
  readonly name: JsonBytes;
  /** The key-value pair as the page shows it; undefined if the key does not exist. */
  readonly pair: JsonKeyValue | undefined;
  readonly readOnly: boolean;
  readonly onWritten: () => void;
}

interface ChosenFile {
  readonly title: string;
  /** Size of the save request, bytes. */
  readonly sent: number;
  /** The file's content; undefined if the save request would be too large. */
  readonly value: JsonBytes | undefined;
}

/** Size of the request that saves a value. It is larger than the value, since binary data is sent as base64. */
function sentBytes(key: JsonBytes, value: JsonBytes): number {
  const question: ConsoleParams<'save'> = { key, value, expected: Number.MAX_SAFE_INTEGER };
  return new Blob([JSON.stringify(question)]).size;
}

export function KeyMenu({ name, pair, readOnly, onWritten }: KeyMenuProps): JSX.Element {
  const { start } = useContext(KeyActionContext);
  const input = useRef<HTMLInputElement>(null);
  const [file, setFile] = useState<ChosenFile>();
  /** The pair whose TTL is being changed, as the user saw it. */
  const [expiring, setExpiring] = useState<JsonKeyValue>();
  const read = async (): Promise<void> => {
    const [chosen] = input.current?.files ?? [];
    if (chosen === undefined) return;
    const title = `${t.key.upload}: ${chosen.name}`;
    const value =
      chosen.size > consoleRequestBytesMax ? undefined : encodeJsonBytes(new Uint8Array(await chosen.arrayBuffer()));
    const sent = value === undefined ? chosen.size : sentBytes(name, value);
    setFile({ title, sent, value: sent > consoleRequestBytesMax ? undefined : value });
  };
  const close = (): void => {
    setFile(undefined);
    // Allows the same file to be chosen again.
    if (input.current !== null) input.current.value = '';
  };
  const items: MenuItem[] = [];
  if (pair !== undefined)
    items.push({ label: t.key.download, run: () => void startDownload({ what: 'value', key: name }) });
  if (!readOnly) items.push({ label: t.key.upload, run: () => input.current?.click() });
  if (!readOnly && pair !== undefined)
    items.push(
      { label: t.expiry.menu, run: () => setExpiring(pair) },
      { label: t.tree.copy, run: () => start({ what: 'copy', from: name, one: true }) },
      { label: t.tree.move, run: () => start({ what: 'move', from: name, one: true }) },
    );
  return (
    <>
      {items.length > 0 && <MenuButton label={t.key.more} items={items} />}
      <input ref={input} type="file" hidden aria-label={t.key.upload} onChange={() => void read()} />
      {expiring !== undefined && (
        <ExpiryDialog
          pair={expiring}
          onClose={() => {
            setExpiring(undefined);
            onWritten();
          }}
        />
      )}
      {file !== undefined && (
        <Dialog wide title={file.title} onClose={close}>
          {file.value === undefined ? (
            <Notice kind="bad">
              {t.key.tooLarge(formatByteSize(file.sent), formatByteSize(consoleRequestBytesMax))}
            </Notice>
          ) : (
            <WriteReview
              name={name}
              seen={pair}
              value={file.value}
              stale
              onDone={() => {
                close();
                onWritten();
              }}
            />
          )}
        </Dialog>
      )}
    </>
  );
}
