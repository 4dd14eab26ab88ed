/** The menu of a folder or key in the tree. */
import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { AccessRange } from '../../protocol.ts';
import { KeyActionContext, type KeyActionScope } from '../batch/key-actions.tsx';
import { jsonPrefixRange, toDisplayString } from '../bytes.ts';
import { treeFirstPageSize } from './first-page-size.ts';
import { ActionMenu, type MenuItem, type ActionMenuProps } from '../menu.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';
import { containsRanges, isWholeKeyspace, isPrefixJsonRange, treeNodeRange, type KeyTreeNode } from './tree-node.ts';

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

/** @param ranges  the parts of the node that the user may read */
export function buildMenuItems(
  node: KeyTreeNode,
  { start, mayWrite }: KeyActionScope,
  ranges: readonly AccessRange[] = [treeNodeRange(node)],
): MenuItem[] {
  const { key, folder, within } = node;
  const isWhole = folder && containsRanges(ranges, [jsonPrefixRange(key)]);
  const isPrefix = isWhole && isPrefixJsonRange(within);
  const items: MenuItem[] = [];
  if (ranges.length > 0)
    items.push({ label: t.tree.export, run: () => void startDownload({ what: 'export', ranges }) });
  if (isPrefix) items.push({ label: t.compare.menu, run: () => start({ what: 'compare', prefix: key }) });
  if (!mayWrite) return items;
  if (folder && typeof key === 'string')
    items.unshift({ label: t.tree.newHere, run: () => start({ what: 'create', prefix: key }) });
  if (!folder || isPrefix)
    items.push(
      { label: t.tree.copy, run: () => start({ what: 'copy', from: key, one: !folder }) },
      { label: t.tree.move, run: () => start({ what: 'move', from: key, one: !folder }) },
    );
  if (folder && typeof key === 'string')
    items.push({ label: t.import.menu, run: () => start({ what: 'import', prefix: key }) });
  if (isWhole) items.push({ label: t.restore.menu, run: () => start({ what: 'restore', prefix: key }) });
  if (ranges.length > 0 && (!folder || !isWholeKeyspace(within)))
    items.push({ label: t.tree.delete, danger: true, run: () => start({ what: 'delete', ranges, one: !folder }) });
  return items;
}
