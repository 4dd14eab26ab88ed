// Tests which backup chain a continuous backup resumes, given the files in the backup location.
import { expect, it } from 'vitest';
import type { Client } from '../../../../src/client/client.ts';
import { AgeEncryption } from '../../../../src/backup/crypto/age-file.ts';
import {
  backupDataFileName,
  type Manifest,
  manifestFileName,
  encodeManifest,
  newBackupId,
} from '../../../../src/backup/catalog.ts';
import {
  fetchAuthRevision,
  usesSameEncryptionKey,
  type ResumableChain,
  findResumableChain,
} from '../../../../src/backup/continuous/resume-chain.ts';
import {
  chainStateFileName,
  formatChainState,
  type BackupChainState,
  buildChainState,
} from '../../../../src/backup/continuous/chain-state.ts';
import {
  compressSegmentRecords,
  parseSegmentName,
  encodeSegmentFile,
  formatSegmentName,
} from '../../../../src/backup/continuous/segment.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import type { BackupEncryption } from '../../../../src/backup/crypto/encryption.ts';
import {
  deriveMarkerId,
  markerLeaseTtlSeconds,
  markerToLeaseId,
} from '../../../../src/backup/lineage/containment-proof.ts';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import { BackupSecretKey } from '../../../../src/backup/crypto/encrypted-file.ts';
import { createOfflineToolContext } from '../../../../src/commands/util/offline.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';
import { scratch } from '../../../support/member.ts';

const there = scratch();

it('findResumableChain resumes a chain without a backup only if it has recorded changes', async () => {
  const storage = new DirectoryStorage(there.dir, createOfflineToolContext(0).disk, false);
  const client = { call: async () => ({ header: { revision: 9 }, raftAppliedIndex: 12 }) } as unknown as Client;
  const join = async (tail: ChainTailChecksums): Promise<string | undefined> => {
    const state = buildChainState(tail, false, { clusterId: 'c', timeMs: 1, nonRevisionEntries: 3 });
    await storage.write(chainStateFileName('0a1b2c3d'), Buffer.from(formatChainState(state)));
    return (
      await findResumableChain({
        storage,
        client,
        timeoutMs: 1,
        clusterId: 'c',
        revision: 9,
        ended: new Set(),
        compacted: 0,
      })
    ).joined?.chainId;
  };
  expect(await join(new ChainTailChecksums(5))).toBeUndefined();
  expect(await join(new ChainTailChecksums(5, ['0a0b0c0d']))).toBe('0a1b2c3d');
});

it('findResumableChain resumes a chain even if the first member queried is partitioned', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const state = buildChainState(new ChainTailChecksums(5, ['0a0b0c0d']), false, {
    clusterId: 'c',
    timeMs: 1,
    nonRevisionEntries: 1000,
  });
  storage.put(chainStateFileName('0a1b2c3d'), Buffer.from(formatChainState(state)));
  const lineWith = async (...idle: number[]): Promise<string | undefined> => {
    let calls = 0;
    const call = async () => ({ header: { revision: 9 }, raftAppliedIndex: 9 + (idle[calls++ % idle.length] ?? 0) });
    const client = { endpoints: idle.map(String), call } as unknown as Client;
    return (
      await findResumableChain({
        storage,
        client,
        timeoutMs: 1,
        clusterId: 'c',
        revision: 9,
        ended: new Set(),
        compacted: 0,
      })
    ).joined?.chainId;
  };
  expect(await lineWith(3, 1001, 1001)).toBe('0a1b2c3d');
  expect(await lineWith(3, 3, 3)).toBeUndefined();
});

it("findResumableChain resumes no older chain if the cluster lost a newer chain's changes", async () => {
  const storage = new MemoryStorage('place', () => 0);
  const client = { call: async () => ({ header: { revision: 9 }, raftAppliedIndex: 12 }) } as unknown as Client;
  const add = (line: string, revision: number, timeMs: number, history: string): void => {
    const stem = newBackupId(timeMs);
    const ids = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: line };
    const entry = {
      ...ids,
      name: backupDataFileName(stem),
      time: new Date(timeMs).toISOString(),
      revision,
      bytes: 1,
      line,
      history,
    };
    storage.put(backupDataFileName(stem), Buffer.from('x'));
    storage.put(manifestFileName(stem), encodeManifest(entry));
    const state = buildChainState(new ChainTailChecksums(revision, ['0a0b0c0d']), false, {
      clusterId: 'c',
      timeMs,
      nonRevisionEntries: 3,
    });
    storage.put(chainStateFileName(line), Buffer.from(formatChainState(state)));
  };
  const found = async (): Promise<(string | undefined)[]> => {
    const { joined, lost } = await findResumableChain({
      storage,
      client,
      timeoutMs: 1,
      clusterId: 'c',
      revision: 9,
      ended: new Set(),
      compacted: 0,
    });
    return [joined?.chainId, lost];
  };
  add('0000000a', 5, 1000, 'one');
  expect(await found()).toEqual(['0000000a', undefined]);
  add('0000000b', 20, 2000, 'another cluster with the same id');
  expect(await found()).toEqual(['0000000a', undefined]);
  add('0000000c', 20, 3000, 'one');
  expect(await found()).toEqual([undefined, '0000000c']);
});

it.each([
  ['a later backup of its history', { history: 'one' }, {}, 9, '0000000a'],
  ['a later backup of another cluster with the same id', { history: 'two' }, {}, 9, undefined],
  ['no backup', undefined, { unmarked: true }, 9, undefined],
  ['no backup, at an unchanged revision', undefined, { unmarked: true }, 5, '0000000a'],
] as const)(
  'findResumableChain decides whether to resume an empty chain given the marker lease of %s',
  async (_, later, base, revision, resumed) => {
    const storage = new MemoryStorage('place', () => 0);
    const add = (revision: number, fields: Partial<Manifest>): void => {
      const id = newBackupId(revision * 1000);
      const name = backupDataFileName(id);
      const source = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: id, bytes: 1 };
      storage.put(name, Buffer.from('x'));
      const time = new Date(revision * 1000).toISOString();
      storage.put(manifestFileName(id), encodeManifest({ ...source, name, time, revision, ...fields }));
    };
    const [baseMarker, laterMarker] = [deriveMarkerId('base'), deriveMarkerId('later')];
    add(5, { line: '0000000a', history: 'one', mark: baseMarker, ...base });
    if (later !== undefined) add(8, { mark: laterMarker, ...later });
    const state = buildChainState(new ChainTailChecksums(5), false, {
      clusterId: 'c',
      timeMs: 5000,
      nonRevisionEntries: 3,
    });
    storage.put(chainStateFileName('0000000a'), Buffer.from(formatChainState(state)));
    const call = async (_method: unknown, { ID }: { ID?: bigint }) => ({
      header: { revision: 9 },
      raftAppliedIndex: 12,
      grantedTTL: ID === markerToLeaseId(laterMarker) ? markerLeaseTtlSeconds : 0,
    });
    const { joined } = await findResumableChain({
      storage,
      client: { call } as unknown as Client,
      timeoutMs: 1,
      clusterId: 'c',
      revision,
      ended: new Set(),
      compacted: 0,
    });
    expect(joined?.chainId).toBe(resumed);
  },
);

it('findResumableChain skips a chain whose next revisions were compacted', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const client = { call: async () => ({ header: { revision: 9 }, raftAppliedIndex: 12 }) } as unknown as Client;
  const revisions = { '0000000a': 5, '0000000b': 7, '0000000c': 8 };
  for (const [line, revision] of Object.entries(revisions)) {
    const state = buildChainState(new ChainTailChecksums(revision, ['0a0b0c0d']), false, {
      clusterId: 'c',
      timeMs: revision,
      nonRevisionEntries: 3,
    });
    storage.put(chainStateFileName(line), Buffer.from(formatChainState(state)));
  }
  const ended = new Set(['0000000c']);
  const joined = async (compacted: number): Promise<string | undefined> =>
    (await findResumableChain({ storage, client, timeoutMs: 1, clusterId: 'c', revision: 9, ended, compacted })).joined
      ?.chainId;
  expect([await joined(7), await joined(8)]).toEqual(['0000000b', undefined]);
});

it('resuming a backup chain detects a changed passphrase or encryption key', async () => {
  const { disk } = createOfflineToolContext(0);
  const storage = new DirectoryStorage(there.dir, disk, false);
  const withPhrase = (passphrase: string): AgeEncryption => new AgeEncryption({ passphrase, workFactor: 2 });
  const seal = await withPhrase('one').begin();
  const state = {
    ...buildChainState(new ChainTailChecksums(5), true, { clusterId: 'c', timeMs: 1, nonRevisionEntries: 3 }),
    ...seal.note,
  };
  const last = parseSegmentName(formatSegmentName({ chainId: '0a1b2c3d', from: 5, to: 5, timeMs: 1000 }));
  await storage.write(
    last?.name ?? '',
    encodeSegmentFile([await compressSegmentRecords(Buffer.from('x'))], state, seal),
  );
  const joined = { chainId: '0a1b2c3d', state, base: seal.note as unknown as Manifest, bases: [], last };
  const isSame = async (key: BackupEncryption | undefined, of: ResumableChain = joined): Promise<boolean> =>
    usesSameEncryptionKey(of, { storage, disk, key, note: (await key?.begin())?.note });
  expect(await isSame(withPhrase('one'))).toBe(true);
  expect(await isSame(withPhrase('two'))).toBe(false);
  expect(await isSame(undefined)).toBe(false);
  const secret = new BackupSecretKey(Buffer.alloc(32, 'k'));
  const { note } = await secret.begin();
  const ofSecret = {
    ...joined,
    state: { ...state, ...note, recipients: undefined } as unknown as BackupChainState,
    base: note as unknown as Manifest,
  };
  expect(await isSame(secret, ofSecret)).toBe(true);
  // Here the chain's state has the new key, but its base backup the old one, as after a kill just after a key change.
  expect(await isSame(secret, { ...ofSecret, base: joined.base })).toBe(false);
});

it('fetchAuthRevision changes when auth is enabled at the same auth revision', async () => {
  const access = (enabled: boolean): Promise<number | undefined> =>
    fetchAuthRevision({ call: async () => ({ enabled, authRevision: 3 }) } as unknown as Client, 1);
  expect(await access(true)).not.toBe(await access(false));
});
