/** Functions that close what a start has opened; a stop calls them in reverse order. */
export type CleanupStack = (() => void | Promise<void>)[];
