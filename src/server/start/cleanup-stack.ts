/** Functions that close what startup has opened. Shutdown calls them in reverse order. */
export type CleanupStack = (() => void | Promise<void>)[];
