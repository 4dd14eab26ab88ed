/** The menu of a folder or key in the tree. */
import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { KeyActionContext, type KeyActionScope } from '../batch/key-actions.tsx';
import { toDisplayString } from '../bytes.ts';
import { treeFirstPageSize } from './first-page-size.ts';
import { ActionMenu, type MenuItem, type ActionMenuProps } from '../menu.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';
import { isWholeKeyspace, isPrefixJsonRange, treeNodeRange, type KeyTreeNode } from './tree-node.ts';

export interface TreeRowMenuProps {
  readonly node: KeyTreeNode;
  readonly position: ActionMenuProps['position'];
  /** Opens the dialog for jumping to a key in a long folder. */
  readonly onJump: (folder: KeyTreeNode) => void;
  readonly onClose: () => void;
}

export function TreeRowMenu({ node, position, onJump, onClose }: TreeRowMenuProps): JSX.Element {
  const items = buildMenuItems(node, useContext(KeyActionContext));
  if (isLong(node)) items.push({ label: t.tree.jump, run: () => onJump(node) });
  return (
    <ActionMenu label={t.tree.actions(toDisplayString(node.key))} items={items} position={position} onClose={onClose} />
  );
}

/** Whether a folder has more than its first page. */
const isLong = (node: KeyTreeNode): boolean => node.from !== undefined || (node.count ?? 0) > treeFirstPageSize;

export function buildMenuItems(node: KeyTreeNode, { start, mayWrite }: KeyActionScope): MenuItem[] {
  const { key, folder, within } = node;
  const ranges = [treeNodeRange(node)];
  const items: MenuItem[] = [{ label: t.tree.export, run: () => void startDownload({ what: 'export', ranges }) }];
  if (folder && isPrefixJsonRange(within))
    items.push({ label: t.compare.menu, run: () => start({ what: 'compare', prefix: key }) });
  if (!mayWrite) return items;
  if (folder && typeof key === 'string')
    items.unshift({ label: t.tree.newHere, run: () => start({ what: 'create', prefix: key }) });
  if (!folder || isPrefixJsonRange(within))
    items.push(
      { label: t.tree.copy, run: () => start({ what: 'copy', from: key, one: !folder }) },
      { label: t.tree.move, run: () => start({ what: 'move', from: key, one: !folder }) },
    );
  if (folder && typeof key === 'string')
    items.push({ label: t.import.menu, run: () => start({ what: 'import', prefix: key }) });
  if (folder) items.push({ label: t.restore.menu, run: () => start({ what: 'restore', prefix: key }) });
  if (!folder || !isWholeKeyspace(within))
    items.push({ label: t.tree.delete, danger: true, run: () => start({ what: 'delete', ranges }) });
  return items;
}
