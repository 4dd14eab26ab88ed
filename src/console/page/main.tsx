import { render } from 'preact';
import { App } from './app.tsx';
import { t } from './texts.ts';

/** How long the first render waits for the prefetched responses, ms, so that the page does not flash empty. */
const prefetchWaitMs = 150;

document.title = t.title;
void Promise.race([globalThis.firstAnswers, new Promise((resolve) => setTimeout(resolve, prefetchWaitMs))]).then(() =>
  render(<App />, document.body),
);
