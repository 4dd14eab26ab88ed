/**
 * Keeps the editor outside the views, which are removed when a session or a permission ends. Unsaved text is the
 * user's own work, and outlasts both.
 */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useCallback, useState } from 'preact/hooks';
import { useLatest } from '../listeners.ts';
import { openRoute } from '../route.ts';
import { EditDialog, type EditDialogProps } from './edit-dialog.tsx';

type EditRequest = Pick<EditDialogProps, 'pair' | 'prefix' | 'onClose'>;

/** Opens the editor. */
export const EditorContext = createContext<(request: EditRequest) => void>(() => undefined);

export interface EditorHostProps {
  /** How often the session or a permission has ended. */
  readonly losses: number;
  /** Hides the editor, until its user has logged in again. */
  readonly isLoggedOut: boolean;
  readonly children: ComponentChildren;
}

export function EditorHost({ losses, isLoggedOut, children }: EditorHostProps): JSX.Element {
  const [edit, setEdit] = useState<EditRequest & { readonly losses: number }>();
  const latest = useLatest(losses);
  const open = useCallback((request: EditRequest) => setEdit({ ...request, losses: latest.current }), []);
  return (
    <EditorContext.Provider value={open}>
      {children}
      {edit !== undefined && (
        <EditDialog
          {...edit}
          hidden={isLoggedOut}
          closesIfUnchanged={edit.losses !== losses}
          onClose={(saved) => {
            setEdit(undefined);
            if (edit.losses === latest.current) edit.onClose(saved);
            // The view that opened the editor is gone.
            else if (saved !== undefined) openRoute({ view: 'keys', key: saved });
          }}
        />
      )}
    </EditorContext.Provider>
  );
}
