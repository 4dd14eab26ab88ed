// Tests `member remove` of a voter that the quorum needs, in cases that the server's own check would allow.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

let three: ScriptedMember[];
let removed: bigint[];

/** Starts three voters, of which the third has no leader. */
beforeEach(async () => {
  three = [await ScriptedMember.start(), await ScriptedMember.start(), await ScriptedMember.start()];
  removed = [];
  const ports = await freePorts(3);
  const members = three.map(({ url }, i) => ({
    ID: BigInt(i + 1),
    name: `m${i + 1}`,
    peerURLs: [`http://127.0.0.1:${ports[i]}`],
    clientURLs: [url],
  }));
  for (const [i, member] of three.entries()) {
    const header = { clusterId: 0xc1n, memberId: BigInt(i + 1) };
    member
      .on(Maintenance.status, () => ({ header, leader: i === 2 ? 0n : 1n }))
      .on(Cluster.memberList, () => ({ header, members }))
      .on(Cluster.memberRemove, ({ ID }) => {
        removed.push(ID);
        return { header, members };
      });
  }
});
afterEach(() => Promise.all(three.map((m) => m.close())));

const remove = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(['member', 'remove', ...words, `--endpoints=${three[0]?.url}`], options);

it.each([[[]], [['--yes']], [['--dry-run']]])(
  '`member remove` refuses a removal that would lose quorum: %j',
  async (more) => {
    expect(parseFailure(await remove(['2', ...more, jsonErrors]))).toEqual(
      exitsWith(1, 'quorumAtRisk', '--writes-may-stop'),
    );
    expect(removed).toEqual([]);
  },
);

it('`member remove` does nothing when MemberList times out, unless --writes-may-stop is set', async () => {
  three[0]?.hold(Cluster.memberList);
  const { code, stderr } = await remove(['2', '--command-timeout=300ms']);
  expect([code, stderr]).toEqual([1, expect.stringContaining('nothing was done: the members could not be listed')]);
  expect(removed).toEqual([]);
  await remove(['2', '--writes-may-stop']);
  expect(removed).toEqual([2n]);
});

it('`member remove` avoids sending the request to a partitioned endpoint', async () => {
  three[2]?.hold(Cluster.memberRemove);
  // Try both orders: calls rotate over the endpoints, starting with the first to connect.
  for (const order of [
    [0, 2],
    [2, 0],
  ]) {
    const endpoints = order.map((i) => three[i]?.url).join();
    expect((await runCli(['member', 'remove', '3', `--endpoints=${endpoints}`])).code).toBe(0);
  }
  expect(removed).toEqual([3n, 3n]);
}, 30_000);

it('`member remove` skips its quorum check behind a gRPC proxy', async () => {
  three[0]?.on(Cluster.memberList, () => ({ members: [{ name: 'proxy' }] }));
  expect([(await remove(['2'])).code, removed]).toEqual([0, [2n]]);
});

it('`member remove` proceeds for an unavailable voter, with --writes-may-stop, or as etcdctl', async () => {
  await remove(['3']);
  await remove(['2', '--writes-may-stop']);
  await remove(['1'], { program: 'etcdctl' });
  expect(removed).toEqual([3n, 2n, 1n]);
});
