/** Returns the separator chosen in this browser. The prefetch request and the tree must use the same value. */
export const storedKeySeparator = (): string => localStorage.getItem('separator') ?? '/';
