// Tests how commands find a member by its name or ID, against a fake member.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { runCli } from '../../../support/command-line.ts';
import { ScriptedMember } from '../scripted-member.ts';

const members = [
  { ID: 0x1n, name: 'm1' },
  { ID: 0x2n, name: 'a' },
  { ID: 0xbn, name: 'twin' },
  { ID: 0x4n, name: 'twin' },
  { ID: 0x5n, name: 'b' },
  { ID: 0x6n, name: '' },
];
let member: ScriptedMember;
let changed: bigint[];
beforeEach(async () => {
  changed = [];
  const change = ({ ID, targetID }: { ID?: bigint; targetID?: bigint }) => (changed.push(ID ?? targetID!), {});
  member = (await ScriptedMember.start())
    .on(Cluster.memberList, () => ({ members }))
    .on(Maintenance.status, () => ({ header: { memberId: 1n }, leader: 1n }))
    .on(Maintenance.moveLeader, change)
    .on(Cluster.memberRemove, change)
    .on(Cluster.memberUpdate, change)
    .on(Cluster.memberPromote, change);
});
afterEach(() => member.close());

const run = (words: string[], program = 'tsetcd') =>
  runCli(words, { program, env: { ETCDCTL_ENDPOINTS: member.endpoint } });

it.each([
  'move-leader',
  'member remove --writes-may-stop',
  'member promote',
  'member update --peer-urls=http://127.0.0.1:1',
])('%s takes a name that looks like an ID, except as etcdctl', async (command) => {
  expect(await run([...command.split(' '), 'a'])).toMatchObject({ code: 0 });
  expect(await run([...command.replace(' --writes-may-stop', '').split(' '), 'a'], 'etcdctl')).toMatchObject({
    code: 0,
  });
  expect(changed).toEqual([0x2n, 0xan]);
});

it.each([
  ['m1', 0x1n],
  ['4', 0x4n],
  ['0b', 0xbn],
])('move-leader finds the member %s', async (word, id) => {
  await run(['move-leader', word]);
  expect(changed).toEqual([id]);
});

it.each([
  ['twin', 'fits several members'],
  ['b', 'fits several members'],
  ['', 'no member has'],
  ['m9', 'no member has'],
])('member remove refuses %j, which is not exactly one member', async (word, why) => {
  expect(await run(['member', 'remove', word])).toMatchObject({ code: 128, stderr: expect.stringContaining(why) });
  expect(changed).toEqual([]);
});

it('endpoint status shows the name only in formats that etcdctl lacks', async () => {
  for (const format of ['grid', 'csv', 'jsonl', 'yaml'])
    expect((await run(['endpoint', 'status', '-w', format])).stdout, format).toContain('m1');
  for (const format of ['simple', 'table', 'json', 'fields'])
    expect((await run(['endpoint', 'status', '-w', format])).stdout, format).not.toContain('m1');
});
