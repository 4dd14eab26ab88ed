// Tests the requests of the mirror's Syncer: it reads all pages at one revision, then watches for later changes.
import { beforeEach, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { Syncer, type SyncerOptions } from '../../../src/client/mirror.ts';
import { ScriptedLayer } from './scripted-layer.ts';

let script: ScriptedLayer<object, object>;
let client: Client;
beforeEach(() => {
  script = new ScriptedLayer();
  client = new Client(script.layer);
});

const page = (revision: number, more: boolean, ...keys: string[]): object => ({
  header: { revision },
  kvs: keys.map((key) => ({ key: Buffer.from(key) })),
  more,
});
type Range = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
const text = ({ key, rangeEnd }: Range): string => `${String(Buffer.from(key))} to ${String(Buffer.from(rangeEnd))}`;
/** Runs the initial sync, and returns the requested ranges, each with its revision and limit. */
async function base(options: SyncerOptions): Promise<{ syncer: Syncer; asked: unknown[]; pages: number }> {
  const syncer = new Syncer(client, options);
  let pages = 0;
  for await (const _ of syncer.base()) pages++;
  const asked = script.calls.map(({ request }) => {
    const range = request as Range & { readonly revision: number; readonly limit: number };
    return [text(range), range.revision, range.limit];
  });
  return { syncer, asked, pages };
}

it("Syncer reads later pages at the first page's revision, then watches from the next one", async () => {
  script.answers.push(page(9, true, 'p/a', 'p/b'), page(12, false, 'p/c'));
  const { syncer, asked, pages } = await base({ prefix: 'p/' });
  expect(asked).toEqual([
    ['p/ to p0', 0, 1000],
    ['p/b\0 to p0', 9, 1000],
  ]);
  expect([pages, syncer.revision]).toEqual([2, 9]);
  syncer.updates();
  await expect.poll(() => script.streams.length).toBe(1);
  const created = (script.last.sent[0] as { createRequest: Range & { startRevision: number } }).createRequest;
  expect([text(created), created.startRevision]).toEqual(['p/ to p0', 10]);
  client.close();
});

it.each<[string, SyncerOptions, string]>([
  ['every key', {}, '\0 to \0'],
  ['every key of an empty prefix', { prefix: new Uint8Array(0) }, '\0 to \0'],
  ['a binary prefix', { prefix: Buffer.from('a') }, 'a to b'],
])('Syncer reads %s at the given revision', async (_, options, range) => {
  // An empty page ends the read, even if its `more` flag is set.
  script.answers.push(page(9, true));
  const { syncer, asked, pages } = await base({ ...options, revision: 5 });
  expect([asked, pages, syncer.revision]).toEqual([[[range, 5, 1000]], 1, 5]);
});

it('Syncer.updates throws before the initial keys have been read', () => {
  expect(() => new Syncer(client).updates()).toThrow(TypeError);
});
