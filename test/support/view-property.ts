/**
 * A property test for views, the client's live local copies of a prefix. Under random writes, compactions and faults, a
 * view must equal the store's content at the view's revision.
 */
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { type Client, op, type View } from '../../src/client/index.ts';
import { random } from './random.ts';
import { until } from './wait.mjs';

export interface ViewFixture {
  /** The client that makes the writes and reads the expected content. */
  readonly client: Client;
  /** The clients under test. A view is opened on each. */
  readonly readers: readonly Client[];
  /** Each function injects a fault into the member with the given index, and returns a function that heals it. */
  readonly faults: readonly ((member: number) => Promise<() => Promise<unknown>>)[];
}

type Content = Record<string, string>;

export async function checkViews(
  { client, readers, faults }: ViewFixture,
  seed: number,
  rounds: number,
): Promise<void> {
  const next = random(seed);
  const below = (n: number): number => Math.floor(next() * n);
  const retry = <T>(call: () => Promise<T>): Promise<T> =>
    until('an answer', () => call().catch(() => undefined), 60_000);
  const options = { timeoutMs: 1000 };

  /** The keys under the prefix at each revision. They are read from the store before each compaction. */
  const history = new Map<number, Content>();
  let recorded = 0;
  const record = async (): Promise<number> => {
    const { revision: newest } = (await retry(() => client.get('v/', options))).header;
    for (recorded ||= newest - 1; recorded < newest;) {
      const revision = ++recorded;
      history.set(revision, Object.fromEntries(await retry(() => client.listText('v/', { ...options, revision }))));
    }
    return newest;
  };
  await record();

  const shown: { readonly reader: number; readonly revision: number; readonly content: Content }[] = [];
  const views: View<string>[] = [];
  const note = (reader: number): void => {
    const view = views[reader];
    if (view !== undefined) shown.push({ reader, revision: view.revision, content: Object.fromEntries(view) });
  };
  for (const [i, reader] of readers.entries()) views.push(await reader.view('v/', { onChange: () => note(i) }));

  const write = async (): Promise<void> => {
    const keys = new Set(Array.from({ length: 1 + below(4) }, () => `${below(5) === 0 ? 'w' : 'v'}/${below(12)}`));
    const ops =
      below(15) === 0
        ? [op.delete('v/1', { prefix: true })]
        : [...keys].map((k) => (below(3) === 0 ? op.delete(k) : op.put(k, String(below(4)))));
    // Errors can be ignored, since the expected history is read back from the store.
    await client
      .txn()
      .then(...ops)
      .commit(options)
      .catch(() => undefined);
    views.forEach((_, i) => note(i));
  };

  for (let round = 0; round < rounds; round++) {
    const end = await faults[round % faults.length]!(below(3));
    for (let n = 5 + below(20); n > 0; n--) await write();
    const revision = await record();
    if (below(3) > 0) await client.compact(revision, options).catch(() => undefined);
    await end();
    for (let n = below(5); n > 0; n--) await write();
    const newest = await record();
    await Promise.all(views.map((view) => view.waitFor(newest, { signal: AbortSignal.timeout(60_000) })));
    views.forEach((_, i) => note(i));
  }
  await until('the views to be current', () => views.every((view) => !view.stale));
  for (const view of views) view.close();
  await record();

  const wrong = shown.filter(({ revision, content }) => !isDeepStrictEqual(content, history.get(revision)));
  expect(wrong.slice(0, 3), `TSETCD_SEED=${seed}`).toEqual([]);
  for (const i of views.keys()) {
    const revisions = shown.filter(({ reader }) => reader === i).map(({ revision }) => revision);
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
    expect(new Set(revisions).size).toBeGreaterThan(rounds);
  }
}
