// Converts data directories that etcd 3.4 to 3.7 have aged, and compares the result with etcd's own upgrade of a copy.
// TSETCD_FULL=1 makes the directories afresh, takes each by both routes, and returns to etcd 3.5.
// @module-tag long
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { referenceProgram } from '../../../support/member.ts';
import { AgedCluster, base64, peerUrl, type Release } from './aged-cluster.ts';
import { histories, putV2Key } from './histories.ts';
import { observe } from './observe.ts';
import { makeSample, readSample, type Sample } from './samples.ts';

const has = (...programs: string[]): boolean => programs.every((name) => referenceProgram(name) !== undefined);
const isFull = process.env['TSETCD_FULL'] === '1' && has('etcd', 'etcd-3.4', 'etcdctl-3.4', 'etcd-3.5', 'etcd-3.6');
const timeout = 300_000;

async function expectUnchanged(cluster: AgedCluster, { names, expected }: Sample, release: Release): Promise<void> {
  await cluster.start(names, release);
  for (const name of names) expect(await observe(cluster, name), `${name} on ${release}`).toEqual(expected);
}

// Most histories write keys of the v2 API.
beforeEach(() => void vi.stubEnv('TSETCD_DROP_V2_KEYS', '1'));
afterEach(() => void vi.unstubAllEnvs());

describe.for(Object.keys(histories).map((name, i) => [name, i] as const))('the directories of %s', ([name, i]) => {
  let made: Promise<Sample> | undefined;
  const getSample = async (): Promise<Sample> => (isFull ? (made ??= makeSample(name)) : readSample(name));

  it.runIf(isFull || i % 2 === 1)('keep their state through migrate-from-etcd, and back', { timeout }, async () => {
    const sample = await getSample();
    const cluster = sample.unpack();
    for (const member of sample.names)
      await cluster.convert(member, 'from', sample.names.length > 1 ? ['--whole-cluster'] : []);
    await expectUnchanged(cluster, sample, 'tsetcd');
    await cluster.stop();
    for (const member of sample.names) await cluster.convert(member, 'to');
    if (has('etcd')) await expectUnchanged(cluster, sample, '3.7');
    await cluster.stop(cluster.names, 'SIGKILL');
  });

  it.runIf(isFull || i % 2 === 0)('keep their state through a change of the image, and back', { timeout }, async () => {
    const sample = await getSample();
    const cluster = sample.unpack();
    await expectUnchanged(cluster, sample, 'as-etcd');
    await cluster.stop();
    if (has('etcd')) await expectUnchanged(cluster, sample, '3.7');
    await cluster.stop(cluster.names, 'SIGKILL');
  });
});

it('migrate-from-etcd reports the revision, and the v2 keys of the raft snapshot and the log', async () => {
  const sample = readSample('3.4-snapshot');
  const output = await sample.unpack().convert('a', 'from');
  expect(output).toContain(`at revision ${sample.expected['revision']}\n`);
  expect(output).toMatch(/"\/in-snapshot", "\/in-log".*v2KeysLeftBehind/);
});

it('both conversions refuse v2 keys by default', { timeout }, async () => {
  vi.unstubAllEnvs();
  const cluster = readSample('3.4-snapshot').unpack();
  await expect(cluster.convert('a', 'from')).rejects.toThrow('TSETCD_DROP_V2_KEYS=1');
  await cluster.spawn('a', 'as-etcd', ['a']);
  expect(await cluster.exited('a')).toMatchObject({ code: 20 });
  expect(cluster.log('a')).toContain('TSETCD_DROP_V2_KEYS=1');
});

it('a new member joins a converted cluster whose log had v2 writes and old grants', { timeout }, async () => {
  const sample = readSample('3.4-crashed');
  const cluster = sample.unpack();
  await cluster.start(['a'], 'as-etcd');
  await (
    await cluster.asRoot('a')
  )('cluster/member/add', { peerURLs: [peerUrl('b')] });
  await cluster.spawn('b', 'tsetcd', ['a', 'b'], ['--initial-cluster-state=existing']);
  await cluster.ready('b');
  expect(await observe(cluster, 'b')).toEqual({ ...sample.expected, members: expect.any(Array) });
  await cluster.stop(cluster.names, 'SIGKILL');
});

describe.runIf(has('etcd-3.4'))('the automatic conversion', { timeout }, () => {
  it('refuses while a peer runs etcd 3.4, which then starts on the directory again', async () => {
    const cluster = readSample('3.4-grown').unpack();
    await cluster.start(['a', 'b'], '3.4');
    await cluster.spawn('c', 'as-etcd', ['c']);
    await cluster.waitFor('a', 'to see c refuse', async () => cluster.log('c').includes('clusterTooOld'));
    expect(await cluster.exited('c')).toMatchObject({ code: 1 });
    await cluster.start(['c'], '3.4');
    await cluster.stop(cluster.names, 'SIGKILL');
  });

  it('refuses a log that ends with a v2 write, and succeeds after the advised v3 write', async () => {
    const cluster = new AgedCluster();
    await cluster.start(['a'], '3.4', ['--enable-v2']);
    await putV2Key(cluster, 'last');
    await cluster.stop();
    await cluster.spawn('a', 'as-etcd', ['a']);
    expect(await cluster.exited('a')).toMatchObject({ code: 20 });
    await cluster.start(['a'], '3.4');
    await (
      await cluster.asRoot('a')
    )('kv/put', { key: base64('any') });
    await cluster.stop();
    await cluster.start(['a'], 'as-etcd');
    expect(cluster.log('a')).toContain('v2KeysLeftBehind');
    await cluster.stop(cluster.names, 'SIGKILL');
  });
});

it.runIf(has('etcd-3.5', 'etcd-3.6'))('the documented way back reaches an older etcd', { timeout }, async () => {
  const sample = readSample(isFull ? '3.4-grown' : '3.4-restored');
  const cluster = sample.unpack();
  const downgrade = async (version: Release): Promise<void> => {
    await (
      await cluster.asRoot('a')
    )('maintenance/downgrade', { action: 'ENABLE', version });
    await cluster.reachVersion(version);
  };
  await cluster.start(sample.names, 'as-etcd');
  await cluster.reachVersion('3.7');
  await downgrade('3.6');
  for (const name of sample.names) {
    await cluster.stop([name]);
    expect(await cluster.convert(name, 'to')).not.toContain('notDowngraded');
    await cluster.start([name], '3.6');
  }
  expect(await observe(cluster, 'a')).toEqual(sample.expected);
  if (isFull) {
    // The first downgrade ends by itself, some seconds after its last member has moved.
    await cluster.waitFor('a', 'to accept the next downgrade', async () => (await downgrade('3.5'), true));
    for (const name of sample.names) {
      await cluster.stop([name]);
      await cluster.start([name], '3.5');
    }
    const { kvs } = await (await cluster.asRoot('a'))('kv/range', { key: base64('\0'), range_end: base64('\0') });
    expect(kvs).toEqual(sample.expected['kvs']);
  }
  await cluster.stop(cluster.names, 'SIGKILL');
});
