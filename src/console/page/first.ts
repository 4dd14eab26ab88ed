/** Sends the first view's questions while the browser still parses the rest of the page. */
import { treeFirstPageSize } from './first-folder.ts';
import { storedKeySeparator } from './separator.ts';
import { prefetchRequest, consumeTokenFromUrl } from './server.ts';

const folder = { within: { start: '' }, prefix: '', separator: storedKeySeparator(), limit: treeFirstPageSize };
globalThis.firstAnswers = consumeTokenFromUrl().then(() => Promise.all([prefetchRequest('me', {}), prefetchRequest('folder', folder)]));
