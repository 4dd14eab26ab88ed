/** Runs actions on keys and prefixes from all views, with one dialog at a time. */
import { createContext, type JSX } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { KeyBatchJobSummary, JsonBytes } from '../../protocol.ts';
import { jsonPrefixRange } from '../bytes.ts';
import { DeleteKeysDialog, type DeleteKeysDialogProps } from './delete-dialog.tsx';
import { EditorContext } from '../value/editor-host.tsx';
import { CopyMoveDialog, type CopyMoveDialogProps } from './copy-move-dialog.tsx';
import { CompareDialog } from './compare-dialog.tsx';
import { ImportDialog } from './import-dialog.tsx';
import { RestoreDialog } from './restore-dialog.tsx';
import { isKeyInAccessRanges, isKeyInJsonRange } from '../tree/tree-node.ts';

export type KeyAction =
  | { readonly what: 'create' | 'import'; readonly prefix: string }
  | { readonly what: 'compare'; readonly prefix: JsonBytes }
  | { readonly what: 'restore'; readonly prefix: JsonBytes; readonly revision?: number }
  | ({ readonly what: 'delete' } & Omit<DeleteKeysDialogProps, 'onClose'>)
  | ({ readonly what: 'copy' | 'move' } & Omit<CopyMoveDialogProps, 'what' | 'onClose'>);

export interface KeyActionScope {
  readonly start: (action: KeyAction) => void;
  /** Whether the user may change any key. If not, only a comparison can be started. */
  readonly mayWrite: boolean;
}

/** Lets the menus and bars of the keys view start an action. */
export const KeyActionContext = createContext<KeyActionScope>({ start: () => undefined, mayWrite: false });

export interface KeyActions {
  readonly start: (action: KeyAction) => void;
  /** The open dialog. */
  readonly dialog: JSX.Element;
}

export interface KeyActionsOptions {
  /** The key that is shown. */
  readonly chosen: JsonBytes | undefined;
  /** Called with the key to show; undefined if the selected key no longer exists. */
  readonly onChoose: (key: JsonBytes | undefined) => void;
  /** Called with the prefix to show. */
  readonly onPrefix: (prefix: JsonBytes) => void;
  /** Called after many keys were written or deleted. */
  readonly onDone: () => void;
  /** Called with a deletion, copy, rename, restore or import, whose undo is offered at once. */
  readonly onDeleted: (job: KeyBatchJobSummary) => void;
}

export function useKeyActions({ chosen, onChoose, onPrefix, onDone, onDeleted }: KeyActionsOptions): KeyActions {
  const [action, setAction] = useState<KeyAction>();
  const openEditor = useContext(EditorContext);
  const start = (next: KeyAction): void =>
    next.what === 'create'
      ? openEditor({ pair: undefined, prefix: next.prefix, onClose: (saved) => saved !== undefined && onChoose(saved) })
      : setAction(next);
  const close = (): void => setAction(undefined);
  const removed = (done: KeyBatchJobSummary | undefined): void => {
    applied(done);
    if (done?.batch.what === 'delete' && chosen !== undefined && isKeyInAccessRanges(chosen, done.batch.ranges))
      onChoose(undefined);
  };
  const applied = (job: KeyBatchJobSummary | undefined): void => {
    close();
    if (job === undefined) return;
    onDeleted(job);
    onDone();
  };
  const transferred = (job: KeyBatchJobSummary | undefined): void => {
    applied(job);
    if (job?.batch.what !== 'copy' && job?.batch.what !== 'move') return;
    const { what, from, to, one } = job.batch;
    if (job.done === 0) return;
    if (one) onChoose(to);
    else if (what === 'move' && (chosen === undefined || isKeyInJsonRange(chosen, jsonPrefixRange(from)))) onPrefix(to);
  };
  return {
    start,
    dialog: (
      <>
        {action?.what === 'delete' && <DeleteKeysDialog {...action} onClose={removed} />}
        {action?.what === 'import' && <ImportDialog prefix={action.prefix} onClose={applied} />}
        {action?.what === 'restore' && <RestoreDialog {...action} onClose={applied} />}
        {action?.what === 'compare' && <CompareDialog prefix={action.prefix} onClose={close} />}
        {(action?.what === 'copy' || action?.what === 'move') && <CopyMoveDialog {...action} onClose={transferred} />}
      </>
    ),
  };
}

/** Returns the parent prefix of a key, used to prefill a new key name. */
export function parentKeyPrefix(key: JsonBytes | undefined, separator: string): string {
  const at = typeof key === 'string' ? key.lastIndexOf(separator) : -1;
  return typeof key === 'string' && at >= 0 ? key.slice(0, at + separator.length) : '';
}
