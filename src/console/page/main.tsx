import { render } from 'preact';
import { App } from './app.tsx';
import { t } from './texts.ts';

/**
 * The first drawing waits this long for the first answers, ms, so that the page is not drawn empty
 * first.
 */
const prefetchWaitMs = 150;

document.title = t.title;
void Promise.race([globalThis.firstAnswers, new Promise((resolve) => setTimeout(resolve, prefetchWaitMs))]).then(() =>
  render(<App />, document.body),
);
