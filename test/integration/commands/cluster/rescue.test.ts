// Tests `cluster rescue`: its report on the surviving logs, its safety checks, and its actions once confirmed. Access
// to data directories is mocked here, and tested separately.
import { resolve } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import * as peerListener from '../../../../src/ops/peer-listener.ts';
import { otherSettingsHint } from '../../../../src/ops/start-commands.ts';
import * as offline from '../../../../src/commands/util/offline.ts';
import type { SurvivingMember } from '../../../../src/commands/util/offline.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { speedUpProcessClock } from '../../../support/fast-clock.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors, withReason, type Failure } from '../../../support/error-reason.ts';

type Members = SurvivingMember['members'];
const member = (id: bigint, name: string, more: Partial<Members[number]> = {}): Members[number] => ({
  id,
  name,
  peerUrls: [`http://${unreachableEndpoint}`],
  clientUrls: [],
  isLearner: false,
  ...more,
});
const served = [`http://${unreachableEndpoint}`, `https://${unreachableEndpoint}`];
const three: Members = [member(1n, 'm1', { clientUrls: served }), member(2n, 'm2'), member(3n, 'm3')];

/** Describes the data directory of member `id`, whose log has entries with these terms. */
const log = (id: bigint, terms: readonly number[], more: Partial<SurvivingMember> = {}): SurvivingMember => ({
  dataDir: `/m${id}`,
  memberId: id,
  clusterId: 0xcn,
  members: three,
  removed: new Set(),
  rescuedFrom: undefined,
  lost: undefined,
  lastTerm: terms.at(-1) ?? 0,
  lastIndex: terms.length,
  commit: terms.length,
  revision: { min: 7, max: 7 },
  isEtcd: false,
  bumpedBy: 0,
  termAt: (index) => terms[index - 1],
  ...more,
});

const { listenForPeerConnection } = peerListener;
let logs: readonly SurvivingMember[];
let made: unknown[];
beforeEach(() => {
  made = [];
  speedUpProcessClock();
  // Shorten the wait for incoming peer connections to 20 ms, since the fake members never dial a peer.
  vi.spyOn(peerListener, 'listenForPeerConnection').mockImplementation((urls) => listenForPeerConnection(urls, 20));
  vi.spyOn(offline, 'readSurvivingMember').mockImplementation((_tool, dir, walDir) => {
    const found = logs.find((l) => l.dataDir === dir);
    return found === undefined
      ? Promise.reject(new offline.OfflineToolError(`no ${dir}${walDir}`))
      : Promise.resolve(found);
  });
  vi.spyOn(offline, 'measureRescueCopySpace').mockResolvedValue({ bytes: 102e6, freeBytes: 159e6 });
  vi.spyOn(offline, 'forceSingleMemberCluster').mockImplementation((_tool, options) => {
    made.push(options);
    return Promise.resolve(options.copy);
  });
});
afterEach(() => {
  vi.restoreAllMocks();
});
const rescue = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(['cluster', 'rescue', ...words], options);
/** Runs a rescue that must fail before it prints a result. */
async function refusal(...words: string[]): Promise<Failure> {
  const result = await rescue([...words, '--yes', jsonErrors]);
  expect(result.stdout).toBe('');
  return parseFailure(result);
}

describe('the report of `cluster rescue`', () => {
  const revisionAdvice = `
Before you decide (docs/runbooks/quorum-loss.md):
  m1 has the data of revision 7.
  A backup may be newer. If \`tsetcd backup list --from LOCATION\` shows a higher revision, restore that instead.
  A standby may be newer too: \`tsetcd make-mirror --promote --dry-run STANDBY\` shows the last revision that it has received.
  The rescue adds 1000000000 to that revision, and compacts the history, so watchers must read their keys again.
`;

  it.each([
    { why: 'with --bump-revision=0', flags: ['--bump-revision=0'], more: {}, advice: 'leave out --bump-revision=0' },
    { why: "for etcd's directory", flags: [], more: { isEtcd: true }, advice: 'The runbook shows how' },
  ])('warns that revisions are used again $why', async ({ flags, more, advice }) => {
    logs = [log(1n, [1, 1], more)];
    const { stdout } = await rescue(['/m1', '--dry-run', ...flags]);
    expect(stdout).toMatch(new RegExp(`fencing tokens can repeat.*${advice}`, 's'));
    expect(stdout).not.toContain('The rescue adds');
  });

  it('gives both bounds of the revision if the store is behind the log', async () => {
    logs = [log(1n, [1, 1], { revision: { min: 7, max: 9 } })];
    expect((await rescue(['/m1', '--dry-run'])).stdout).toContain('revision 9 at most: its store has revision 7');
  });

  it('lists the logs newest first, and what would be lost', async () => {
    const members = [...three, member(0xabcn, ''), member(5n, 'm5', { isLearner: true })];
    logs = [log(1n, [1, 1, 2, 3, 3], { members, commit: 3 }), log(2n, [1, 1, 2, 2, 2, 2], { members })];
    expect(await rescue(['/m2', '/m1', '--dry-run'])).toMatchObject({
      code: 0,
      stderr: '',
      stdout: `Cluster c, 5 members:
  m1: log up to index 5 of term 3, the newest (/m1)
  m2: log up to index 6 of term 2 (/m2)
  abc, m3, m5: no data directory given, and no answer

Forcing a new cluster from m1:
  Its whole log is kept, including the tail (2 entries) that was not yet known to be committed.
  m2 has 3 entries of an older term that are lost: they were never committed or acknowledged.
  Writes that only abc, m3, m5 had are lost; their number is unknown.
  They may only be unreachable from this machine. If so, there will be two clusters, each with its own writes.
  Removed from the cluster: abc, m2, m3, m5. They can join again, with empty data directories.
  The cluster then has one member, and no fault tolerance until others have joined.
  Its directory is copied first, which takes up to 102 MB; 159 MB are free on that disk.
${revisionAdvice}`,
    });
  });

  it('flags a log that lacks acknowledged writes', async () => {
    logs = [log(1n, [1, 1], { lost: 'an old copy was put in its place' })];
    expect((await rescue(['/m1', '--dry-run'])).stdout).toContain(
      'm1: log up to index 2 of term 1 (/m1)\n    It lacks writes that were acknowledged: an old copy was put in its place\n',
    );
  });

  it('names the member that the log in --wal-dir belongs to', async () => {
    logs = [log(2n, [1, 1], { dataDir: '/m1' })];
    expect((await rescue(['/m1', '--wal-dir=/wal', '--dry-run'])).stdout).toContain(
      'The log in /wal is that of m2: check that /m1 is',
    );
  });

  it('points out when the surviving members still form a majority', async () => {
    logs = [log(1n, [1, 1], { commit: 1 }), log(3n, [1, 1])];
    expect((await rescue(['/m1', '/m3', '--dry-run'])).stdout).toBe(`Cluster c, 3 members:
  m1: log up to index 2 of term 1, the newest (/m1)
  m3: log up to index 2 of term 1 (/m3)
  m2: no data directory given, and no answer

m1, m3 are a majority: if you start them with their data at their old addresses, the cluster recovers and nothing is lost.

Forcing a new cluster from m1:
  Its whole log is kept, including the tail (1 entry) that was not yet known to be committed.
  Writes that only m2 had are lost; their number is unknown.
  They may only be unreachable from this machine. If so, there will be two clusters, each with its own writes.
  Removed from the cluster: m2, m3. They can join again, with empty data directories.
  The cluster then has one member, and no fault tolerance until others have joined.
  Its directory is copied first, which takes up to 102 MB; 159 MB are free on that disk.
${revisionAdvice}`);
  });

  it('does not count a member that no longer starts towards a majority', async () => {
    logs = [log(1n, [1, 1]), log(2n, [1, 1], { lost: 'it lacks the backup' })];
    expect((await rescue(['/m1', '/m2', '--dry-run'])).stdout).not.toContain('majority:');
  });

  it('does not count an already rescued member towards a majority', async () => {
    logs = [log(1n, [1, 1], { rescuedFrom: '/m1.before-rescue' }), log(2n, [1, 1])];
    const { stdout } = await rescue(['/m1', '/m2', '--dry-run']);
    expect(stdout).toContain(
      'm1: log up to index 2 of term 1, the newest (/m1, already rescued, with no writes since)\n',
    );
    expect(stdout).not.toContain('majority');
  });

  it('has no data loss warning for a single-member cluster', async () => {
    logs = [log(1n, [1, 1], { members: three.slice(0, 1) })];
    expect((await rescue(['/m1', '--dry-run'])).stdout).toBe(`Cluster c, 1 members:
  m1: log up to index 2 of term 1 (/m1)

Forcing a new cluster from m1:
  Its whole log is kept.
  Its directory is copied first, which takes up to 102 MB; 159 MB are free on that disk.
${revisionAdvice}`);
  });
});

describe('cluster rescue', () => {
  const sole = {
    dataDir: '/m1',
    walDir: '',
    copy: '/m1.before-rescue',
    peerUrls: [`http://${unreachableEndpoint}`],
    bumpRevision: 1e9,
  };
  beforeEach(() => {
    logs = [log(1n, [1, 2]), log(2n, [1])];
  });

  it('forces a new cluster from the newest log, and prints how the others rejoin', async () => {
    const { code, stdout } = await rescue(['/m2', '/m1', '--yes']);
    expect([code, made]).toEqual([0, [sole]]);
    expect(stdout.slice(stdout.indexOf('\n/m1 is'))).toBe(`
/m1 is ready; its previous state is saved in /m1.before-rescue. Start its member with its usual flags.
If its peer URL is no longer ${three[0]?.peerUrls.join()}, then run: tsetcd member update 1 --peer-urls=URL
Once it is serving, start each of the other members with an empty data directory; never start them with their old ones:

  tsetcd server --name NAME --data-dir DIR --join ${served.join()} --listen-peer-urls http://ADDRESS:2380 --listen-client-urls http://ADDRESS:2379

${otherSettingsHint}
`);
    // With authentication enabled, the printed join command needs credentials.
    expect((await rescue(['/m1', '--yes', '--user=root:secret'])).stdout).toMatch(
      / --join-user root --join-password-file password\.txt$/m,
    );
    made = [sole];
    expect((await rescue(['/m1', '--wal-dir=/wal', '--yes'])).code).toBe(0);
    expect(made[1]).toEqual({ ...sole, walDir: '/wal' });
  });

  it.each(['.', './/', '../.'])('saves its copy next to the data directory given as %s', async (dir) => {
    const dataDir = resolve(dir);
    logs = [log(1n, [1], { dataDir })];
    expect((await rescue([dir, '--yes'])).code).toBe(0);
    expect(made).toEqual([{ ...sole, dataDir, copy: `${dataDir}.before-rescue` }]);
  });

  it('changes nothing without --yes or interactive confirmation', async () => {
    expect(parseFailure(await rescue(['/m1', '/m2', jsonErrors]))).toEqual(
      exitsWith(1, 'confirmationRequired', '--yes'),
    );
    const no = await rescue(['/m1', '/m2'], { terminal: true, stdin: 'n\n' });
    expect([no.code, no.stderr, made]).toEqual([0, 'Force a new cluster with m1 as its only member? [y/N] ', []]);
    expect((await rescue(['/m1', '/m2'], { terminal: true, stdin: 'y\n' })).code).toBe(0);
    expect(made).toEqual([sole]);
  });

  it("aborts if the member's log grew during the confirmation prompt", async () => {
    let reads = 0;
    vi.mocked(offline.readSurvivingMember).mockImplementation(() =>
      Promise.resolve(log(1n, ++reads === 1 ? [1, 2] : [1, 2, 2])),
    );
    const late = await rescue(['/m1', jsonErrors], { terminal: true, stdin: 'y\n' });
    // The answer is not echoed, so the error follows the prompt on the same line.
    const stderr = late.stderr.replace('[y/N] ', '\n');
    expect([parseFailure({ ...late, stderr }), made]).toEqual([exitsWith(1, 'memberStartedMeanwhile', 'm1 (/m1)'), []]);
  });
});

describe('`cluster rescue` safety checks', () => {
  it.each<readonly [readonly string[], unknown]>([
    [[], exitsWith(128, 'missingArgument')],
    [['/m1', '--bump-revision=1000000000001'], exitsWith(128, 'flagOutOfRange')],
    [['/m1', '/m2', '--wal-dir=/wal'], exitsWith(128, 'walDirWithMultipleDataDirs', '--wal-dir')],
    [['/m1', '/other'], exitsWith(128, 'dataDirsOfDifferentClusters', '/other', ' d,', '/m1 to c')],
    [['/m1', '/copy'], exitsWith(128, 'dataDirsOfSameMember', '/copy', '/m1')],
    [['/none'], { code: 1, message: 'no /none' }],
  ])('reject the arguments %j', async (words, failure) => {
    logs = [
      log(1n, [1, 2]),
      log(2n, [1]),
      log(3n, [1], { dataDir: '/other', clusterId: 0xdn }),
      log(1n, [1], { dataDir: '/copy' }),
    ];
    expect(await refusal(...words)).toEqual(failure);
    expect(made).toEqual([]);
  });

  it('reject survivors whose logs diverged after one removed the other', async () => {
    logs = [log(1n, [1, 1, 2], { removed: new Set([2n]), members: three.slice(0, 1) }), log(2n, [1, 1, 1, 1])];
    for (const dirs of [
      ['/m1', '/m2'],
      ['/m2', '/m1'],
    ]) {
      expect([await refusal(...dirs), made]).toEqual([exitsWith(1, 'survivorsDiverged', 'm1 (/m1), m2 (/m2)'), []]);
    }
    expect((await rescue(['/m1', '--yes'])).code).toBe(0);
  });

  it("reject a removed member's directory, and suggest `snapshot restore`", async () => {
    logs = [log(2n, [1, 1], { removed: new Set([2n]), members: three.filter((m) => m.id !== 2n) }), log(1n, [1, 1, 1])];
    for (const dirs of [['/m2'], ['/m1', '/m2']]) {
      const restore = 'tsetcd util snapshot restore /m2/member/snap/db --skip-hash-check --data-dir NEW';
      expect([await refusal(...dirs), made]).toEqual([exitsWith(1, 'survivorRemoved', '2 (/m2)', restore), []]);
    }
  });

  it('refuse while another member may be running, unless --end-other-members is set', async () => {
    const running = await ScriptedMember.start();
    try {
      const members = [...three.slice(0, 2), member(3n, 'm3', { clientUrls: [running.url] })];
      logs = [log(1n, [1], { members })];
      running.on(Maintenance.status, () => ({ leader: 3n }));
      expect(await refusal('/m1')).toEqual(
        exitsWith(1, 'clusterHasLeader', `m3 at ${running.url}`, 'tsetcd cluster replace'),
      );
      // If m3 was already rescued, rescuing m1 would create a second cluster.
      running.on(Cluster.memberList, () => ({ members: [{ ID: 3n, name: 'm3' }] }));
      expect(await refusal('/m1')).toEqual(withReason('clusterRunsWithoutSurvivor', 'm1'));
      // A gRPC proxy returns only itself as the member list, which must not be taken as the removal of m1.
      running.on(Cluster.memberList, () => ({ members: [{ ID: 0n, name: 'proxy' }] }));
      expect(await refusal('/m1')).toEqual(withReason('clusterHasLeader'));
      running.on(Maintenance.status, () => ({ leader: 0n }));
      expect(await refusal('/m1')).toEqual(exitsWith(1, 'memberStillRunning', `m3 at ${running.url}`));
      expect(made).toEqual([]);
      // An authentication error or an open port also shows that the member is running.
      for (const status of [errors.userEmpty, errors.permissionDenied]) {
        running.on(Maintenance.status, () => {
          throw new RpcError(status);
        });
        expect(parseFailure(await rescue(['/m1', '--yes', jsonErrors]))).toEqual(
          exitsWith(1, 'membersMayBeRunning', `\n  m3: ${status.message}\n`),
        );
        expect(made).toEqual([]);
      }
      expect((await rescue(['/m1', '--yes', '--end-other-members'])).code).toBe(0);
      expect(made).toHaveLength(1);
    } finally {
      await running.close();
    }
  });

  it('refuse and name the responding member when its metrics show a leader', async () => {
    const running = await ScriptedMember.start();
    try {
      logs = [
        log(1n, [1], { members: [three[0], three[1], member(3n, 'm3', { clientUrls: [running.url] })] as Members }),
      ];
      running.on(Maintenance.status, () => ({ header: { memberId: 3n, clusterId: 0xcn }, leader: 3n, raftIndex: 9 }));
      running.pages['/metrics'] = () =>
        'etcd_server_id{server_id="3"} 1\netcd_server_has_leader 1\netcd_network_active_peers{Local="3",Remote="2"} 1\n';
      expect(await refusal('/m1')).toEqual(withReason('clusterHasLeader', `m3 at ${running.url}`));
    } finally {
      await running.close();
    }
  });

  it('refuse when the other members run without the survivor or were bootstrapped again', async () => {
    const running = await ScriptedMember.start();
    try {
      const members = [...three.slice(0, 2), member(3n, 'm3', { clientUrls: [running.url] })];
      logs = [log(1n, [1, 1, 1], { members })];
      const leads = (raftIndex: number): void => {
        running.on(Maintenance.status, () => ({ header: { clusterId: 0xcn, memberId: 3n }, leader: 3n, raftIndex }));
      };
      const said = (): Promise<Failure> => refusal('/m1', '--end-other-members');
      // The running cluster has a longer log, but lists m1 as never started.
      leads(90);
      running.on(Cluster.memberList, () => ({
        members: [
          { ID: 1n, peerURLs: ['http://m1:1'] },
          { ID: 3n, name: 'm3' },
        ],
      }));
      expect(await said()).toEqual(withReason('clusterBootstrappedAgain', '/m1', 'm1: tsetcd cluster replace'));
      // Next, the running cluster no longer lists m1, as if the operator had followed a member's advice to remove it.
      running.on(Cluster.memberList, () => ({ members: [{ ID: 3n, name: 'm3' }] }));
      expect(await said()).toEqual(withReason('clusterRunsWithoutSurvivor', 'm1'));
      leads(2);
      expect(await said()).toEqual(withReason('clusterBootstrappedAgain', '/m1'));
      expect(made).toEqual([]);
    } finally {
      await running.close();
    }
  });

  it("refuse when the cluster was bootstrapped again with the survivor's predecessor", async () => {
    const running = await ScriptedMember.start();
    try {
      const said = (): Promise<Failure> => refusal('/m1', `--endpoints=${running.endpoint}`);
      const third = { ID: 3n, name: 'm3', clientURLs: served };
      running.on(Maintenance.status, () => ({ header: { clusterId: 0xcn, memberId: 3n }, leader: 3n, raftIndex: 90 }));
      running.on(Cluster.memberList, () => ({ members: [{ ID: 9n, name: 'm1' }, third] }));
      logs = [log(1n, [1, 1, 1], { removed: new Set([9n]) })];
      expect(await said()).toEqual(withReason('clusterBootstrappedAgain', '/m1'));
      // If the running cluster does not list m1, the command cannot tell whether that cluster has m1's data.
      running.on(Cluster.memberList, () => ({ members: [third] }));
      expect(await said()).toEqual(withReason('clusterRunsWithoutSurvivor', ' m1', '/m1'));
      logs = [log(1n, [1, 1, 1], { members: three.slice(0, 1), removed: new Set([2n, 3n]) })];
      expect(await said()).toEqual(withReason('survivorLeftCluster', '/m1', '--join'));
      expect(made).toEqual([]);
    } finally {
      await running.close();
    }
  });

  it('reject an empty directory argument', async () => {
    expect(await refusal('')).toEqual(exitsWith(128, 'emptyArgument'));
  });

  it('refuse while members that the survivor has removed are still serving', async () => {
    const running = await ScriptedMember.start();
    try {
      running.on(Maintenance.status, () => ({ header: { clusterId: 0xcn, memberId: 3n }, leader: 3n, raftIndex: 2 }));
      running.on(Cluster.memberList, () => ({
        members: three.map(({ id, name }) => ({ ID: id, name, clientURLs: served })),
      }));
      const said = (): Promise<Failure> => refusal('/m1', `--endpoints=${running.endpoint}`);
      logs = [log(1n, [1, 1], { rescuedFrom: '/m1.before-rescue.2' })];
      expect(await said()).toEqual(withReason('survivorLeftCluster', ' m1', '/m1:', '/m1.before-rescue.2'));
      // Member m1 may have accepted writes after leaving the cluster, so test both a shorter and a longer log.
      for (const terms of [[1], [1, 1, 2, 2]]) {
        logs = [log(1n, terms, { members: three.slice(0, 1), removed: new Set([2n, 3n]) })];
        expect(await said()).toEqual(withReason('survivorLeftCluster', ' m1', '/m1:', 'writes that the other lacks'));
      }
      expect(made).toEqual([]);
    } finally {
      await running.close();
    }
  });

  it('refuse when --endpoints reaches a running member of the same cluster', async () => {
    const running = await ScriptedMember.start();
    try {
      logs = [log(1n, [1])];
      const named = `--endpoints=${running.endpoint}`;
      running.on(Maintenance.status, () => ({ header: { clusterId: 0xcn, memberId: 9n }, leader: 9n }));
      expect(await refusal('/m1', named)).toEqual(
        withReason('clusterBootstrappedAgain', 'a member at', running.endpoint),
      );
      running.on(Maintenance.status, () => {
        throw new RpcError(errors.userEmpty);
      });
      expect(parseFailure(await rescue(['/m1', '--yes', named, jsonErrors]))).toEqual(
        withReason('membersMayBeRunning', `${running.endpoint}: ${errors.userEmpty.message}`),
      );
      expect(made).toEqual([]);
      // A running member of another cluster does not block the rescue.
      running.on(Maintenance.status, () => ({ header: { clusterId: 0xdn, memberId: 2n }, leader: 2n }));
      expect((await rescue(['/m1', '--yes', named])).code).toBe(0);
    } finally {
      await running.close();
    }
  });

  it("require --end-other-members when another cluster answers at a member's address", async () => {
    const other = await ScriptedMember.start();
    try {
      const url = other.endpoint.replace(/^(?!http)/, 'http://');
      logs = [
        log(1n, [1], { members: [...three.slice(0, 2), member(3n, 'm3', { clientUrls: [url], peerUrls: [url] })] }),
      ];
      other.on(Maintenance.status, () => ({ header: { clusterId: 0xdn, memberId: 2n }, leader: 2n }));
      const { stderr } = await rescue(['/m1', '--yes']);
      expect(stderr).toContain(
        `  m3: another cluster answers at ${url}; it does not answer clients, but ${url} accepts connections\n`,
      );
      expect((await rescue(['/m1', '--yes', '--end-other-members'])).code).toBe(0);
    } finally {
      await other.close();
    }
  });

  it("require --end-other-members when a member's host name does not resolve", async () => {
    const members = [...three.slice(0, 2), member(3n, 'm3', { peerUrls: ['http://m3.invalid:2380'] })];
    logs = [log(1n, [1], { members })];
    const dryRun = await rescue(['/m1', '--dry-run']);
    const real = await rescue(['/m1', '--yes']);
    expect(real).toEqual(dryRun);
    expect([real.code, made]).toEqual([1, []]);
    expect(real.stdout).toContain(
      '  m3: may be running; it cannot be probed from this machine: the name m3.invalid does not resolve on this machine\n',
    );
    expect((await rescue(['/m1', '--yes', '--end-other-members'])).code).toBe(0);
  });

  it('reject an unsupported output format before changing anything', async () => {
    logs = [log(1n, [1])];
    expect(await rescue(['/m1', '--yes', '-w=table'])).toMatchObject({
      code: 4,
      stderr: 'Error: table not supported as output format\n',
    });
    expect(made).toEqual([]);
  });
});
