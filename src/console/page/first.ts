/** Prefetches the first view's data while the browser is still parsing the rest of the page. */
import { treeFirstPageSize } from './tree/first-page-size.ts';
import { storedKeySeparator } from './tree/separator.ts';
import { prefetchRequest, consumeTokenFromUrl } from './api-client.ts';
import { initTheme } from './theme.ts';

initTheme();
globalThis.firstAnswers = consumeTokenFromUrl().then(async () => {
  const me = await prefetchRequest('me', {});
  if (me?.admin !== true) return;
  const separator = storedKeySeparator();
  await prefetchRequest('folder', { within: { start: '' }, prefix: '', separator, limit: treeFirstPageSize });
});
