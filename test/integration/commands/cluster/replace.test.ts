// Tests `cluster replace`: the order of its requests, its output, and resuming after an interruption.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError, type Status } from '../../../../src/api/status.ts';
import { runCli, type CliResult, startCli } from '../../../support/command-line.ts';
import { speedUpProcessClock } from '../../../support/fast-clock.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors, withReason, type Failure } from '../../../support/error-reason.ts';

const [first = 0, second = 0, third = 0, fourth = 0] = await freePorts(4);
/** Peer URLs on which no server listens. */
const peerUrls = [first, second, third, fourth].map((port) => `http://127.0.0.1:${port}`);
const newUrl = peerUrls[3] ?? '';
let dir: string;
/** `one` is a healthy member, and `old` is the member to replace. A third member is listed, but has no server. */
let one: ScriptedMember;
let old: ScriptedMember;
let members: Member[];
/** The errors that successive MemberAdd calls return. */
let refusals: Status[];
/** The name that a newly added member gets in the member list. An empty name means that it has not started. */
let startsAs: string;
/** Whether the added member keeps running. */
let runs: boolean;
/** The peer listeners of added members. */
let doors: Server[];
const openDoor = (url: string): void => void doors.push(createServer().listen(Number(new URL(url).port), '127.0.0.1'));
/** The id of the leader that the fake members report. */
let leader: bigint;
let movedTo: bigint | undefined;

const named = (id: bigint, name: string, clientURLs: string[]): Member => ({
  ID: id,
  name,
  peerURLs: [peerUrls[Number(id) - 1] ?? newUrl],
  clientURLs,
  isLearner: false,
});

beforeEach(async () => {
  speedUpProcessClock();
  dir = mkdtempSync(join(tmpdir(), 'tsetcd-replace-'));
  [one, old] = [await ScriptedMember.start(), await ScriptedMember.start()];
  members = [named(1n, 'm1', [one.url]), named(2n, 'm2', [old.url]), named(3n, 'm3', [])];
  [refusals, startsAs, leader, movedTo] = [[], 'm4', 1n, undefined];
  [runs, doors] = [true, []];
  const header = { clusterId: 0xc1n, memberId: 1n };
  one
    .on(Maintenance.status, () => ({ header, leader }))
    .on(Cluster.memberList, () => ({ header, members }))
    .on(Cluster.memberAdd, ({ peerURLs, isLearner }) => {
      const refusal = refusals.shift();
      if (refusal !== undefined) throw new RpcError(refusal);
      members = [...members, { ID: 4n, name: startsAs, peerURLs, clientURLs: [], isLearner }];
      if (runs) openDoor(peerURLs[0] ?? '');
      return { header, members };
    })
    .on(Cluster.memberRemove, ({ ID }) => {
      members = members.filter((m) => m.ID !== ID);
      return { header, members };
    })
    .on(Cluster.memberPromote, ({ ID }) => {
      members = members.map((m) => (m.ID === ID ? { ...m, isLearner: false } : m));
      return { header, members };
    });
  old
    .on(Maintenance.status, () => ({ header: { memberId: 2n }, leader }))
    .on(Maintenance.moveLeader, ({ targetID }) => {
      movedTo = targetID;
      return {};
    });
});
afterEach(async () => {
  await Promise.all([one.close(), old.close()]);
  for (const door of doors) door.close();
  rmSync(dir, { recursive: true });
});

const replace = (...words: string[]): Promise<CliResult> =>
  runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`, ...words], {
    env: { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir },
  });
/** Stops the member that is being replaced. */
const away = (): Promise<void> => old.close();
const may = (now: number, then = now): string => `${now} of 3 voters may fail now, ${then} of 3 afterwards\n`;
const notes = (): string[] => readdirSync(join(dir, 'tsetcd/replacing'));
const ids = (): string[] => members.map((m) => `${m.ID} ${m.name}${m.isLearner ? ', a learner' : ''}`);

describe('`cluster replace` of a running member', () => {
  it('adds and promotes the new member before removing the old one', async () => {
    expect(await replace()).toMatchObject({
      code: 0,
      stdout: 'm4 has replaced m2\n',
      stderr: `${may(0)}added m4 as a learner\nremoved m2 (2)\n`,
    });
    expect(ids()).toEqual(['1 m1', '3 m3', '4 m4']);
    expect(one.requests.filter((name) => /^Member(?!List)/.test(name))).toEqual([
      'MemberAdd',
      'MemberPromote',
      'MemberRemove',
    ]);
    expect([old.requests.includes('MoveLeader'), movedTo]).toEqual([false, undefined]);
  });

  it('still removes it last if it was only briefly leaderless', async () => {
    let looks = 0;
    old.on(Maintenance.status, () => ({ header: { memberId: 2n }, leader: looks++ === 0 ? 0n : leader }));
    expect((await replace()).stderr).toBe(`${may(0)}added m4 as a learner\nremoved m2 (2)\n`);
  });

  it('removes it first if it is partitioned, and warns that it must be stopped', async () => {
    old.on(Maintenance.status, () => ({ header: { memberId: 2n }, leader: 0n }));
    expect((await replace()).stderr).toBe(
      `${may(0)}removed m2 (2)\nm2 is still running, and may not learn of its removal: stop it, or its clients will read stale data\nadded m4 as a learner\n`,
    );
  });

  it('transfers leadership to the new member before removing the leader', async () => {
    leader = 2n;
    expect((await replace()).code).toBe(0);
    expect([old.requests.at(-1), movedTo]).toEqual(['MoveLeader', 4n]);
  });

  it('keeps it until the stopped new member is running again', async () => {
    runs = false;
    const line = startCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`], {
      env: { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir },
    });
    const lists = (): number =>
      one.requests.slice(one.requests.indexOf('MemberAdd')).filter((name) => name === 'MemberList').length;
    await expect.poll(lists).toBeGreaterThan(3);
    expect(ids()).toEqual(['1 m1', '2 m2', '3 m3', '4 m4, a learner']);
    openDoor(newUrl);
    expect((await line.done).code).toBe(0);
    expect(ids()).toEqual(['1 m1', '3 m3', '4 m4']);
  });

  it('aborts if the membership changes during the confirmation prompt', async () => {
    one.on(Cluster.memberList, () => {
      const answer = { header: { clusterId: 0xc1n, memberId: 1n }, members };
      members = members.filter((m) => m.ID !== 3n);
      return answer;
    });
    const result = await runCli(
      ['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`, '--confirm', jsonErrors],
      {
        env: { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir },
        terminal: true,
        stdin: 'y\n',
      },
    );
    // The answer is not echoed, so the error follows the prompt on the same line.
    const stderr = result.stderr.replace('[y/N] ', '\n');
    expect(parseFailure({ ...result, stderr })).toEqual(exitsWith(1, 'clusterChangedMeanwhile'));
    expect(ids()).toEqual(['1 m1', '2 m2']);
  });

  it('removes it first if it goes down while the cluster rejects MemberAdd', async () => {
    one.on(Cluster.memberAdd, ({ peerURLs, isLearner }) => {
      if (members.some((m) => m.ID === 2n)) {
        void away();
        throw new RpcError(errors.unhealthy);
      }
      members = [...members, { ID: 4n, name: 'm4', peerURLs, clientURLs: [], isLearner }];
      openDoor(peerURLs[0] ?? '');
      return { members };
    });
    const result = await replace();
    expect(result).toMatchObject({ code: 0, stdout: 'm4 has replaced m2\n' });
    expect(result.stderr).toMatch(/removed m2 \(2\)\nadded m4 as a learner\n$/);
    expect(ids()).toEqual(['1 m1', '3 m3', '4 m4']);
  });

  it('waits and names another member whose outage blocks MemberAdd', async () => {
    refusals = [errors.unhealthy, errors.unhealthy];
    const result = await replace();
    expect(result.stderr).toMatch(
      /^.*\nm3 is down \(.*\), and until it is running the cluster accepts no new member: start it, or replace that one first\nadded m4/,
    );
    expect(ids()).toEqual(['1 m1', '3 m3', '4 m4']);
  });

  it('treats a member that returns permission denied as running', async () => {
    old.on(Maintenance.status, () => {
      throw new RpcError(errors.permissionDenied);
    });
    expect(await replace('--dry-run')).toMatchObject({
      code: 0,
      stdout: `would change a cluster of 3, in this order\n  add m4 at ${newUrl} as a learner, and promote it when it has caught up\n  remove m2 (etcdserver: permission denied)\n  ${may(0)}`,
    });
    expect((await replace()).stderr).toBe(`${may(0)}added m4 as a learner\nremoved m2 (2)\n`);
  });
});

describe('`cluster replace` of a dead member', () => {
  beforeEach(away);

  it('removes it before adding the new one, and leaves no removal record', async () => {
    expect((await replace('--dry-run')).stdout).toBe(
      `would change a cluster of 3, in this order\n  remove m2, which does not answer\n  add m4 at ${newUrl} as a learner, and promote it when it has caught up\n  ${may(0)}`,
    );
    expect(ids()).toHaveLength(3);
    expect(await replace()).toMatchObject({
      code: 0,
      stdout: 'm4 has replaced m2\n',
      stderr: `${may(0)}removed m2 (2)\nadded m4 as a learner\n`,
    });
    expect(one.requests.filter((name) => /^Member(?!List)/.test(name))).toEqual([
      'MemberRemove',
      'MemberAdd',
      'MemberPromote',
    ]);
    expect(notes()).toEqual([]);
  });

  it('names a standing learner in the dry run, before the removal, and when it blocks the new member', async () => {
    members.push({ ...named(5n, 'site-two', []), peerURLs: ['http://127.0.0.1:1'], isLearner: true });
    const warning = /site-two is a learner, .* --max-learners .* at least 2/.source;
    expect((await replace('--dry-run')).stdout).toMatch(new RegExp(warning));
    refusals = Array.from({ length: 1000 }, () => errors.tooManyLearners);
    const { code, stderr } = await replace();
    expect(code).toBe(1);
    expect(stderr).toMatch(new RegExp(`${warning}.*removed m2.*Error: .*${warning}`, 's'));
    refusals = [errors.tooManyLearners];
    expect((await replace()).stdout).toBe('m4 has replaced m2\n');
  });

  it('warns if the old member is unknown and the new one is a voter already', async () => {
    await replace();
    expect(await replace()).toMatchObject({ code: 0, stderr: expect.stringContaining('there is no member m2') });
  });

  it('resumes from the removal record after MemberAdd failed', async () => {
    refusals = [errors.memberBadURLs];
    expect(await replace()).toMatchObject({
      code: 1,
      stderr: `${may(0)}removed m2 (2)\nError: ${errors.memberBadURLs.message}\n`,
    });
    expect(notes()).toEqual(['c1-m2']);
    expect(await replace()).toMatchObject({
      code: 0,
      stderr: `0 of 2 voters may fail now, 0 of 3 afterwards\nadded m4 as a learner\n`,
    });
    expect([ids(), notes()]).toEqual([['1 m1', '3 m3', '4 m4'], []]);
  });
});

it.each(['is running', 'is down'])(
  'rerunning `cluster replace` corrects a mistyped peer URL when the old member %s',
  async (state) => {
    const { url } = old;
    if (state === 'is down') await away();
    startsAs = '';
    const wrong = 'http://127.0.0.1:1';
    const env = { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir };
    runs = false;
    await runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${wrong}`, '--for=0s'], { env });
    expect(ids()).toContain('4 , a learner');
    // On a rerun, the printed start command must still reuse the old member's client port, which clients know.
    const again = await runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`, '--for=0s'], {
      env,
    });
    if (state === 'is down') expect(again.stdout).toContain(`--listen-client-urls ${url}`);
    await runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${wrong}`, '--for=0s'], { env });
    [startsAs, runs] = ['m4', true];
    const result = await replace();
    expect(result).toMatchObject({ code: 0, stdout: 'm4 has replaced m2\n' });
    expect(result.stderr).toContain(
      `removed 4 at ${wrong}, which was added before and never started\nadded m4 as a learner\n`,
    );
    expect([ids(), notes()]).toEqual([['1 m1', '3 m3', '4 m4'], []]);
  },
);

describe('cluster replace', () => {
  it('retries MemberAdd after transient errors', async () => {
    // etcd returns the last of these errors while it is shutting down.
    refusals = [
      errors.tooManyLearners,
      errors.memberNotEnoughStarted,
      { code: Code.Canceled, message: 'stream terminated' },
    ];
    // A follower returns this error when its leader fails the forwarded request.
    const unknown = {
      code: Code.Unknown,
      message: 'member promote: unknown error({"message":"Internal Server Error"})',
    };
    refusals.push(unknown);
    expect((await replace()).code).toBe(0);
    expect(one.requests.filter((name) => name === 'MemberAdd')).toHaveLength(5);
  });

  it('prints the start command, times out after --for, and resumes when rerun', async () => {
    startsAs = '';
    const result = await replace('--for=100ms', jsonErrors);
    expect(parseFailure(result)).toEqual(exitsWith(1, 'replacementTimedOut', '0 s', 'm4 to start'));
    expect(result.stderr.replace(/.*\n$/, '')).toBe(`${may(0)}added m4 as a learner\n`);
    expect(result.stdout).toContain(
      `  tsetcd server --name m4 --data-dir /var/lib/m4.etcd --join ${one.url},${old.url} --listen-peer-urls ${newUrl} `,
    );
    // Before the rerun, the added member has started.
    members = members.map((m) => (m.ID === 4n ? { ...m, name: 'm4' } : m));
    expect(await replace()).toMatchObject({
      code: 0,
      stdout: 'm4 has replaced m2\n',
      stderr: `${may(0)}removed m2 (2)\n`,
    });
  });

  it.each([
    ['peer TLS', false, true, true],
    ['a client certificate', true, false, true],
    ['certificate users', true, true, false],
  ])(
    'with %s, prints settings, and commands unless certificates are users',
    async (_, hasCert, enabled, hasCommands) => {
      startsAs = '';
      one.on(Auth.authStatus, () => ({ enabled }));
      await runCli(['cert', 'init', `--dir=${dir}`]);
      const { stdout } = await runCli(
        ['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl.replace('http', 'https')}`, '--for=0s'].concat(
          hasCert ? [`--cert=${join(dir, 'ca.crt')}`, `--key=${join(dir, 'ca.key')}`] : [],
        ),
        { env: { ETCDCTL_ENDPOINTS: one.url, XDG_CACHE_HOME: dir } },
      );
      expect(stdout).toContain('  name: "m4"\n');
      expect(/^ {2}tsetcd server --name m4 .* --peer-trusted-ca-file ca.crt /m.test(stdout)).toBe(hasCommands);
    },
  );

  it('leaves the new member a learner with --for=0s', async () => {
    startsAs = '';
    await away();
    expect((await replace('--for=0s')).stderr).toBe(
      `${may(0)}removed m2 (2)\nadded m4 as a learner\nonce the new member is running, run this command again; a member that was started with --join is promoted automatically\n`,
    );
    expect(ids()).toEqual(['1 m1', '3 m3', '4 , a learner']);
  });

  it('rejects an old member name that several members share', async () => {
    members = [...members, named(5n, 'm2', [])];
    expect(parseFailure(await replace(jsonErrors))).toEqual(exitsWith(128, 'ambiguousMemberName', 'm2', ' 2 '));
  });
});

describe('`cluster replace` safety checks', () => {
  const refusal = async (...words: string[]): Promise<Failure> => {
    const before = ids();
    const result = await runCli(['cluster', 'replace', 'm2', ...words, jsonErrors], {
      env: { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir },
    });
    expect([result.code, ids()]).toEqual([128, before]);
    return parseFailure(result);
  };
  it.each([
    ['is running', false],
    ['is down', true],
  ])("reject another member's URL or name when the old member %s", async (_, isGone) => {
    if (isGone) await away();
    expect(await refusal('--name=m4', `--peer-urls=${peerUrls[2]}`)).toEqual(withReason('peerUrlsTaken', 'm3'));
    expect(await refusal('--name=m4', `--peer-urls=${newUrl},${peerUrls[2]}`)).toEqual(
      withReason('peerUrlsOverlap', 'm3'),
    );
    expect(await refusal('--name=m4', `--peer-urls=${members[0]?.clientURLs[0]}`)).toEqual(
      withReason('peerUrlIsClientUrl', 'm1'),
    );
    expect(await refusal('--name=m3', `--peer-urls=${newUrl}`)).toEqual(withReason('nameTaken', 'm3'));
  });
  it('reject an empty member name, even if an unnamed member exists', async () => {
    members = [...members, { ...named(5n, '', []), peerURLs: ['http://127.0.0.1:1'] }];
    const before = ids();
    const result = await runCli(['cluster', 'replace', '', '--name=m4', `--peer-urls=${newUrl}`], {
      env: { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir },
    });
    expect([result.code, ids()]).toEqual([128, before]);
  });
  it('reject endpoints that include a rescued member leading its own cluster', async () => {
    const own = { clusterId: 0xc1n, memberId: 2n };
    old
      .on(Maintenance.status, () => ({ header: own, leader: 2n }))
      .on(Cluster.memberList, () => ({ header: own, members: [two] }));
    const [two, before] = [members[1] as Member, ids()];
    const at = async (...endpoints: string[]): Promise<CliResult> =>
      runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`, jsonErrors], {
        env: { ETCDCTL_ENDPOINTS: endpoints.join(), XDG_CACHE_HOME: dir },
      });
    // The result must not depend on which endpoint responds first.
    for (const endpoints of [
      [one.endpoint, old.endpoint],
      [old.endpoint, one.endpoint],
    ])
      expect(parseFailure(await at(...endpoints))).toEqual(exitsWith(1, 'clusterSplit'));
    expect(ids()).toEqual(before);
    expect((await at(one.endpoint)).code).toBe(0);
    expect(old.requests).not.toContain('MemberAdd');
  });
  it('reject reusing the URL or name of an old member that is still running', async () => {
    expect(await refusal('--name=m4', `--peer-urls=${peerUrls[1]}`)).toEqual(
      withReason('oldMemberMayBeRunning', `${peerUrls[1]}`),
    );
    expect(await refusal('--name=m2', `--peer-urls=${newUrl}`)).toEqual(
      withReason('oldMemberMayBeRunning', 'called m2'),
    );
  });
});

it("`cluster replace` lets the new member reuse a dead member's name and URLs", async () => {
  await away();
  startsAs = 'm2';
  const again = ['cluster', 'replace', 'm2', '--name=m2', `--peer-urls=${peerUrls[1]}`];
  const env = { ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir };
  refusals = [errors.memberBadURLs];
  expect((await runCli(again, { env })).code).toBe(1);
  expect(await runCli(again, { env })).toMatchObject({ code: 0, stdout: 'm2 has replaced m2\n' });
  expect(ids()).toEqual(['1 m1', '3 m3', '4 m2']);
});

describe('`cluster replace` with a stale record of an earlier run', () => {
  const env = (): NodeJS.ProcessEnv => ({ ETCDCTL_ENDPOINTS: one.endpoint, XDG_CACHE_HOME: dir });

  it('replaces the successor when it has failed too', async () => {
    await away();
    const words = ['cluster', 'replace', 'm2', '--name=m2', `--peer-urls=${peerUrls[1]}`];
    [startsAs, runs] = ['', false];
    expect((await runCli([...words, '--for=0s'], { env: env() })).code).toBe(0);
    // Simulate a replacement member that was started with --join, promoted itself to voter, and then failed.
    members = members.map((m) => (m.ID === 4n ? { ...m, name: 'm2', isLearner: false } : m));
    one.requests.length = 0;
    [startsAs, runs] = ['m2', true];
    expect(await runCli(words, { env: env() })).toMatchObject({ code: 0, stdout: 'm2 has replaced m2\n' });
    const steps = one.requests.filter((name) => /^Member(?!List)/.test(name));
    expect([steps, notes()]).toEqual([['MemberRemove', 'MemberAdd', 'MemberPromote'], []]);
  });

  it('replaces a different member that reuses the old name', async () => {
    [startsAs, runs] = ['', false];
    expect((await replace('--for=0s')).code).toBe(0);
    // Meanwhile, m4 was promoted and then itself replaced by a new m2.
    members = [named(1n, 'm1', [one.url]), named(3n, 'm3', []), { ...named(2n, 'm2', [old.url]), ID: 5n }];
    [startsAs, runs] = ['m4', true];
    expect(await replace()).toMatchObject({ code: 0, stdout: 'm4 has replaced m2\n' });
    expect(ids()).toEqual(['1 m1', '3 m3', '4 m4']);
  });
});

describe('`cluster replace` of the only member', () => {
  const typed = (endpoint: string): Promise<CliResult> =>
    runCli(['cluster', 'replace', 'm2', '--name=m4', `--peer-urls=${newUrl}`, '--command-timeout=1s'], {
      env: { ETCDCTL_ENDPOINTS: endpoint, XDG_CACHE_HOME: dir },
    });
  /** The client URLs of the new member. */
  let nextUrls: string[];
  beforeEach(() => {
    [members, leader, nextUrls] = [[named(2n, 'm2', [old.url])], 2n, []];
    const header = { clusterId: 0xc1n, memberId: 2n };
    old
      .on(Cluster.memberList, () => ({ header, members }))
      .on(Cluster.memberAdd, ({ peerURLs, isLearner }) => {
        members = [...members, { ID: 4n, name: 'm4', peerURLs, clientURLs: nextUrls, isLearner }];
        openDoor(newUrl);
        return { header, members };
      })
      .on(Cluster.memberPromote, () => {
        members = members.map((m) => ({ ...m, isLearner: false }));
        return { header, members };
      })
      .on(Cluster.memberRemove, ({ ID }) => {
        const refusal = refusals.shift();
        if (refusal !== undefined) throw new RpcError(refusal);
        members = members.filter((m) => m.ID !== ID);
        return { header, members };
      });
  });

  it('retries the removal when the cluster refuses it', async () => {
    refusals = [errors.unhealthy, errors.unhealthy];
    expect(await typed(old.endpoint)).toMatchObject({ code: 0, stdout: 'm4 has replaced m2\n' });
    expect(ids()).toEqual(['4 m4']);
  });

  it('succeeds when repeated with the same endpoint, but not with an unrelated one', async () => {
    nextUrls = [one.url];
    one.on(Maintenance.status, () => ({ header: { clusterId: 0xc1n, memberId: 4n }, leader: 4n }));
    const endpoint = old.endpoint;
    expect((await typed(endpoint)).code).toBe(0);
    expect(ids()).toEqual(['4 m4']);
    await old.close();
    expect(await typed(endpoint)).toMatchObject({ code: 0, stdout: 'm4 has replaced m2\n' });
    one.requests.length = 0;
    expect((await typed(`127.0.0.1:${first}`)).code).toBe(1);
    expect(one.requests).toEqual([]);
  });
});
