/** A row of the tree: a folder, a key, or a placeholder before or after the loaded entries. */
import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { stripKeyPrefix, toDisplayString } from '../bytes.ts';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';
import type { KeyTreeRow } from './tree-model.ts';
import { isWholeKeyspace, isPrefixJsonRange, type KeyTreeNode } from './tree-node.ts';

/** Height of a row, in pixels. Must match the style sheet. */
export const treeRowHeightPx = 28;

export interface SiblingPosition {
  /** The row's 1-based position in its folder; undefined if the number of preceding entries is unknown. */
  readonly at: number | undefined;
  /** The number of entries in the folder; -1 if not all of them are loaded. */
  readonly of: number;
}

export interface TreeRowProps {
  readonly row: KeyTreeRow;
  readonly index: number;
  /** The position among the folder's entries. Screen readers need it, since only visible rows are in the DOM. */
  readonly position: SiblingPosition;
  readonly prefix: JsonBytes;
  readonly active: boolean;
  readonly chosen: boolean;
  readonly selected: boolean;
  readonly onClick: () => void;
  readonly onToggle: () => void;
  readonly onSelect: (range: boolean) => void;
  /** Opens the row's menu at a viewport position. */
  readonly onMenu: (point: { readonly x: number; readonly y: number }) => void;
}

export function TreeRow({
  row,
  index,
  position,
  prefix,
  active,
  chosen,
  selected,
  onClick,
  onToggle,
  onSelect,
  onMenu,
}: TreeRowProps): JSX.Element {
  const { node, kind } = row;
  const depth = node.depth + (kind === 'node' ? 0 : 1);
  const item = {
    id: `row-${index}`,
    role: 'treeitem',
    'aria-level': depth + 1,
    'aria-posinset': position.at,
    'aria-setsize': position.of,
    style: { top: `${index * treeRowHeightPx}px`, paddingLeft: `${1.7 + depth}rem` },
    onClick,
  } as const;
  if (kind !== 'node')
    return (
      <div {...item} class={`row quiet ${active ? 'active' : ''}`}>
        {kind === 'empty' ? t.tree.empty : kind === 'earlier' ? t.tree.earlier : (node.error ?? t.tree.more)}
      </div>
    );
  const marked = node.markedUntil > performance.now();
  const classes = [
    'row',
    node.folder ? 'folder' : 'leaf',
    active && 'active',
    chosen && 'chosen',
    selected && 'selected',
    marked && 'marked',
  ];
  const whole = isWholeKeyspace(node.within) && node.folder;
  return (
    <div
      {...item}
      class={classes.filter(Boolean).join(' ')}
      aria-selected={selected}
      // Label the row by its name and count only. Otherwise screen readers would also read out its checkbox and menu.
      aria-labelledby={`name-${index} count-${index}`}
      {...(node.folder ? { 'aria-expanded': node.open } : {})}
      onContextMenu={(event) => {
        event.preventDefault();
        onMenu({ x: event.clientX, y: event.clientY });
      }}
    >
      <span
        class="twist"
        aria-hidden="true"
        onClick={(event) => {
          if (!node.folder) return;
          event.stopPropagation();
          onToggle();
        }}
      >
        {node.folder ? (node.open ? '▾' : '▸') : ''}
      </span>
      {!whole && (
        <input
          type="checkbox"
          class="pick"
          tabIndex={-1}
          checked={selected}
          aria-label={t.tree.select(toDisplayString(node.key))}
          onClick={(event) => {
            event.stopPropagation();
            onSelect(event.shiftKey);
          }}
        />
      )}
      <span class="name" id={`name-${index}`}>
        <NodeName node={node} prefix={prefix} />
      </span>{' '}
      {node.folder && node.count !== undefined && node.count >= 0 && (
        <span class="count" id={`count-${index}`}>
          {formatThousands(node.count)}
        </span>
      )}
      <button
        type="button"
        class="plain actions"
        tabIndex={-1}
        aria-label={t.tree.actions(toDisplayString(node.key))}
        onClick={(event) => {
          event.stopPropagation();
          const { left, bottom } = event.currentTarget.getBoundingClientRect();
          onMenu({ x: left, y: bottom });
        }}
      >
        ⋯
      </button>
    </div>
  );
}

function NodeName({ node, prefix }: { node: KeyTreeNode; prefix: JsonBytes }): JSX.Element {
  const { within, folder, parent, key } = node;
  if (parent !== undefined) {
    const name = stripKeyPrefix(key, prefix);
    return name === '' ? <i>{t.tree.ownKey}</i> : <EscapedBytes value={name} />;
  }
  if (!folder || isPrefixJsonRange(within)) return <EscapedBytes value={key} />;
  if (isWholeKeyspace(within)) return <>{t.tree.root}</>;
  return (
    <>
      <EscapedBytes value={within.start} /> … {within.end !== undefined && <EscapedBytes value={within.end} />}
    </>
  );
}
