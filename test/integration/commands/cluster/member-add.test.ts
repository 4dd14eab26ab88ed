// Tests that `member add` warns in advance about the availability lost until a new voter starts.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Cluster } from '../../../../src/api/gen/methods.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { freePorts } from '../../../support/member.ts';

describe('member commands on a single-member cluster', () => {
  let cli: CliFixture;
  let add: string[];
  beforeEach(async () => {
    cli = await CliFixture.open();
    // Use a peer URL on which nothing listens.
    const [port] = await freePorts(1);
    add = ['member', 'add', 'b', `--peer-urls=http://127.0.0.1:${port}`];
  });
  afterEach(() => cli.close());
  const writes = (): Promise<boolean> =>
    cli.member.client.put('a', 'b', { timeoutMs: 500 }).then(
      () => true,
      () => false,
    );

  it('`add --confirm` changes nothing when the prompt is declined', async () => {
    const { code, stdout, stderr } = await cli.run([...add, '--confirm'], { terminal: true, stdin: 'n\n' });
    expect({ code, stdout }).toEqual({ code: 0, stdout: '' });
    expect(stderr).toMatch(
      /This will add b at http:\/\/127\.0\.0\.1:\d+ as a voter:\n {2}0 of 1 voters may fail now, nothing can be written until/,
    );
    expect(await writes()).toBe(true);
  });

  it('`add` and `update` with --dry-run reject a peer URL without a scheme', async () => {
    const wrong = ['--peer-urls=127.0.0.1:2380', '--dry-run'];
    const { ID: id } = (await cli.member.client.call(Cluster.memberList, { linearizable: true })).members[0] ?? {
      ID: 0n,
    };
    for (const words of [
      ['add', 'b'],
      ['update', id.toString(16)],
    ])
      expect(await cli.run(['member', ...words, ...wrong])).toMatchObject({ code: 1, stdout: '' });
  });

  it('--dry-run fails like a real run for an unknown id or a peer URL in use', async () => {
    const [url = ''] =
      (await cli.member.client.call(Cluster.memberList, { linearizable: true })).members[0]?.peerURLs ?? [];
    for (const words of [
      ['remove', 'abc'],
      ['update', 'abc', '--peer-urls=http://127.0.0.1:1'],
      ['add', 'b', '--learner', `--peer-urls=${url}`],
    ])
      expect(await cli.fails(['member', ...words, '--dry-run'])).toEqual(await cli.fails(['member', ...words]));
  });

  it('`add` prompts on a terminal because a second voter stops writes', async () => {
    const { stdout, stderr } = await cli.run(add, { terminal: true, stdin: '\n' });
    expect([stdout, stderr]).toEqual(['', expect.stringMatching(/nothing can be written until.*\nContinue\?/)]);
    expect(await writes()).toBe(true);
  });

  it('`add --yes` warns on a terminal and adds the voter', async () => {
    const { code, stdout, stderr } = await cli.run([...add, '--yes'], { terminal: true });
    expect([code, stdout.split(' ')[0]]).toEqual([0, 'Member']);
    expect(stderr).toMatch(/^Warning: 0 of 1 voters may fail now, nothing can be written until the new member runs/);
    expect(await writes()).toBe(false);
  });

  it('--dry-run shows the fault tolerance of `remove`, and rejects promoting an unstarted learner', async () => {
    const { ID: id } = (await cli.member.client.call(Cluster.memberList, { linearizable: true })).members[0] ?? {
      ID: 0n,
    };
    expect(await cli.ok(['member', 'remove', id.toString(16), '--dry-run'])).toContain(
      '  0 of 1 voters may fail now, nothing can be written',
    );
    await cli.ok([...add, '--learner']);
    const learner =
      (await cli.member.client.call(Cluster.memberList, { linearizable: true })).members.find((m) => m.isLearner)?.ID ??
      0n;
    expect(await cli.fails(['member', 'promote', learner.toString(16), '--dry-run'])).toMatchObject({
      code: 1,
      error: expect.stringContaining('can only promote a learner member which is in sync with leader') as string,
    });
  });

  it.each([{ program: 'etcdctl', terminal: true }, {}])(
    '`add` prints no warning in scripts or as etcdctl: %j',
    async (options) => {
      expect(await cli.run(add, options)).toMatchObject({ code: 0, stderr: '' });
    },
  );
});
