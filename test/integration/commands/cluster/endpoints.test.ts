// Tests the exact output and exit status of per-endpoint and membership commands, against fake members.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  type AlarmMember,
} from '../../../../src/api/gen/etcdserverpb.ts';
import { Cluster, KV, Maintenance } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { installSocketGuard } from '../../../support/socket-guard.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

let a: ScriptedMember;
let b: ScriptedMember;
const refuse = (status: ConstructorParameters<typeof RpcError>[0]) => (): never => {
  throw new RpcError(status);
};
beforeEach(async () => {
  [a, b] = [await ScriptedMember.start(), await ScriptedMember.start()];
  [a, b].forEach((member, i) =>
    member
      .on(KV.range, () => ({ header: { revision: 9 } }))
      .on(Maintenance.alarm, () => ({ alarms: [] }))
      .on(Maintenance.defragment, () => ({}))
      .on(Maintenance.status, () => ({
        header: { clusterId: 0xcn, memberId: BigInt(i + 10), revision: 9 },
        version: '3.7.1',
        storageVersion: '3.7.0',
        leader: 11n,
        dbSize: 2_000_000,
        dbSizeInUse: 1_000_000,
        dbSizeQuota: 4_000_000_000,
        raftTerm: 3,
        raftIndex: 8,
        raftAppliedIndex: 7,
      })),
  );
});
afterEach(() => Promise.all([a.close(), b.close()]));

const line = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(words, { ...options, env: { ETCDCTL_ENDPOINTS: `${a.endpoint},${b.endpoint}`, ...options.env } });
/** Replaces durations, which differ between runs, with T. */
const timeless = (text: string): string =>
  text.replace(/took( =)? [\d.]+(ns|µs|ms|s)/g, 'took$1 T').replace(/"took":"[^"]*"/g, '"took":"T"');

describe('endpoint health', () => {
  it('reports an endpoint with active alarms as unhealthy', async () => {
    b.on(Maintenance.alarm, () => ({
      alarms: [
        { memberID: 1n, alarm: AlarmType.NOSPACE },
        { memberID: 2n, alarm: AlarmType.CORRUPT },
        { memberID: 3n, alarm: 9 as AlarmType },
      ],
    }));
    const result = await line(['endpoint', 'health']);
    expect([result.code, timeless(result.stdout), result.stderr]).toEqual([
      1,
      `${a.endpoint} is healthy: successfully committed proposal: took = T\n`,
      `${b.endpoint} is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE CORRUPT UNKNOWN \nError: unhealthy cluster\n`,
    ]);
    const json = await line(['endpoint', 'health', '-w', 'json']);
    expect([json.code, timeless(json.stdout), json.stderr]).toEqual([
      1,
      `[{"endpoint":"${a.endpoint}","health":true,"took":"T"},{"endpoint":"${b.endpoint}","health":false,"took":"T","error":"Active Alarm(s): NOSPACE CORRUPT UNKNOWN "}]\n`,
      'Error: unhealthy cluster\n',
    ]);
  });

  it('treats permission denied as healthy, and other errors as unhealthy', async () => {
    a.on(KV.range, refuse(errors.permissionDenied)).on(Maintenance.alarm, refuse(errors.permissionDenied));
    expect((await line(['endpoint', 'health'])).code).toBe(0);
    a.on(KV.range, refuse(errors.corrupt));
    b.on(Maintenance.alarm, refuse(errors.corrupt));
    expect(await line(['endpoint', 'health'])).toMatchObject({
      code: 1,
      stdout: '',
      stderr: [
        `${a.endpoint} is unhealthy: failed to commit proposal: etcdserver: corrupt cluster`,
        `${b.endpoint} is unhealthy: failed to commit proposal: Unable to fetch the alarm list`,
        'Error: unhealthy cluster\n',
      ].join('\n'),
    });
  });
});

describe('endpoint status and hashkv', () => {
  const row = (endpoint: string, id: string, leads: boolean): string =>
    `${endpoint}, ${id}, 3.7.1, 3.7.0, 2.0 MB, 1.0 MB, 50%, 4.0 GB, ${leads}, false, 3, 8, 7, , , false\n`;

  it('status prints the endpoints that respond, and exits with status 1 if one fails', async () => {
    expect(await line(['endpoint', 'status'])).toMatchObject({
      code: 0,
      stdout: row(a.endpoint, 'a', false) + row(b.endpoint, 'b', true),
      stderr: '',
    });
    a.on(Maintenance.status, refuse(errors.corrupt));
    expect(await line(['endpoint', 'status'])).toMatchObject({
      code: 1,
      stdout: row(b.endpoint, 'b', true),
      stderr: `Failed to get the status of endpoint ${a.endpoint} (etcdserver: corrupt cluster)\n`,
    });
  });

  it("status includes the tsetcd version in CSV, but not in etcdctl's JSON format", async () => {
    a.pages['/metrics'] = () => 'tsetcd_build_info{version="0.9.1"} 1\n';
    b.pages['/metrics'] = () => 'etcd_server_has_leader 1\n';
    const last = (text: string): (string | undefined)[] =>
      text
        .trim()
        .split('\n')
        .map((l) => l.split(',').at(-1));
    expect(last((await line(['endpoint', 'status', '-w', 'csv'])).stdout)).toEqual(['tsetcd', '0.9.1', '']);
    expect((await line(['endpoint', 'status', '-w', 'json'])).stdout).not.toContain('0.9.1');
  });

  it('hashkv passes --rev to each endpoint and reports those that fail', async () => {
    const revisions: number[] = [];
    a.on(Maintenance.hashKV, ({ revision }) => {
      revisions.push(revision);
      return { hash: 7, hashRevision: 5 };
    });
    b.on(Maintenance.hashKV, refuse(errors.compacted));
    expect(await line(['endpoint', 'hashkv', '--rev=5'])).toMatchObject({
      code: 1,
      stdout: `${a.endpoint}, 7, 5\n`,
      stderr: `Failed to get the hash of endpoint ${b.endpoint} (${errors.compacted.message})\nError: ${errors.compacted.message}\n`,
    });
    expect(revisions).toEqual([5]);
  });

  it('--cluster queries the client URLs from the member list', async () => {
    a.on(Cluster.memberList, () => ({ members: [{ ID: 11n, clientURLs: [b.url] }, { ID: 12n }] }));
    const env = { ETCDCTL_ENDPOINTS: a.endpoint };
    expect(await line(['endpoint', 'status', '--cluster'], { env })).toMatchObject({
      code: 0,
      stdout: row(b.url, 'b', true),
    });
    a.on(Cluster.memberList, refuse(errors.corrupt));
    expect(await line(['endpoint', 'status', '--cluster'], { env })).toMatchObject({
      code: 1,
      stderr: 'Error: failed to fetch endpoints from etcd cluster member list: etcdserver: corrupt cluster\n',
    });
  });
});

describe('defrag', () => {
  it('continues with the next endpoint after one fails', async () => {
    a.on(Maintenance.defragment, refuse(errors.corrupt));
    const result = await line(['defrag']);
    expect([result.code, timeless(result.stdout), timeless(result.stderr)]).toEqual([
      1,
      `Finished defragmenting etcd member[${b.endpoint}]. took T\n`,
      `Failed to defragment etcd member[${a.endpoint}]. took T. (etcdserver: corrupt cluster)\n`,
    ]);
    expect(b.requests).toEqual(['Status', 'Defragment']);
    a.on(Maintenance.defragment, () => ({}));
    expect((await line(['defrag'])).code).toBe(0);
  });

  it('does not start on the next member while a timed-out one may still be defragmenting', async () => {
    a.hold(Maintenance.defragment);
    const result = await line(['defrag', '--command-timeout=300ms']);
    expect([result.code, timeless(result.stderr)]).toEqual([
      1,
      `Failed to defragment etcd member[${a.endpoint}]. took T. (context deadline exceeded)\n` +
        `hint: the member may still be defragmenting, and etcd does not respond until that finishes; nothing was done at ${b.endpoint}\n`,
    ]);
    expect(b.requests).toEqual([]);
    // Next, the connection to member `a` breaks during the defragmentation, and `a` then stops answering Status.
    const lost = { code: Code.Unavailable, message: 'transport is closing' };
    a.on(Maintenance.defragment, () => {
      a.hold(Maintenance.status);
      return refuse(lost)();
    });
    const cut = await line(['defrag', '--command-timeout=300ms']);
    expect([cut.code, cut.stdout, cut.stderr]).toEqual([
      1,
      '',
      expect.stringContaining(`nothing was done at ${b.endpoint}`),
    ]);
    expect(b.requests).toEqual([]);
    // A member that does not even answer Status has not started defragmenting, so the next one may start.
    a.hold(Maintenance.status);
    expect(await line(['defrag', '--command-timeout=300ms'])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining(b.endpoint) as string,
    });
    // Imitate an etcd that is busy with an earlier defragmentation: it answers no gRPC call, but serves its metrics.
    a.pages['/metrics'] = () => 'etcd_server_has_leader 1\n';
    expect(await line(['defrag', '--command-timeout=300ms'])).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(
        /^hint: the member is running, and may still be busy with an earlier defrag.*; nothing was done at /m,
      ) as string,
    });
    // Empty endpoints must fail immediately, instead of after the 60 s timeout.
    const empty = await line(['defrag', '--command-timeout=60s'], { env: { ETCDCTL_ENDPOINTS: ',' } });
    expect([empty.code, empty.stderr.match(/^hint: an endpoint is empty/gm)?.length]).toEqual([1, 2]);
  });
});

it('`member remove` and `cluster replace` refuse --dry-run through a gRPC proxy', async () => {
  a.on(Cluster.memberList, () => ({ members: [{ ID: 0n, name: 'proxy', clientURLs: [a.url] }] }));
  const env = { ETCDCTL_ENDPOINTS: a.endpoint };
  for (const words of [
    ['member', 'remove', 'b'],
    ['cluster', 'replace', 'm2', '--name=m4', '--peer-urls=http://127.0.0.1:9'],
  ])
    expect(parseFailure(await line([...words, '--dry-run', jsonErrors], { env }))).toEqual(
      exitsWith(1, 'endpointIsProxy'),
    );
});

it('`defrag --cluster` prints a hint when the endpoint is a gRPC proxy', async () => {
  a.on(Cluster.memberList, () => ({ members: [{ ID: 0n, name: 'proxy', clientURLs: [a.url] }] }));
  const { code, stderr } = await line(['defrag', '--cluster'], { env: { ETCDCTL_ENDPOINTS: a.endpoint } });
  expect([code, stderr]).toEqual([0, expect.stringContaining('hint: a gRPC proxy answers')]);
});

describe('move-leader', () => {
  it('sends the request to the endpoint that is the leader, and validates the member id', async () => {
    let target = 0n;
    b.on(Maintenance.moveLeader, ({ targetID }) => {
      target = targetID;
      return {};
    });
    expect(await line(['move-leader', 'fe'])).toMatchObject({
      code: 0,
      stdout: 'Leadership transferred from b to fe\n',
      stderr: '',
    });
    expect([target, a.requests, b.requests]).toEqual([0xfen, ['MemberList', 'Status'], ['Status', 'MoveLeader']]);
    expect(await line(['move-leader', 'fe'], { env: { ETCDCTL_ENDPOINTS: a.endpoint } })).toMatchObject({
      code: 128,
      stderr: `Error: no leader endpoint given at [${a.endpoint}]\n`,
    });
    b.on(Maintenance.moveLeader, refuse(errors.badLeaderTransferee));
    expect(await line(['move-leader', 'fe'])).toMatchObject({
      code: 1,
      stderr: `Error: ${errors.badLeaderTransferee.message}\n`,
    });
    expect(await line(['move-leader', 'xyz'], { program: 'etcdctl' })).toMatchObject({
      code: 128,
      stderr: 'Error: strconv.ParseUint: parsing "xyz": invalid syntax\n',
    });
    for (const words of [[], ['a', 'b']])
      expect(await line(['move-leader', ...words])).toMatchObject({
        code: 128,
        stderr: 'Error: move-leader command needs 1 argument\n',
      });
  });
});

it('`member remove` confirms success by the member list when the member stops before replying', async () => {
  const members = [{ ID: 10n }, { ID: 11n }];
  for (const member of [a, b])
    member.on(Cluster.memberRemove, refuse(errors.stopped)).on(Cluster.memberList, () => ({ members }));
  expect(await line(['member', 'remove', 'a'])).toMatchObject({ code: 1, stdout: '' });
  members.shift();
  expect(await line(['member', 'remove', 'a'])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(' removed from cluster ') as string,
  });
  expect(await line(['member', 'remove', 'a'], { program: 'etcdctl' })).toMatchObject({ code: 1, stdout: '' });
  // A gRPC proxy returns only itself as the member list. That does not prove the removal, so the command fails.
  members.splice(0, 1, { ID: 0n });
  expect(await line(['member', 'remove', 'a'])).toMatchObject({ code: 1, stdout: '' });
});

it('`move-leader` skips an unreachable endpoint', async () => {
  b.on(Maintenance.moveLeader, () => ({}));
  await a.close();
  expect(await line(['move-leader', 'fe', '--command-timeout=500ms'])).toMatchObject({
    code: 0,
    stdout: 'Leadership transferred from b to fe\n',
    stderr: '',
  });
  expect(await line(['move-leader', 'fe', '--command-timeout=500ms'], { program: 'etcdctl' })).toMatchObject({
    code: 1,
    stdout: '',
  });
  const only = await line(['move-leader', 'fe', '--command-timeout=500ms'], { env: { ETCDCTL_ENDPOINTS: a.endpoint } });
  expect([only.code, only.stderr]).toEqual([1, expect.stringContaining(`nothing is listening at ${a.endpoint}`)]);
});

describe('alarms', () => {
  it('are listed, and cleared one by one', async () => {
    let raised: AlarmMember[] = [
      { memberID: 10n, alarm: AlarmType.NOSPACE },
      { memberID: 11n, alarm: AlarmType.NONE },
      { memberID: 11n, alarm: AlarmType.CORRUPT },
    ];
    const cleared: string[] = [];
    for (const member of [a, b])
      member.on(Maintenance.alarm, ({ action, memberID, alarm }) => {
        if (action === AlarmAction.GET) return { alarms: raised };
        cleared.push(`${action} ${memberID} ${alarm}`);
        raised = raised.filter((r) => r.memberID !== memberID || r.alarm !== alarm);
        return { alarms: [{ memberID, alarm }] };
      });
    expect(await line(['alarm', 'list'])).toMatchObject({
      code: 0,
      stdout: 'memberID:10 alarm:NOSPACE\nmemberID:11\nmemberID:11 alarm:CORRUPT\n',
    });
    expect(await line(['alarm', 'disarm'])).toMatchObject({
      code: 0,
      stdout: 'memberID:10 alarm:NOSPACE\nmemberID:11 alarm:CORRUPT\n',
    });
    expect(cleared).toEqual([`${AlarmAction.DEACTIVATE} 10 1`, `${AlarmAction.DEACTIVATE} 11 2`]);
    for (const name of ['list', 'disarm'])
      expect(await line(['alarm', name, 'x'])).toMatchObject({
        code: 128,
        stderr: `Error: alarm ${name} command accepts no arguments\n`,
      });
  });
});

describe('member', () => {
  const header = { clusterId: 0xcn };
  const both = [
    { ID: 1n, name: 'm1', peerURLs: ['http://10.0.0.1:2380'], clientURLs: ['http://10.0.0.1:2379'] },
    { ID: 0xabcn, peerURLs: ['http://10.0.0.2:1', 'http://10.0.0.2:2'] },
  ];

  it('`add` sends the peer URLs and prints the settings that start the new member', async () => {
    const asked: unknown[] = [];
    for (const member of [a, b])
      member.on(Cluster.memberAdd, (request) => {
        asked.push(request);
        return { header, member: both[1], members: both };
      });
    const urls = '--peer-urls=http://10.0.0.2:2,http://10.0.0.2:1';
    const settings = `\nETCD_NAME="m2"\nETCD_INITIAL_CLUSTER="m1=http://10.0.0.1:2380,m2=http://10.0.0.2:1,m2=http://10.0.0.2:2"\nETCD_INITIAL_ADVERTISE_PEER_URLS="http://10.0.0.2:2,http://10.0.0.2:1"\nETCD_INITIAL_CLUSTER_STATE="existing"\n`;
    expect((await line(['member', 'add', 'm2', urls])).stdout).toBe(
      `Member              abc added to cluster                c\n${settings}`,
    );
    expect((await line(['member', 'add', 'm2', '--learner', urls])).stdout).toBe(
      `Member              abc added as learner to cluster                c\n${settings}`,
    );
    expect((await line(['member', 'add', 'm2', urls, '-w', 'json'])).stdout).toBe(
      '{"header":{"cluster_id":12},"member":{"ID":2748,"peerURLs":["http://10.0.0.2:1","http://10.0.0.2:2"]},"members":[{"ID":1,"name":"m1","peerURLs":["http://10.0.0.1:2380"],"clientURLs":["http://10.0.0.1:2379"]},{"ID":2748,"peerURLs":["http://10.0.0.2:1","http://10.0.0.2:2"]}]}\n',
    );
    expect(asked).toEqual(
      [false, true, false].map((isLearner) => ({ peerURLs: ['http://10.0.0.2:1', 'http://10.0.0.2:2'], isLearner })),
    );
  });

  it.each([
    [['add'], 'member name not provided'],
    [['add', 'm2'], 'member peer urls not provided'],
    [['add', 'm2', 'm3'], 'too many arguments'],
    [['add', 'm2', 'http://a:1'], 'too many arguments, did you mean --peer-urls=http://a:1'],
    [['remove'], 'member ID is not provided'],
    [['promote', '1', '2'], 'member ID is not provided'],
    [['update', '1'], 'member peer urls not provided'],
  ])('%j exits with status 128 and sends no request', async (words, why) => {
    expect(await line(['member', ...words])).toMatchObject({ code: 128, stdout: '', stderr: `Error: ${why}\n` });
    expect([...a.requests, ...b.requests]).toEqual([]);
  });

  it('`update`, `promote` and `remove` address a member by its hex id', async ({ onTestFinished }) => {
    // Block all other connections, since the commands dial the example addresses in the member list.
    const sockets = installSocketGuard([a, b].map(({ url }) => Number(new URL(url).port)));
    onTestFinished(() => sockets.restore());
    const asked: unknown[] = [];
    const answer = (request: unknown) => {
      asked.push(request);
      return { header, members: both };
    };
    for (const member of [a, b])
      member
        .on(Cluster.memberPromote, answer)
        .on(Cluster.memberRemove, answer)
        .on(Cluster.memberUpdate, answer)
        .on(Cluster.memberList, () => ({ header, members: both }));
    const words = async (...some: string[]): Promise<string> => (await line(['member', ...some])).stdout;
    expect(await words('promote', 'abc')).toBe('Member              abc promoted in cluster                c\n');
    expect(await words('update', 'abc', '--peer-urls=http://b:2,http://a:1')).toBe(
      'Member              abc updated in cluster                c\n',
    );
    expect(await words('remove', 'abc')).toBe('Member              abc removed from cluster                c\n');
    expect(asked).toEqual([{ ID: 0xabcn }, { ID: 0xabcn, peerURLs: ['http://a:1', 'http://b:2'] }, { ID: 0xabcn }]);
    const would = async (id: string): Promise<string> => words('remove', id, '--dry-run');
    expect([await would('1'), await would('2')]).toEqual([
      'would remove member 1, called m1, from a cluster of 2\n  http://10.0.0.1:2380\n  0 of 2 voters may fail now, nothing can be written afterwards: no quorum among 1 voters\n',
      // Member 2 does not exist, so its dry run prints nothing.
      '',
    ]);
    expect(await words('list')).toBe(
      '1, started, m1, http://10.0.0.1:2380, http://10.0.0.1:2379, false\nabc, unstarted, , http://10.0.0.2:1,http://10.0.0.2:2, , false\n',
    );
  });

  it('`list --consistency` selects a linearizable or serializable read', async () => {
    const linear: boolean[] = [];
    for (const member of [a, b])
      member.on(Cluster.memberList, ({ linearizable }) => {
        linear.push(linearizable);
        return {};
      });
    for (const how of ['l', 's']) await line(['member', 'list', `--consistency=${how}`]);
    expect(linear).toEqual([true, false]);
    expect(await line(['member', 'list', '--consistency=x'])).toMatchObject({
      code: 4,
      stderr: 'Error: unknown consistency flag "l"\n',
    });
  });
});

describe('downgrade', () => {
  it('sends the action and target version, and requires exactly one version', async () => {
    const asked: unknown[] = [];
    for (const member of [a, b])
      member.on(Maintenance.downgrade, (request) => {
        asked.push(request);
        return { version: '3.7' };
      });
    for (const words of [['validate', '3.6'], ['enable', '3.6'], ['cancel']])
      expect(await line(['downgrade', ...words])).toMatchObject({
        code: 0,
        stdout: `Downgrade ${words[0]} success, cluster version 3.7\n`,
      });
    expect(asked).toEqual([
      { action: 0, version: '3.6' },
      { action: 1, version: '3.6' },
      { action: 2, version: '' },
    ]);
    for (const [words, why] of [
      [[], 'TARGET_VERSION not provided'],
      [['3.6', '3.5'], 'too many arguments'],
      [[''], 'target version not provided'],
    ] as const)
      expect(await line(['downgrade', 'enable', ...words])).toMatchObject({ code: 128, stderr: `Error: ${why}\n` });
  });
});
