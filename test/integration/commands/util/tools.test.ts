// Tests the flags and output of the offline `util` commands. The underlying operations are tested separately.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { BoltFormatError } from '../../../../src/store/bbolt/bolt-reader.ts';
import * as offline from '../../../../src/commands/util/offline.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';

afterEach(() => {
  vi.restoreAllMocks();
});
const util = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(['util', ...words], options);
const said = async (...words: string[]): Promise<string> => {
  const { code, stdout, stderr } = await util(words);
  return code === 0 ? stdout : `${code}: ${stderr}`;
};
const cells = (table: string): string[][] =>
  table
    .split('\n')
    .filter((line) => line.startsWith('│'))
    .map((line) =>
      line
        .split('│')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );

describe('`util` output', () => {
  it('`snapshot status` prints its result in every format', async () => {
    const status = vi
      .spyOn(offline, 'readSnapshotStatus')
      .mockResolvedValue({ hash: 0xabc, revision: 9, totalKey: 4, totalSize: 20_480, version: '3.7.0' } as never);
    expect(await said('snapshot', 'status', 'x.db')).toBe('abc, 9, 4, 20 kB, 3.7.0\n');
    expect(await said('snapshot', 'status', 'x.db', '-w=json')).toBe(
      '{"hash":2748,"revision":9,"totalKey":4,"totalSize":20480,"version":"3.7.0"}\n',
    );
    expect(await said('snapshot', 'status', 'x.db', '-w=fields')).toBe(
      '"Hash" : 2748\n"Revision" : 9\n"Keys" : 4\n"Size" : 20480\n"Version" : 3.7.0\n',
    );
    expect(cells(await said('snapshot', 'status', 'x.db', '-w=table'))).toEqual([
      ['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE', 'VERSION'],
      ['abc', '9', '4', '20 kB', '3.7.0'],
    ]);
    expect(status.mock.calls.map(([, file]) => file)).toEqual(Array.from({ length: 4 }, () => 'x.db'));
    expect(await said('snapshot', 'status', 'x.db', '-w=protobuf')).toBe(
      '4: Error: protobuf not supported as output format\n',
    );
    status.mockClear();
    // An invalid format is rejected before the file is read. As in etcdutl, a missing file is reported first.
    expect(await said('snapshot', 'status', import.meta.filename, '-w=xml')).toBe(
      '4: Error: unsupported output format\n',
    );
    expect(await said('snapshot', 'status', 'x.db', '-w=xml')).toBe('1: Error: stat x.db: no such file or directory\n');
    expect(await said('snapshot', 'status')).toBe('128: Error: snapshot status requires exactly one argument\n');
    expect(await said('snapshot', 'status', 'a', 'b')).toBe(
      '128: Error: snapshot status requires exactly one argument\n',
    );
    expect(status).not.toHaveBeenCalled();
    // The command also works without `util`, as in older releases.
    expect((await runCli(['snapshot', 'status', 'x.db', '-w=json'])).stdout).toMatch(/^\{"hash":2748,/);
  });

  it('`hashkv` prints the hash and revisions as simple text, JSON and fields', async () => {
    const hash = vi
      .spyOn(offline, 'computeOfflineHashKv')
      .mockResolvedValue({ hash: 7, hashRevision: 8, compactRevision: 5 } as never);
    expect(await said('hashkv', 'x.db', '--rev=8')).toBe('7, 8, 5\n');
    expect(hash.mock.calls[0]?.slice(1)).toEqual(['x.db', 8]);
    expect(await said('hashkv', 'x.db', '-w=json')).toBe('{"hash":7,"hashRevision":8,"compactRevision":5}\n');
    expect(await said('hashkv', 'x.db', '-w=fields')).toBe('"Hash" : 7\n"Hash revision" : 8\n"Compact revision" : 5\n');
  });
});

describe('`util` flags', () => {
  const member = {
    ...{
      name: 'default',
      dataDir: '',
      walDir: '',
      initialCluster: 'default=http://localhost:2380',
      initialClusterToken: 'etcd-cluster',
    },
    ...{ initialAdvertisePeerUrls: 'http://localhost:2380', bumpRevision: 0, markCompacted: false },
  };

  it('`snapshot restore` passes its flags and defaults to restoreSnapshot', async () => {
    const restore = vi.spyOn(offline, 'restoreSnapshot').mockResolvedValue({} as never);
    expect(await said('snapshot', 'restore', 'x.db')).toBe('');
    expect(
      await said(
        'snapshot',
        'restore',
        'x.db',
        '--skip-hash-check',
        '--name=m',
        '--data-dir=d',
        '--bump-revision=5',
        '--mark-compacted',
      ),
    ).toBe('');
    expect(restore.mock.calls.map(([, options]) => options)).toEqual([
      { ...member, exportsBbolt: false, path: 'x.db', skipHashCheck: false },
      {
        ...member,
        exportsBbolt: false,
        path: 'x.db',
        skipHashCheck: true,
        name: 'm',
        dataDir: 'd',
        bumpRevision: 5,
        markCompacted: true,
      },
    ]);
    expect(await said('snapshot', 'restore')).toBe('128: Error: snapshot restore requires exactly one argument\n');
  });

  it('`defrag` and `migrate` pass on their flags, and --target-version is validated', async () => {
    const defrag = vi.spyOn(offline, 'defragDataDir').mockResolvedValue(undefined as never);
    const migrate = vi.spyOn(offline, 'migrateStorageVersion').mockResolvedValue({} as never);
    expect(await said('defrag', '--data-dir=d', '--timeout=3s')).toBe('');
    const [[tool, dir] = []] = defrag.mock.calls;
    expect([tool?.lockTimeoutMs, tool?.salvage, dir]).toEqual([3000, undefined, 'd']);
    expect(await said('migrate', '--data-dir=d', '--target-version=3.6')).toBe('');
    expect(await said('migrate', '--data-dir=d', '--target-version=3.6', '--force')).toBe('');
    expect(migrate.mock.calls.map(([, options]) => options)).toEqual(
      [false, true].map((force) => ({ dataDir: 'd', target: { major: 3, minor: 6 }, force })),
    );
    expect(await said('migrate', '--data-dir=d', '--target-version=3')).toBe(
      '128: Error: wrong target version format, expected "X.Y", got "3"\n',
    );
  });

  it('`migrate-from-etcd` and `migrate-to-etcd` validate and pass on their flags', async () => {
    const moved = { memberId: 0xa1n, clusterId: -1n, revision: 9 } as never;
    const [from, to] = [
      vi.spyOn(offline, 'migrateFromEtcd').mockResolvedValue(moved),
      vi.spyOn(offline, 'migrateToEtcd').mockResolvedValue(moved),
    ];
    const words = ['--data-dir=a', '--to=b', '--wal-dir=c', '--to-wal-dir=d'];
    const text = 'Member a1 of cluster ffffffffffffffff moved to b at revision 9\n';
    expect([
      await said('migrate-from-etcd', ...words, '--whole-cluster'),
      await said('migrate-to-etcd', ...words),
    ]).toEqual([text, text]);
    const options = { dataDir: 'a', to: 'b', walDir: 'c', toWalDir: 'd', dropsV2Keys: false };
    expect([from, to].map((f) => f.mock.calls.map(([, given]) => given))).toEqual([
      [{ ...options, wholeCluster: true }],
      [{ ...options, wholeCluster: false }],
    ]);
    const stderrOf = async (to: string): Promise<string> =>
      (await util(['migrate-from-etcd', '--data-dir=/a/', `--to=${to}`])).stderr;
    expect([await stderrOf('/a/.new'), await stderrOf('/a.new')]).toEqual([
      expect.stringContaining('is inside the old data directory'),
      '',
    ]);
    expect((await util(['migrate-to-etcd', ...words, '--whole-cluster'])).stderr).toContain(
      'unknown flag: --whole-cluster',
    );
  });
});

it('`util hashkv` skips and reports corrupt pages when salvaging', async () => {
  vi.spyOn(offline, 'computeOfflineHashKv').mockImplementation((tool) => {
    for (const page of [1, 2, 1]) tool.salvage?.leftOut(new BoltFormatError({ path: 'x.db', page, what: 'oh' }));
    return Promise.resolve({ hash: 7, hashRevision: 8, compactRevision: 5 } as never);
  });
  expect(await util(['hashkv', 'x.db', '--skip-corrupt'])).toMatchObject({
    code: 0,
    stdout: '7, 8, 5\n',
    stderr:
      'left out: x.db: page 1: oh\nleft out: x.db: page 2: oh\ncorrupt regions skipped: 2; all other data was recovered\n',
  });
  expect((await util(['hashkv', 'x.db'])).stderr).toBe('');
  vi.spyOn(offline, 'computeOfflineHashKv').mockRejectedValue(
    new offline.OfflineToolError('no such store', { exitCode: 5, hint: 'look elsewhere' }),
  );
  expect(await util(['hashkv', 'x.db'])).toMatchObject({ code: 5, stderr: 'Error: no such store\n' });
  expect((await util(['hashkv', 'x.db'], { terminal: true })).stderr).toBe(
    'Error: no such store\nhint: look elsewhere\n',
  );
});
