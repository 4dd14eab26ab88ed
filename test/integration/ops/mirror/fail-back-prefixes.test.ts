// Tests mirroring back from a standby to its primary (both fake clusters), with wider or narrower prefixes than the
// original mirrors used.
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { previewSync } from '../../../../src/commands/tools/sync-mirror.ts';
import { demote, promote } from '../../../../src/ops/mirror/promotion.ts';
import { parseRecord, readMirrorKeys } from '../../../../src/ops/mirror/record.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror } from '../../../../src/ops/mirror/sync-mirror.ts';
import record020 from '../../../data/mirror-record-1.json' with { type: 'json' };
import { emptyState, ModelCluster, type Write } from './model-cluster.ts';

const [wide, narrow] = [['app/'], ['app/a/', 'app/b/']];
const names = ['app/a/1', 'app/a/2', 'app/b/1', 'app/b/2'];
const clock = { after: () => ({ cancel() {} }), mono: () => 0, wall: () => 0 };
const side = ({ client }: ModelCluster, prefix: string) => ({ client, prefix: Buffer.from(prefix) });
const update = (cluster: ModelCluster, value: string) => cluster.write(names.map((name) => [name, value]));

/** Runs a mirror for each prefix until it is in sync. Returns the errors of the mirrors that refused to sync. */
async function mirror(
  from: ModelCluster,
  to: ModelCluster,
  prefixes: string[],
  rename = (prefix: string) => prefix,
  force = false,
) {
  const refusals: string[] = [];
  for (const prefix of prefixes) {
    const stop = new AbortController();
    const sides = { source: side(from, prefix), destination: side(to, rename(prefix)) };
    const options = { ...sides, txnOpsMax: 128, deletesMax: Infinity, force, clock, log() {} };
    new SyncMirror({ ...options, status: new MirrorStatus(clock) })
      .run(stop.signal)
      .catch((error) => refusals.push(error.reason));
    await setImmediate();
    stop.abort();
  }
  return refusals;
}

async function switchOver(from: ModelCluster, to: ModelCluster, value: string) {
  await promote(to.client, {});
  await demote(from.client, {});
  update(to, value);
  for (const cluster of [from, to]) cluster.compact();
}

async function setUp(prefixes: string[]) {
  const [primary, standby] = [new ModelCluster(1n), new ModelCluster(2n)];
  update(primary, 'first');
  expect(await mirror(primary, standby, prefixes)).toEqual([]);
  return { primary, standby };
}

describe.for([
  { name: 'a wider prefix', usual: narrow, back: wide },
  { name: 'narrower prefixes', usual: wide, back: narrow },
])('a fail-back with $name', ({ usual, back }) => {
  it.for(['intact', 'rebuilt'])('runs there and back twice, with a primary that is %s', async (state) => {
    const { primary, standby } = await setUp(usual);
    for (const round of '12') {
      await switchOver(primary, standby, `standby ${round}`);
      standby.write([
        [`app/b/new${round}`, 'v'],
        ['app/b/2', undefined],
      ]);
      if (state === 'rebuilt') primary.restore(emptyState);
      expect(await mirror(standby, primary, back)).toEqual([]);
      expect(primary.contents()).toEqual(standby.contents());
      await switchOver(standby, primary, `primary ${round}`);
      expect(await mirror(primary, standby, usual)).toEqual([]);
      expect(standby.contents()).toEqual(primary.contents());
    }
  });

  it.for<Write>([
    ['app/b/1', 'late'],
    ['app/b/new', 'late'],
    ['app/b/1', undefined],
  ])('refuses to undo the unmirrored write %s = %s', async ([name, value]) => {
    const { primary, standby } = await setUp(usual);
    primary.write([[name, value]]);
    await promote(standby.client, {});
    standby.compact();
    expect(await mirror(standby, primary, back)).toEqual(['mirrorUnmirroredWrites']);
    expect(primary.contents().get(name)).toBe(value);
  });

  it('keeps a write of the standby that was not failed back', async () => {
    const { primary, standby } = await setUp(usual);
    await switchOver(primary, standby, 'standby');
    await mirror(standby, primary, back);
    standby.write([['app/b/1', 'late']]);
    await switchOver(standby, primary, 'primary');
    expect(await mirror(primary, standby, usual)).toEqual(['mirrorUnmirroredWrites']);
    expect(standby.contents().get('app/b/1')).toBe('late');
  });

  it('refuses a primary that was wiped and written to', async () => {
    const { primary, standby } = await setUp(usual);
    await switchOver(primary, standby, 'standby');
    primary.restore(emptyState);
    update(primary, 'redeployed');
    expect(await mirror(standby, primary, back)).toEqual(back.map(() => 'mirrorUnmirroredWrites'));
  });

  it('refuses a standby that was not promoted', async () => {
    const { primary, standby } = await setUp(usual);
    update(standby, 'stray');
    standby.compact();
    expect(await mirror(standby, primary, back)).toEqual(back.map(() => 'mirrorReversed'));
  });

  it('refuses swapped endpoints while both sides are equal, until it was forced once', async () => {
    const { primary, standby } = await setUp(usual);
    expect(await mirror(standby, primary, back)).toEqual(back.map(() => 'mirrorReversed'));
    expect(await mirror(standby, primary, back, undefined, true)).toEqual([]);
    expect(await mirror(standby, primary, back)).toEqual([]);
  });

  it('refuses swapped endpoints after an earlier fail-back', async () => {
    const { primary, standby } = await setUp(usual);
    await switchOver(primary, standby, 'standby');
    await mirror(standby, primary, back);
    await switchOver(standby, primary, 'primary');
    await mirror(primary, standby, usual);
    await demote(primary.client, {});
    expect(await mirror(standby, primary, back)).toEqual(back.map(() => 'mirrorReversed'));
    expect(await mirror(primary, standby, usual)).toEqual([]);
  });
});

it('mirrors separate prefixes in opposite directions', async () => {
  const { primary, standby } = await setUp(['app/a/']);
  standby.write([['app/c/1', 'standby']]);
  expect(await mirror(standby, primary, ['app/c/'])).toEqual([]);
  expect(await mirror(primary, standby, ['app/a/'])).toEqual([]);
  expect(primary.contents().get('app/c/1')).toBe('standby');
});

it.each([
  { when: 'after', refusals: [] },
  { when: 'during', refusals: ['mirrorUnmirroredWrites'] },
])(
  'gives the refusals $refusals for a key that the standby deleted $when its promotion',
  async ({ when, refusals }) => {
    const { primary, standby } = await setUp(wide);
    await promote(standby.client, {});
    if (when === 'during') standby.write([['app/a/1', undefined]]);
    await demote(standby.client, {});
    if (when === 'after') standby.write([['app/a/1', undefined]]);
    expect(await mirror(primary, standby, wide)).toEqual(refusals);
  },
);

it('judges each prefix by the revision of its own record', async () => {
  const { primary, standby } = await setUp(narrow);
  primary.write([
    ['app/a/1', 'late'],
    ['app/b/1', 'late'],
  ]);
  await mirror(primary, standby, ['app/b/']);
  await switchOver(primary, standby, 'standby');
  const sides = { source: side(standby, 'app/'), destination: side(primary, 'app/') };
  const { items } = await previewSync({ ...sides, deletesMax: Infinity, force: false }, 0);
  expect(items.slice(-2)).toEqual(['writes that never reached the source: 1', '~ app/a/1']);
});

it('refuses to delete a key that no usual mirror has copied, and names it', async () => {
  const { primary, standby } = await setUp(narrow);
  primary.write([['app/c/1', 'only here']]);
  await mirror(primary, standby, narrow);
  await switchOver(primary, standby, 'standby');
  const sides = { source: side(standby, 'app/'), destination: side(primary, 'app/') };
  const { items, counts } = await previewSync({ ...sides, deletesMax: Infinity, force: false }, 0);
  expect(counts).toMatchObject({ refusal: 'mirrorUnmirroredWrites' });
  expect(items.slice(-2)).toEqual(['keys that no record at the source covers: 1', '- app/c/1']);
});

it('keeps the writes under a prefix that was not failed back', async () => {
  const { primary, standby } = await setUp(wide);
  await switchOver(primary, standby, 'standby');
  await mirror(standby, primary, ['app/a/']);
  await switchOver(standby, primary, 'primary');
  expect(await mirror(primary, standby, wide)).toEqual(['mirrorUnmirroredWrites']);
});

it('accepts another prefix only if each key returns to its former name', async () => {
  const [primary, standby] = [new ModelCluster(1n), new ModelCluster(2n)];
  update(primary, 'first');
  await mirror(primary, standby, wide, () => 'copy/');
  await promote(standby.client, {});
  standby.write([['copy/a/1', 'standby']]);
  standby.compact();
  expect(await mirror(standby, primary, ['copy/a/'], () => 'app/b/')).toEqual(['mirrorUnmirroredWrites']);
  expect(await mirror(standby, primary, ['copy/a/'], () => 'app/a/')).toEqual([]);
  expect(primary.contents().get('app/a/1')).toBe('standby');
});

it('repeats a wider fail-back although the primary has deleted a key outside the usual prefixes', async () => {
  const { primary, standby } = await setUp(narrow);
  for (const round of '12') {
    await switchOver(primary, standby, `standby ${round}`);
    standby.write([[`app/last-${round}`, 'done']]);
    expect(await mirror(standby, primary, wide)).toEqual([]);
    await switchOver(standby, primary, `primary ${round}`);
    primary.write([[`app/last-${round}`, undefined]]);
    expect(await mirror(primary, standby, narrow)).toEqual([]);
  }
});

/** Rewrites the mirror's state key on the standby in the format of 0.2.0, and returns the revision stored in it. */
async function removeMarker(standby: ModelCluster): Promise<number> {
  const { records } = await readMirrorKeys(side(standby, 'app/'), {});
  const { cluster, prefix, revision } = parseRecord(records[0]!);
  standby.write([['tsetcd-mirror/copy/app/', JSON.stringify({ ...record020, cluster, prefix, revision })]]);
  return revision;
}

it('repeats a narrower fail-back with a record that has no marker lease', async () => {
  const { primary, standby } = await setUp(wide);
  for (const round of '12') {
    await removeMarker(standby);
    await promote(standby.client, {});
    await demote(primary.client, {});
    update(standby, `standby ${round}`);
    expect(await mirror(standby, primary, narrow)).toEqual([]);
    await switchOver(standby, primary, `primary ${round}`);
    expect(await mirror(primary, standby, wide)).toEqual([]);
  }
});

it('does not trust a record without a marker lease for a narrower fail-back', async () => {
  const { primary, standby } = await setUp(wide);
  const revision = await removeMarker(standby);
  await switchOver(primary, standby, 'standby');
  primary.restore(emptyState);
  primary.write([['app/a/order', 'new']]);
  for (let i = 0; i < revision; i++) primary.write([['other', 'v']]);
  expect(await mirror(standby, primary, ['app/a/'])).toEqual(['mirrorUnmirroredWrites']);
});

it.each([1, 2])('keeps what a client wrote to the primary after its demotion for fail-back %i', async (round) => {
  const { primary, standby } = await setUp(wide);
  if (round === 2) {
    await switchOver(primary, standby, 'standby');
    await mirror(standby, primary, wide);
    await switchOver(standby, primary, 'primary');
    await mirror(primary, standby, wide);
  }
  await switchOver(primary, standby, 'standby');
  primary.write([['app/order', 'v']]);
  expect(await mirror(standby, primary, wide)).toEqual(['mirrorUnmirroredWrites']);
});

it.each([
  { keys: 3, refusals: ['mirrorSourceReset'], value: 'standby' },
  { keys: 1, refusals: ['mirrorForeignWrites'], value: 'standby' },
  { keys: 0, refusals: [], value: 'first' },
])('with a record of 0.2.0 and $keys of 4 keys written at the standby, keeps $value', async (row) => {
  const { primary, standby } = await setUp(wide);
  await removeMarker(standby);
  standby.write(names.slice(0, row.keys).map((name) => [name, 'standby']));
  expect(await mirror(primary, standby, wide)).toEqual(row.refusals);
  expect(standby.contents().get(names[0]!)).toBe(row.value);
});
