// Tests using content fingerprints to decide whether two backups come from the same cluster history. The cluster ID
// cannot decide this, since a recreated cluster has the same ID as the cluster that it replaces.
import { describe, expect, it } from 'vitest';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { isFingerprint, type FingerprintedBackup, Fingerprinter } from '../../../../src/backup/lineage/fingerprint.ts';
import { ModelStore } from '../../../support/store/model-store.ts';

let marks = 0n;

/**
 * Returns the fingerprint that a backup of `store` would record. Like a real backup, it also leaves a lease in the
 * store as a marker, which later backups can recognise.
 */
function traced(store: ModelStore, history = 'h', sealed = false, unmarked = false): FingerprintedBackup {
  const tracer = new Fingerprinter();
  store.show(tracer);
  const trace = tracer.trace(sealed);
  expect(isFingerprint(trace)).toBe(true);
  marks++;
  if (!unmarked) store.grant(marks);
  return {
    clusterId: 'c',
    history,
    revision: tracer.revision,
    trace,
    mark: marks.toString(16).padStart(16, '0'),
    unmarked,
  };
}

function from(store: ModelStore, ...earlier: FingerprintedBackup[]): string | undefined {
  const tracer = new Fingerprinter(earlier);
  store.show(tracer);
  return tracer.findPredecessor()?.history;
}

/** Creates a store with ten constant keys and one frequently updated key. */
function used(writes = 50): ModelStore {
  const store = new ModelStore();
  for (let i = 0; i < 10; i++) store.put(`config/${i}`, String(i));
  for (let i = 0; i < writes; i++) store.put('counter', String(i));
  return store;
}

describe.each([false, true])('a later backup of the same store (encrypted: %s)', (sealed) => {
  const changes: Readonly<Record<string, (store: ModelStore) => void>> = {
    nothing: () => undefined,
    'an election': (s) => s.elect(),
    writes: (s) => {
      for (let i = 0; i < 500; i++) s.put(`more/${i}`, 'x');
    },
    'a compaction': (s) => s.compact(),
    'a compaction that removes the newest row': (s) => {
      s.delete('config/1');
      s.compact();
    },
    'a rewrite of all keys': (s) => {
      for (let i = 0; i < 10; i++) s.put(`config/${i}`, 'new');
      s.put('counter', 'new');
      s.compact();
    },
  };
  it.each(Object.entries(changes))("continues the earlier backup's history after %s", (_what, change) => {
    const store = used();
    const before = traced(store, 'h', sealed);
    const slower = store.copy();
    change(store);
    expect(from(store, before)).toBe('h');
    // The history also continues if a faster machine has already stored a later backup.
    expect(from(slower, before, traced(store, 'h', sealed))).toBe('h');
    expect(from(used(40), before)).toBeUndefined();
  });
});

describe('a backup of a lagging member after --force-new-cluster', () => {
  /** Simulates the forced cluster, which rewrites the same keys and reaches a higher revision than the original. */
  const forced = (change: (store: ModelStore) => void): ModelStore => {
    const store = used();
    change(store);
    for (let i = 0; i < 200; i++) store.put('counter', `new ${i}`);
    return store;
  };
  const last = used(100);

  it('does not continue the history of a backup with writes it lacks, even after compaction', () => {
    const store = forced((s) => s.force());
    store.compact();
    expect(from(store, traced(last))).toBeUndefined();
    expect(from(store, traced(last), traced(store, 'new'))).toBe('new');
  });

  it("does not continue the old history just because it has an older backup's marker lease", () => {
    const store = used();
    const old = traced(store);
    const behind = store.copy();
    store.put('only/here', '1');
    const lost = traced(store);
    behind.force();
    for (let i = 0; i < 200; i++) behind.put('counter', `new ${i}`);
    expect([from(behind, old), from(behind, old, lost)]).toEqual(['h', undefined]);
  });

  it('is distinguished from gradual member replacement and from an up-to-date forced member', () => {
    const replaced = used(100);
    const before = traced(replaced);
    const whole = replaced.copy();
    replaced.members = ['d1', 'e1', 'f1'];
    replaced.put('counter', 'new');
    replaced.compact();
    expect(from(replaced, before)).toBe('h');
    whole.force();
    expect(from(whole, before)).toBe('h');
  });
});

it('a backup starts a new history if no marker lease or checksum links it to the last one', () => {
  const store = used();
  const before = traced(store, 'h', false, true);
  store.put('counter', 'new');
  expect(from(store, before)).toBe('h');
  store.compact();
  expect(from(store, before)).toBeUndefined();
});

it('a backup continues a history by an older marker lease if the latest is missing or late', () => {
  const store = used();
  const first = traced(store, 'h', true);
  store.put('counter', 'new');
  const concurrent = store.copy();
  expect(from(concurrent, first, traced(store, 'h', true))).toBe('h');
  const unmarked = traced(concurrent, 'h', true, true);
  concurrent.elect();
  expect(from(concurrent, first, unmarked)).toBe('h');
});

it('the row checksum equals the two-part checksum of earlier versions', () => {
  const value = Buffer.alloc(2000, 'row');
  expect(crc32c(0, value)).toBe(crc32c(crc32c(0, value, 0, 512), value, 512));
});

it('a backup continues its history even if all earlier keys were deleted and compacted', () => {
  const store = new ModelStore();
  for (let i = 0; i < 40; i++) store.put(`lock/${i}`, '', true);
  const before = traced(store);
  for (let i = 0; i < 40; i++) store.delete(`lock/${i}`);
  store.put('lock/next', '', true);
  store.compact();
  expect(from(store, before)).toBe('h');
});

describe('a backup with an unchanged cluster ID', () => {
  it('starts a new history if the cluster was recreated, whatever its revision', () => {
    const lost = traced(used());
    expect(from(new ModelStore(), lost)).toBeUndefined();
    const anew = new ModelStore();
    for (let i = 0; i < 100; i++) anew.put('other', String(i));
    expect(from(anew, lost)).toBeUndefined();
    anew.compact();
    expect(from(anew, lost)).toBeUndefined();
    // A recreated cluster with the same keys but different values also starts a new history.
    const alike = new ModelStore();
    for (let i = 0; i < 10; i++) alike.put(`config/${i}`, `other ${i}`);
    for (let i = 0; i < 100; i++) alike.put('counter', String(i));
    expect(from(alike, lost)).toBeUndefined();
  });

  it('starts a new history if the recreated cluster happens to have the same first key', () => {
    const store = used(200);
    const lost = traced(store);
    const anew = new ModelStore();
    anew.put('config/0', '0');
    for (let i = 0; i < 300; i++) anew.put(`node/${i % 20}`, String(i));
    anew.put('config/0', 'new');
    anew.compact();
    expect(from(anew, lost)).toBeUndefined();
  });

  it('starts a new history if the cluster was restored from an older backup', () => {
    const store = used();
    const old = store.copy();
    for (let i = 0; i < 20; i++) store.put('counter', `later ${i}`);
    const restored = old.restored();
    for (let i = 0; i < 200; i++) restored.put('counter', `else ${i}`);
    restored.compact();
    expect(from(restored, traced(store), traced(old))).toBeUndefined();
    expect(from(restored, traced(store), { ...traced(restored), history: 'restored' })).toBe('restored');
  });

  it('starts a new history if a lagging member was forced into a new cluster', () => {
    const store = used();
    const behind = store.copy();
    store.put('only/here', '1');
    behind.elect();
    expect(from(behind, traced(store))).toBeUndefined();
    for (let i = 0; i < 5; i++) behind.put(`only/there/${i}`, '1');
    expect(from(behind, traced(store))).toBeUndefined();
  });
});

it('Fingerprinter ignores the leftover marker lease of a backup recorded as unmarked', () => {
  const store = used();
  const before = { ...traced(store), mark: '0000000000000a0a' };
  const contained = (earlier: FingerprintedBackup): readonly FingerprintedBackup[] => {
    const tracer = new Fingerprinter([earlier]);
    store.show(tracer);
    return tracer.contained();
  };
  store.grant(0xa0an);
  expect(contained(before)).toHaveLength(1);
  expect(contained({ ...before, unmarked: true, trace: { ...before.trace, content: 'none' } })).toEqual([]);
});

it('the fingerprint of an encrypted backup contains no hashes of key names', () => {
  expect(traced(used(), 'h', true).trace).toEqual({
    term: 2,
    index: 64,
    compacted: 0,
    below: 0,
    keys: '',
    tail: '3d.0',
  });
});
