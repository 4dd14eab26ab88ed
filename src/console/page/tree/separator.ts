/**
 * Returns the separator that was chosen in this browser. The early question and the tree must agree
 * on it.
 */
export const storedKeySeparator = (): string => localStorage.getItem('separator') ?? '/';
