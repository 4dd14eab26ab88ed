/** The menu of a folder or key in the tree. */
import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import type { KeyAction } from '../batch/key-actions.tsx';
import { toDisplayString } from '../bytes.ts';
import { treeFirstPageSize } from './first-page-size.ts';
import { ActionMenu, type MenuItem, type ActionMenuProps } from '../menu.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';
import { isWholeKeyspace, isPrefixJsonRange, treeNodeRange, type KeyTreeNode } from './tree-node.ts';

export interface TreeRowMenuProps {
  readonly node: KeyTreeNode;
  readonly place: ActionMenuProps['place'];
  /** Undefined if the user may not change anything. */
  readonly onAction: ((action: KeyAction) => void) | undefined;
  readonly onCompare: (prefix: JsonBytes) => void;
  /** Opens the dialog for jumping to a key in a long folder. */
  readonly onJump: (folder: KeyTreeNode) => void;
  readonly onClose: () => void;
}

export type PrefixActions = Pick<TreeRowMenuProps, 'onAction' | 'onCompare'>;

export function TreeRowMenu({ node, place, onJump, onClose, ...actions }: TreeRowMenuProps): JSX.Element {
  return (
    <ActionMenu
      label={t.tree.actions(toDisplayString(node.key))}
      items={[
        ...buildMenuItems(node, actions),
        ...(isLong(node) ? [{ label: t.tree.jump, run: () => onJump(node) }] : []),
      ]}
      place={place}
      onClose={onClose}
    />
  );
}

/** Whether a folder has more than its first page. */
const isLong = (node: KeyTreeNode): boolean => node.from !== undefined || (node.count ?? 0) > treeFirstPageSize;

export function buildMenuItems(node: KeyTreeNode, { onAction, onCompare }: PrefixActions): readonly MenuItem[] {
  const { key, folder, within } = node;
  const ranges = [treeNodeRange(node)];
  const items: MenuItem[] = [{ label: t.tree.export, run: () => void startDownload({ what: 'export', ranges }) }];
  if (folder && isPrefixJsonRange(within)) items.push({ label: t.compare.menu, run: () => onCompare(key) });
  if (onAction === undefined) return items;
  if (folder && typeof key === 'string')
    items.unshift({ label: t.tree.newHere, run: () => onAction({ what: 'create', prefix: key }) });
  if (!folder || isPrefixJsonRange(within))
    items.push(
      { label: t.tree.copy, run: () => onAction({ what: 'copy', from: key, one: !folder }) },
      { label: t.tree.move, run: () => onAction({ what: 'move', from: key, one: !folder }) },
    );
  if (folder && typeof key === 'string')
    items.push({ label: t.import.menu, run: () => onAction({ what: 'import', prefix: key }) });
  if (folder) items.push({ label: t.restore.menu, run: () => onAction({ what: 'restore', prefix: key }) });
  if (!folder || !isWholeKeyspace(within))
    items.push({ label: t.tree.delete, danger: true, run: () => onAction({ what: 'delete', ranges }) });
  return items;
}
