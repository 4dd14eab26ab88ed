/** Keeps the folders and keys that are selected in the tree. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { KeyTreeModel } from './tree-model.ts';
import { treeNodeId, type KeyTreeNode } from './tree-node.ts';

export interface TreeSelection {
  readonly nodes: readonly KeyTreeNode[];
  has(node: KeyTreeNode): boolean;
  set(nodes: readonly KeyTreeNode[], on: boolean): void;
  clear(): void;
}

const nothing: ReadonlyMap<string, KeyTreeNode> = new Map();

/** Keeps the set of selected tree nodes. The selection is cleared when `model` changes. */
export function useTreeSelection(model: KeyTreeModel): TreeSelection {
  const [selected, setSelected] = useState(nothing);
  const clear = (): void => setSelected(nothing);
  useEffect(clear, [model]);
  return useMemo(
    () => ({
      nodes: [...selected.values()],
      has: (node) => selected.has(treeNodeId(node)),
      set: (nodes, on) =>
        setSelected((before) => {
          const next = new Map(before);
          for (const node of nodes) {
            if (on) next.set(treeNodeId(node), node);
            else next.delete(treeNodeId(node));
          }
          return next;
        }),
      clear,
    }),
    [selected],
  );
}
