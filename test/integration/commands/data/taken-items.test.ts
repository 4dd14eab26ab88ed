// Tests that bulk commands on a queue's parent prefix leave the items alone that workers have taken.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { Queue, Session } from '../../../../src/client/index.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';

const { dir } = scratch();
let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));

async function takeItem(prefix: string) {
  const { client } = cli.member;
  const queue = new Queue(client, `${prefix}jobs`);
  await queue.enqueue('job');
  const item = await queue.take(await Session.create(client, { ttlSeconds: 600 }));
  return { item, revision: await cli.put({ [`${prefix}mode`]: 'good' }) };
}
const listTaken = async (prefix: string) => Object.values(await cli.pairs(`${prefix}__jobs/taken/`));

it('a rollback does not bring back an item that was finished since', async () => {
  const { item, revision } = await takeItem('a/');
  await item.done();
  await cli.put({ 'a/mode': 'bad' });
  expect(await cli.run(['rollback', 'a/', `--to=${revision}`])).toMatchObject({ code: 0 });
  expect(await cli.pairs('a/')).toEqual({ 'a/mode': 'good' });
});

it('a prune keeps a taken item, and deletes other keys', async () => {
  await takeItem('b/');
  await cli.put({ 'b/taken/1': 'data' });
  writeFileSync(join(dir, 'b.yaml'), 'b/mode: good\n');
  expect(await cli.run(['apply', '-f', join(dir, 'b.yaml'), '--prune=b/'])).toMatchObject({ code: 0 });
  expect(await listTaken('b/')).toEqual(['job']);
  expect(await cli.pairs('b/taken/')).toEqual({});
});

it('a prune keeps taken items whose names were reused, and deletes other keys beside them', async () => {
  const items = ['d/__jobs/taken/00001/0000000000000000.0', 'd/__jobs/taken/17.00', '__d/jobs/taken/17'];
  await cli.put(Object.fromEntries([...items, 'd/__jobs/taken/1.5', 'd/__jobs/x/taken/1'].map((key) => [key, ''])));
  for (const prefix of ['d/', '__d/']) {
    writeFileSync(join(dir, 'd.yaml'), `${prefix}mode: good\n`);
    const result = await cli.run(['apply', '-f', join(dir, 'd.yaml'), `--prune=${prefix}`, '--max-deletes=2']);
    expect(result).toMatchObject({ code: 0 });
  }
  expect(Object.keys({ ...(await cli.pairs('d/__')), ...(await cli.pairs('__d/jobs/')) })).toEqual(items);
});

it('the undo of a deletion restores a taken item', async () => {
  const { revision } = await takeItem('c/');
  await cli.put({ other: '' });
  await cli.ok(['del', 'c/', '--prefix']);
  expect(await cli.run(['rollback', 'c/', `--to=${revision}`, '--skip-existing'])).toMatchObject({ code: 0 });
  expect(await listTaken('c/')).toEqual(['job']);
});
