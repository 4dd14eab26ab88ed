/** Number of entries in a folder's first page. The prefetch request and the tree must use the same value. */
export const treeFirstPageSize = 200;
