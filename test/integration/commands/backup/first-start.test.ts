// Tests that data restored for a single member does not silently start with the flags of a larger cluster.
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { createOfflineToolContext } from '../../../../src/commands/util/offline.ts';
import { adviseOnRestoringPeers } from '../../../../src/commands/backup/new-cluster.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { withReason } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/member.ts';
import { recordingLog, startOn } from '../../../unit/server/bootstrap/harness.ts';

const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
const from = `--from=${at('backups')}`;
const twoMembers = ['--name=a', '--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2'];
let cli: CliFixture;
const run = async (words: string[]): Promise<void> => expect(await cli.run(words)).toMatchObject({ code: 0 });

beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ k: 'v' });
  await run(['backup', 'run', `--to=${at('backups')}`]);
});

/** Starts and stops a member without ports, and returns the events that it logged. */
async function start(dir: string, flags: readonly string[]): Promise<unknown[]> {
  const { log, lines } = recordingLog();
  const member = await startOn(createOfflineToolContext(0).disk, { log, args: [`--data-dir=${at(dir)}`, ...flags] });
  await member.stop();
  return lines.map(({ fields }) => fields['event']);
}

it('a member refuses only its first start after `backup restore` if flags name other members', async () => {
  await run(['backup', 'restore', from, `--data-dir=${at('own')}`]);
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(start('own', twoMembers)).rejects.toThrow(withReason('restoredWithoutMembers', 'names b,'));
  expect(await start('own', ['--name=a'])).not.toContain('initialClusterDiffers');
  expect(await start('own', twoMembers)).toContain('initialClusterDiffers');
});

it('a member with a stored version 1 `restored` marker refuses flags naming other members', async () => {
  await start('sample', ['--name=a']);
  copyFileSync(new URL('../../../data/stores/restored-1', import.meta.url), at('sample/member/restored'));
  await expect(start('sample', twoMembers)).rejects.toThrow(withReason('restoredWithoutMembers'));
});

it('a member only warns after `snapshot restore` when its flags name other members', async () => {
  await run(['backup', 'fetch', at('snapshot.db'), from]);
  await run(['snapshot', 'restore', at('snapshot.db'), `--data-dir=${at('etcdutl')}`]);
  expect(await start('etcdutl', twoMembers)).toContain('initialClusterDiffers');
});

it('a restore without --initial-cluster prints the command for each former member', () => {
  const flags = { given: (name: string) => name === 'data-dir', string: () => '/data/b.etcd' };
  const former = ['a', 'b'].map((name) => ({
    id: 1n,
    name,
    peerUrls: [`http://${name}:1`],
    clientUrls: [],
    isLearner: false,
  }));
  const member = { name: 'default', bumpRevision: 0 };
  const [warning, ...commands] = adviseOnRestoringPeers(flags as never, member as never, [], [], former);
  expect(warning).toMatch(/^warning: .*2 members/);
  expect(commands).toEqual(
    former.map(
      ({ name }) =>
        `  tsetcd backup restore --bump-revision=0 --initial-cluster=a=http://a:1,b=http://b:1 --name=${name} --initial-advertise-peer-urls=http://${name}:1 --data-dir=/data/${name}.etcd`,
    ),
  );
});
