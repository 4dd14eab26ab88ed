/** Prefetches the first view's data while the browser is still parsing the rest of the page. */
import { treeFirstPageSize } from './tree/first-page-size.ts';
import { storedKeySeparator } from './tree/separator.ts';
import { prefetchRequest, consumeTokenFromUrl } from './api-client.ts';
import { initTheme } from './theme.ts';

initTheme();
const folder = { within: { start: '' }, prefix: '', separator: storedKeySeparator(), limit: treeFirstPageSize };
globalThis.firstAnswers = consumeTokenFromUrl().then(() =>
  Promise.all([prefetchRequest('me', {}), prefetchRequest('folder', folder)]),
);
