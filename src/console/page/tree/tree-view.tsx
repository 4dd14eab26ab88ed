/**
 * Shows the tree of keys. The page contains only the visible rows, so that a folder with 100,000
 * keys scrolls like one with ten.
 */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JsonBytes } from '../../protocol.ts';
import { useActiveRow, useRowSelection } from './active-row.ts';
import { jsonBytesEqual, jsonBytesMapKey } from '../bytes.ts';
import type { TreeSelection } from './selection.ts';
import { t } from '../texts.ts';
import type { KeyTreeRow, KeyTreeModel } from './tree-model.ts';
import { sortedInsertionIndex, type KeyTreeNode } from './tree-node.ts';
import { type SiblingPosition, treeRowHeightPx, TreeRow } from './tree-row.tsx';
import { useVisibleRows } from './visible-rows.ts';

/** Distance between the edge of the tree and a menu opened with the keyboard, in pixels. */
const menuIndent = 60;
/** The next page is loaded when this many rows are left below the visible ones. */
const loadAheadRows = 100;

export interface TreeViewProps {
  readonly model: KeyTreeModel;
  readonly chosen: JsonBytes | undefined;
  /** The prefix whose table is shown. */
  readonly prefix: JsonBytes | undefined;
  readonly onPrefix: (prefix: JsonBytes) => void;
  readonly selection: TreeSelection;
  readonly onChoose: (key: JsonBytes) => void;
  readonly onMenu: (node: KeyTreeNode, position: { readonly x: number; readonly y: number }) => void;
}

export function TreeView({ model, chosen, prefix, onPrefix, selection, onChoose, onMenu }: TreeViewProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useRedraw(model);
  const { rows } = model;
  const [first, last] = useVisibleRows(box, rows.length, treeRowHeightPx);
  useEffect(() => loadAround(model, first, last));
  const [active, setActive] = useActiveRow(rows);
  const select = useRowSelection(rows, selection);
  const chosenId = chosen === undefined ? '' : jsonBytesMapKey(chosen);
  useEffect(() => {
    if (chosen !== undefined) void model.reveal(chosen);
  }, [model, chosenId]);
  useEffect(() => {
    if (prefix !== undefined && prefix !== '') void model.reveal(prefix, 'prefix');
  }, [model, jsonBytesMapKey(prefix ?? '')]);
  useLayoutEffect(() => {
    const wanted = model.takeScrollTarget();
    if (wanted < 0) return;
    setActive(wanted);
    scrollToRow(box.current, wanted);
  });
  const isShown = (node: KeyTreeNode): boolean =>
    node.folder
      ? prefix !== undefined && jsonBytesEqual(model.prefixOf(node), prefix)
      : chosenId === jsonBytesMapKey(node.key);
  const choose = (row: KeyTreeRow | undefined): void => {
    if (row?.kind === 'more') void model.more(row.node);
    if (row?.kind === 'earlier') void model.jump(row.node, undefined);
    if (row?.kind !== 'node') return;
    if (!row.node.folder) return onChoose(row.node.key);
    // Clicking an open folder first shows its table; it closes only if its table is already shown.
    if (!row.node.open || isShown(row.node)) toggle(model, row.node);
    onPrefix(model.prefixOf(row.node));
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const row = rows[active];
    const to = rowAfterKeyPress(event.key, active, rows, pageRows(box.current));
    if (to !== undefined) {
      setActive(to);
      scrollToRow(box.current, to);
    } else if ((event.key === 'ContextMenu' || event.key === 'm') && row?.kind === 'node') {
      const { left, top } =
        event.currentTarget instanceof Element ? event.currentTarget.getBoundingClientRect() : { left: 0, top: 0 };
      onMenu(row.node, {
        x: left + menuIndent,
        y: top + (active + 1) * treeRowHeightPx - (box.current?.scrollTop ?? 0),
      });
    } else if (event.key === 'Enter') choose(row);
    else if (event.key === ' ') select(active, event.shiftKey);
    else if (row?.kind !== 'node' || !fold(model, row.node, event.key)) return;
    event.preventDefault();
  };
  return (
    <div
      ref={box}
      class="tree"
      role="tree"
      aria-label={t.tree.label}
      aria-multiselectable="true"
      tabIndex={0}
      aria-activedescendant={`row-${active}`}
      onKeyDown={onKeyDown}
    >
      <div class="tree-rows" style={{ height: `${rows.length * treeRowHeightPx}px` }}>
        {rows.slice(first, last).map((row, i) => (
          <TreeRow
            // Keyed by node, so that a row that moves under the pointer does not receive a click that started on
            // another.
            key={`${row.kind}${row.node.id}`}
            row={row}
            index={first + i}
            position={positionOf(model, row)}
            prefix={row.node.parent === undefined ? '' : model.prefixOf(row.node.parent)}
            active={first + i === active}
            chosen={row.kind === 'node' && isShown(row.node)}
            selected={row.kind === 'node' && selection.has(row.node)}
            onClick={() => {
              setActive(first + i);
              choose(row);
            }}
            onToggle={() => toggle(model, row.node)}
            onSelect={(range) => select(first + i, range)}
            onMenu={(position) => {
              setActive(first + i);
              onMenu(row.node, position);
            }}
          />
        ))}
      </div>
    </div>
  );
}

function positionOf({ roots }: KeyTreeModel, { kind, node }: KeyTreeRow): SiblingPosition {
  const folder = kind === 'node' ? node.parent : node;
  if (folder === undefined) return { at: roots.indexOf(node) + 1, of: roots.length };
  const { children = [], from, next } = folder;
  if (kind === 'empty') return { at: 1, of: 1 };
  const isWhole = from === undefined && next === undefined && folder.children !== undefined;
  const at = kind === 'node' ? sortedInsertionIndex(children, node.key) : children.length;
  return { at: from === undefined ? at + 1 : undefined, of: isWhole ? children.length : -1 };
}

/** Draws the tree again when its model has changed. */
function useRedraw(model: KeyTreeModel): void {
  const [, draw] = useState(0);
  useEffect(() => {
    model.onChange = () => draw((n) => n + 1);
    draw((n) => n + 1);
    return () => {
      model.onChange = undefined;
    };
  }, [model]);
}

/** Counts the visible folders, repeats reads that missed changes, and loads the next page. */
function loadAround(model: KeyTreeModel, first: number, last: number): void {
  const { rows } = model;
  void model.count(rows.slice(first, last).flatMap((r) => (r.kind === 'node' ? [r.node] : [])));
  model.refresh(rows.slice(first, last));
  const ahead = rows.slice(first, last + loadAheadRows).find((r) => r.kind === 'more');
  if (ahead !== undefined && ahead.node.error === undefined) void model.more(ahead.node);
}

/** Returns the row that a pressed key moves to; undefined if it does not move. */
function rowAfterKeyPress(key: string, active: number, rows: readonly KeyTreeRow[], page: number): number | undefined {
  const row = rows[active];
  const node = row?.kind === 'node' ? row.node : undefined;
  if (key === 'ArrowLeft') {
    if (node?.parent === undefined || node.open) return undefined;
    return rows.findIndex((r) => r.kind === 'node' && r.node === node.parent);
  }
  const moves: Partial<Record<string, number | undefined>> = {
    ArrowDown: active + 1,
    ArrowUp: active - 1,
    ArrowRight: node?.open === true ? active + 1 : undefined,
    Home: 0,
    End: rows.length - 1,
    PageDown: active + page,
    PageUp: active - page,
  };
  const to = moves[key];
  return to === undefined ? undefined : Math.max(0, Math.min(rows.length - 1, to));
}

/**
 * Opens a folder with the right arrow, and closes it with the left one.
 * @returns whether the key has a meaning for this node
 */
function fold(model: KeyTreeModel, node: KeyTreeNode, key: string): boolean {
  const opens = key === 'ArrowRight' && node.folder;
  if (opens) void model.open(node);
  if (key === 'ArrowLeft' && node.open) model.close(node);
  return opens || key === 'ArrowLeft';
}

function toggle(model: KeyTreeModel, folder: KeyTreeNode): void {
  if (folder.open) model.close(folder);
  else void model.open(folder);
}

/** The number of rows that Page Up and Page Down move by. */
function pageRows(box: HTMLDivElement | null): number {
  return Math.max(1, Math.floor((box?.clientHeight ?? 0) / treeRowHeightPx) - 1);
}

/** Scrolls just far enough to make a row visible. */
function scrollToRow(box: HTMLDivElement | null, index: number): void {
  if (box === null) return;
  const top = index * treeRowHeightPx;
  if (top < box.scrollTop) box.scrollTop = top;
  else if (top + treeRowHeightPx > box.scrollTop + box.clientHeight)
    box.scrollTop = top + treeRowHeightPx - box.clientHeight;
}
