/** Entries of a folder's first page. The early question and the tree must agree on it. */
export const treeFirstPageSize = 200;
