// Tests doctor, top, replace, snapshot save, defrag, and the printed commands that start a member.
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import {
  completeMemberRemovalRecord,
  readRemovalRecordEndpoints,
  saveMemberRemovalRecord,
  readMemberRemovalRecord,
} from '../../../../src/ops/replace/removal-record.ts';
import {
  formatJoinCommand,
  formatJoinSettings,
  formatMemberStartCommands,
  planNewMember,
} from '../../../../src/ops/start-commands.ts';
import { renderTopLines } from '../../../../src/commands/cluster/top/view.ts';
import { runCli, CliFixture } from '../../../support/command-line.ts';
import { FakeCluster } from '../../../support/fake-member.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { scratch } from '../../../support/scratch.ts';

let cli: CliFixture;
const dir = scratch().dir;
beforeAll(async () => {
  cli = await CliFixture.open();
});

describe('doctor', () => {
  it('prints a suggested command on its own line, without a trailing comment', async () => {
    await cli.ok(['user', 'add', 'ops', '--no-password']);
    const { stdout } = await cli.run(['doctor']);
    await cli.ok(['user', 'delete', 'ops']);
    expect(stdout).toMatch(/ auth enable --confirm[^#\n]*\n {10}requests without a user are then rejected\n/);
  });

  it('prints a summary line and sets the exit status by severity', async () => {
    expect(await cli.run(['doctor'])).toMatchObject({ code: 0, stdout: 'healthy: 1 member, 0 may fail\n' });
    const fake = await FakeCluster.start([{ status: { version: '3.4.0' } }, {}]);
    try {
      const env = { ETCDCTL_ENDPOINTS: fake.endpoints.join(',') };
      const result = await runCli(['doctor'], { env });
      expect(result.code).toBe(1);
      expect(result.stdout).toMatch(/^warning: \d warnings; 2 members, 0 may fail\nwarning {3}/);
      expect(await runCli(['doctor', '--fail-on=critical'], { env })).toMatchObject({ code: 0 });
      expect(JSON.parse((await runCli(['doctor', '-w', 'json'], { env })).stdout)).toMatchObject({
        verdict: 'warning',
        members: 2,
      });
    } finally {
      await fake.close();
    }
  });

  it('reports an unreachable endpoint or invalid settings as critical', async () => {
    const away = await runCli(['doctor', `--endpoints=${unreachableEndpoint}`, '--command-timeout=1s']);
    expect(away.code).toBe(2);
    expect(away.stdout).toContain(`critical: 1 problem\ncritical  ${unreachableEndpoint}: nothing listens there`);
    expect(await cli.fails(['doctor', 'x'])).toMatchObject({ code: 3 });
    expect(await cli.fails(['doctor', '--fail-on=info'])).toMatchObject({ code: 3 });
    for (const flag of ['--context=typo', '--endpoints=', '--nope'])
      expect(await cli.failure(['doctor', flag], { env: { ETCDCTL_ENDPOINTS: undefined } }), flag).toMatchObject({
        code: 3,
      });
    expect(await cli.fails(['doctor', '-w', 'table'])).toMatchObject({ code: 3 });
    expect(await runCli(['doctor', '--endpoints=,'])).toMatchObject({
      code: 3,
      stderr: 'Error: no endpoint is given\n',
    });
    const file = join(dir, 'no.pem');
    const settings = await cli.run(['doctor', `--cacert=${file}`, '-w', 'json']);
    expect(JSON.parse(settings.stdout)).toMatchObject({ verdict: 'critical', findings: [{ id: 'settings' }] });
  });
});

describe('top', () => {
  it('--once prints the activity of one interval, and rejects invalid arguments', async () => {
    const top = cli.start(['top', '--once', '--interval=1500ms', '-w', 'json']);
    const writing = setInterval(() => void cli.put({ 'hot/a': 'x', 'hot/b': 'x' }), 20);
    const { code, stdout } = await top.done;
    clearInterval(writing);
    expect(code).toBe(0);
    const shown = JSON.parse(stdout) as {
      changes: { keys: { name: string; changesPerSecond: number }[]; prefixes: { name: string }[] };
    };
    expect(shown).toMatchObject({ members: [{ name: 'embedded', role: 'leader', lag: 0 }] });
    expect(shown.changes.keys[0]).toMatchObject({ name: expect.stringMatching(/^hot\/[ab]$/) as string });
    expect(shown.changes.keys[0]?.changesPerSecond).toBeGreaterThan(0);
    expect(shown.changes.prefixes[0]).toMatchObject({ name: 'hot/' });
    expect(await cli.fails(['top', '--interval=499ms'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['top', 'x'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['top', '-w', 'table'])).toMatchObject({ code: 4 });
  });

  const hot = (name: string, changes: number) => ({ name: Buffer.from(name), changes });
  const requests = { get: 1.25, put: 9.96, delete: 0, txn: 100.4, lease: 0.04, other: 3 };
  const load = {
    at: '',
    revision: 12,
    leases: 3,
    members: [
      {
        id: 'a1',
        name: 'm1',
        role: 'leader',
        requests,
        eventsPerSecond: 5,
        watchers: 7,
        readMs: 1.23,
        writeMs: 12.3,
        syncMs: 0.1,
        dbBytes: 2_000_000,
        lag: 0,
      },
      { id: 'a2', name: '', role: 'away', away: 'no answer' },
    ],
  } as const;
  const changes = { seconds: 2, keys: [hot('k/1', 20), hot('k/2', 1)], folders: [hot('k/', 21)] };

  it('renders metrics in columns, dropping the least important on a narrow terminal', () => {
    const lines = renderTopLines({ load, changes }, { rows: 40, columns: 200 });
    expect(lines[0]).toBe('members: 2  revision: 12  leases: 3');
    const cells = lines.slice(2, 5).map((l) => l.trim().split(/ {2,}/));
    expect(cells[0]?.slice(0, 11)).toEqual([
      'member',
      'role',
      'get/s',
      'put/s',
      'del/s',
      'txn/s',
      'lease/s',
      'other/s',
      'read',
      'write',
      'sync',
    ]);
    expect(cells[1]?.slice(0, 11)).toEqual([
      'm1',
      'leader',
      '1.3',
      '10',
      '0',
      '100',
      '0.0',
      '3.0',
      '1.2ms',
      '12ms',
      '0.1ms',
    ]);
    expect(cells[2]?.slice(0, 3)).toEqual(['a2', 'away', '-']);
    expect(lines.slice(5)).toEqual([
      'a2 is down: no answer',
      '',
      'changes/s  below',
      '       11  k/',
      '',
      'changes/s  key',
      '       10  k/1',
      '      0.5  k/2',
    ]);
    const narrow = renderTopLines({ load, changes }, { rows: 40, columns: 70 });
    expect(narrow[2]).not.toContain('other/s');
    expect(narrow[2]).toContain('put/s');
    expect((narrow[2] ?? '').length).toBeLessThanOrEqual(70);
  });

  it('fits its output to the terminal height', () => {
    const many = {
      ...changes,
      keys: Array.from({ length: 20 }, (_, i) => hot(`k/${i}`, 40)),
      folders: Array.from({ length: 20 }, (_, i) => hot(`f${i}/`, 40)),
    };
    for (const rows of [16, 17, 24])
      expect(renderTopLines({ load, changes: many }, { rows, columns: 200 }).length).toBeLessThanOrEqual(rows);
    expect(
      renderTopLines({ load, changes: { ...changes, keys: [], folders: [] } }, { rows: 20, columns: 200 }).at(-1),
    ).toBe('no key changes');
    expect(
      renderTopLines({ load, changes: { ...changes, refused: 'not you' } }, { rows: 20, columns: 200 }).at(-1),
    ).toBe('changes cannot be watched: not you');
  });
});

describe('snapshot save', () => {
  it('writes an owner-only file, and keeps the old file when the download fails', async () => {
    await cli.put({ a: '1' });
    const file = join(dir, 'snap.db');
    expect(await cli.ok(['snapshot', 'save', file])).toMatch(
      new RegExp(`^Snapshot saved at ${file}\\nServer version 3\\.\\d+\\.\\d+\\n$`),
    );
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(statSync(file).size % 512).toBe(32);
    expect(readdirSync(dir)).toEqual(['snap.db']);
    expect(await runCli(['util', 'snapshot', 'status', file])).toMatchObject({ code: 0 });
    expect(await cli.fails(['snapshot', 'save', join(dir, 'no/snap.db')])).toMatchObject({ code: 5 });
    expect(await cli.fails(['snapshot', 'save'])).toMatchObject({ code: 128 });
    writeFileSync(file, 'old');
    expect(
      await runCli(['snapshot', 'save', file, `--endpoints=${unreachableEndpoint}`, '--command-timeout=300ms']),
    ).toMatchObject({ code: 5 });
    expect([readdirSync(dir), readFileSync(file, 'utf8')]).toEqual([['snap.db'], 'old']);
  });

  describe('with several endpoints', () => {
    const save = (endpoints: readonly string[], program = 'tsetcd') =>
      runCli(['snapshot', 'save', join(dir, 'snap.db'), `--endpoints=${endpoints.join()}`, '--command-timeout=2s'], {
        program,
      });

    it('chooses a member that responds, and names it', async () => {
      expect(await save([unreachableEndpoint, ...cli.member.endpoints])).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/^Snapshot saved at /),
        stderr: `Saving the snapshot of ${cli.member.endpoints[0]}\n`,
      });
      expect(await runCli(['util', 'snapshot', 'status', join(dir, 'snap.db')])).toMatchObject({ code: 0 });
    });

    it('fails with status 5 if none responds', async () => {
      expect(await save([unreachableEndpoint, unreachableEndpoint])).toMatchObject({ code: 5, stdout: '' });
    });

    it('is refused under the name etcdctl', async () => {
      expect(await save([unreachableEndpoint, ...cli.member.endpoints], 'etcdctl')).toMatchObject({
        code: 5,
        stderr: expect.stringContaining('one selected node'),
      });
    });
  });
});

describe('adding or replacing a member', () => {
  const member = (name: string, i: number, scheme = 'http'): Member => ({
    ID: BigInt(i),
    name,
    peerURLs: [`http://10.0.0.${i}:2380`],
    clientURLs: name === '' ? [] : [`${scheme}://10.0.0.${i}:1234`],
    isLearner: false,
  });

  it('prints shell-quoted commands that start the new member', () => {
    const lines = formatMemberStartCommands(
      "new one's",
      ['http://10.0.0.3:2380'],
      [member('m1', 1, 'https'), member('m2', 2, 'https'), member('', 3)],
    );
    expect(lines).toContain('and its certificates:');
    expect(lines).toContain(
      `tsetcd server --name 'new one'\\''s' --data-dir /var/lib/new_one_s.etcd --join https://10.0.0.1:1234,https://10.0.0.2:1234 --listen-peer-urls http://10.0.0.3:2380 --listen-client-urls https://10.0.0.3:1234 --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt\n`,
    );
    expect(lines).toContain(
      `--initial-cluster 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,new one'\\''s=http://10.0.0.3:2380'`,
    );
    expect(formatMemberStartCommands('m2', ['http://10.0.0.2:2380'], [member('m1', 1)])).toContain('data directory:\n');
    // --trusted-ca-file must be omitted, or the new member would require client certificates while the others do not.
    const how = { user: 'root', certificate: false };
    const plain = formatMemberStartCommands('m2', ['https://10.0.0.2:2380'], [member('m1', 1, 'https')], how);
    expect(plain).toContain(
      ' --join-user root --join-password-file password.txt --cert-file server.crt --key-file server.key --peer-cert-file',
    );
    expect(
      formatMemberStartCommands('m2', ['https://10.0.0.2:2380'], [member('m1', 1, 'https')], {
        user: '',
        certificate: true,
      }),
    ).toContain(
      '--listen-client-urls https://10.0.0.2:1234 --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --peer-cert-file',
    );
    // etcd's default client URLs are loopback addresses, which another machine cannot use for --join.
    const shy = { ...member('m1', 1), clientURLs: ['http://localhost:2379', 'http://[::1]:2379'] };
    expect(formatMemberStartCommands('m2', ['http://10.0.0.2:2380'], [shy])).toContain('--join http://10.0.0.1:2379 ');
    expect(
      formatMemberStartCommands('m2', ['http://127.0.0.1:2'], [{ ...shy, peerURLs: ['http://127.0.0.1:1'] }]),
    ).toContain("--join 'http://localhost:2379,http://[::1]:2379'");
  });

  it('drops no security setting for a member of a cluster with certificate users', () => {
    const next = planNewMember(
      'no',
      ['https://db2.test:2380'],
      [member('m1', 1, 'https')],
      { user: '', certificate: true },
      [],
    );
    expect(formatJoinSettings(next).match(/(?<=^  ).*/gm)).toEqual([
      'name: "no"',
      'join: "https://10.0.0.1:1234"',
      'listen-client-urls: "https://0.0.0.0:1234"',
      'advertise-client-urls: "https://db2.test:1234"',
      'listen-peer-urls: "https://0.0.0.0:2380"',
      'initial-advertise-peer-urls: "https://db2.test:2380"',
    ]);
    expect(formatJoinCommand(next)).toContain(
      '--peer-trusted-ca-file ca.crt --peer-client-cert-auth --client-cert-auth',
    );
  });

  it('includes --quota-backend-bytes in the start command unless the quota is the default', () => {
    const flags = (quotaBytes: number): unknown =>
      formatMemberStartCommands('m2', ['http://10.0.0.2:2380'], [member('m1', 1)], undefined, [], quotaBytes).match(
        /--quota-backend-bytes=\S+/g,
      );
    expect([flags(2 ** 31), flags(8e9)]).toEqual([
      null,
      ['--quota-backend-bytes=8000000000', '--quota-backend-bytes=8000000000'],
    ]);
  });

  it('suggests a client port that no other member on the same host uses', () => {
    const at = (host: string, port: number): Member => ({
      ...member('m', port),
      peerURLs: [`http://${host}:${port}`],
      clientURLs: [`http://localhost:${port - 1}`],
    });
    const portFor = (peerUrl: string, ...members: Member[]): string | undefined =>
      / tsetcd .*--listen-client-urls http:\S+:(\d+)/.exec(formatMemberStartCommands('new', [peerUrl], members))?.[1];
    expect(portFor('http://127.0.0.1:3380', at('localhost', 2380), at('127.0.0.1', 2480))).toBe('3379');
    expect(portFor('http://10.0.0.1:2381', at('10.0.0.1', 2380))).toBe('2382');
    expect(portFor('http://10.0.0.2:3380', at('10.0.0.1', 2380))).toBe('2379');
  });

  it("reuses the replaced member's client port unless it is still in use", () => {
    const replaced = ['http://10.0.0.2:5000', 'http://localhost:5001'];
    const others = [member('m1', 1), { ...member('m2', 2), clientURLs: replaced }];
    const line = (peerUrl: string, members: readonly Member[]): string =>
      formatMemberStartCommands('new', [peerUrl], members, undefined, replaced);
    expect(line('http://10.0.0.3:2380', others)).toContain('--listen-client-urls http://10.0.0.3:5000\n');
    expect(line('http://10.0.0.2:2381', others.slice(0, 1))).toContain('--listen-client-urls http://10.0.0.2:5000\n');
    expect(line('http://10.0.0.2:2381', others)).toContain('--listen-client-urls http://10.0.0.2:1234\n');
  });

  it('saves a record of the removed member in the cache directory and reads it back', () => {
    const env = { XDG_CACHE_HOME: dir };
    const removal = { cluster: 'c1', old: 'm/1', urls: ['http://a:1', 'http://b:1'] };
    const noted = {
      id: 'ab',
      endpoints: ['http://c:1', 'http://d:1'],
      given: ['e:1', 'f:1'],
      clientUrls: ['http://m:1', 'http://m:2'],
    };
    expect(readMemberRemovalRecord(removal, env)).toBeUndefined();
    saveMemberRemovalRecord(removal, noted, env);
    expect(readMemberRemovalRecord(removal, env)).toEqual({ urls: removal.urls, ...noted });
    expect(readRemovalRecordEndpoints(removal, ['e:1'], env)).toEqual(noted.endpoints);
    // The record must not match other endpoints, since another cluster may have a member of the same name.
    expect(readRemovalRecordEndpoints(removal, ['g:1'], env)).toEqual([]);
    expect(readRemovalRecordEndpoints({ ...removal, urls: ['http://a:1'] }, ['e:1'], env)).toEqual([]);
    for (const other of [{ cluster: 'c2' }, { old: 'm2' }])
      expect(readMemberRemovalRecord({ ...removal, ...other }, env)).toBeUndefined();
    completeMemberRemovalRecord(removal, env, { ...noted, endpoints: ['http://a:2'] });
    expect(readMemberRemovalRecord(removal, env)).toBeUndefined();
    expect(readRemovalRecordEndpoints(removal, ['e:1'], env)).toEqual(['http://a:2']);
    // Earlier releases did not record the user's endpoints, so their records match any endpoints.
    writeFileSync(join(dir, 'tsetcd/replacing/done-c1-m%2F1'), 'http://a:1\nhttp://b:1\n\nab\nhttp://c:1');
    expect(readRemovalRecordEndpoints(removal, ['g:1'], env)).toEqual(['http://c:1']);
    saveMemberRemovalRecord(removal, noted, {});
    expect(readMemberRemovalRecord(removal, {})).toBeUndefined();
    rmSync(join(dir, 'tsetcd'), { recursive: true });
  });

  it('`cluster replace` validates the old member and new URL, and prints its plan with --dry-run', async () => {
    const replace = (...words: string[]) =>
      cli.fails(['cluster', 'replace', ...words], { env: { XDG_CACHE_HOME: dir } });
    const [own = ''] = (await cli.member.client.members())[0]?.peerURLs ?? [];
    expect(await replace('none', '--name=n', `--peer-urls=http://${unreachableEndpoint}`)).toMatchObject({
      code: 1,
      error: expect.stringMatching(/^no member none; the cluster has embedded\./) as string,
    });
    expect(await replace('embedded', '--name=n', `--peer-urls=${own}`)).toMatchObject({ code: 128 });
    expect(await replace('--name=n', `--peer-urls=http://${unreachableEndpoint}`)).toMatchObject({ code: 128 });
    const id = cli.member.memberId.toString(16);
    for (const name of ['embedded', id, `00${id.toUpperCase()}`])
      expect(
        await cli.ok([
          'cluster',
          'replace',
          name,
          '--name=n',
          `--peer-urls=http://${unreachableEndpoint}`,
          '--dry-run',
        ]),
      ).toBe(
        `would change a cluster of 1, in this order\n  add n at http://${unreachableEndpoint} as a learner, and promote it when it has caught up\n  remove ${name}\n  0 of 1 voters may fail now, 0 of 1 afterwards\n`,
      );
  });

  it('`cluster replace --for=0s` adds the learner once and returns without waiting', async () => {
    const words = [
      'cluster',
      'replace',
      'embedded',
      '--name=n',
      `--peer-urls=http://${unreachableEndpoint}`,
      '--for=0s',
    ];
    for (const added of ['added n as a learner\n', '']) {
      const result = await cli.run(words, { env: { XDG_CACHE_HOME: dir } });
      expect(result).toMatchObject({
        code: 0,
        stderr: `0 of 1 voters may fail now, 0 of 1 afterwards\n${added}once the new member is running, run this command again: embedded stays until then\n`,
      });
      expect(result.stdout).toContain('tsetcd server --name n --data-dir /var/lib/n.etcd --join ');
    }
    const members = await cli.member.client.members();
    expect(members.map((m) => [m.name, m.isLearner])).toEqual(
      expect.arrayContaining([
        ['embedded', false],
        ['', true],
      ]),
    );
    const learner = members.find((m) => m.isLearner)?.ID.toString(16) ?? '';
    expect(await cli.ok(['member', 'remove', learner, '--dry-run'])).toBe(
      `would remove member ${learner}, which has not started, from a cluster of 2\n  http://${unreachableEndpoint}\n  0 of 1 voters may fail now, 0 of 1 afterwards\n`,
    );
    await cli.ok(['member', 'remove', learner]);
  });
});
