// Tests that bulk commands leave a key with a lease alone, and that the flags which their messages name do the job.
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';

let cli: CliFixture;
let lease: bigint;
/** The revision before `db/leader` was created. */
let start: number;
const split = (line: string): string[] => line.replace('START', String(start)).split(' ');
const run = (line: string, stdin = '', terminal = false) => cli.run(split(line), { stdin, terminal });
const grant = async (): Promise<bigint> => (await cli.member.client.grantLease(600)).ID;
const read = (key: string) => cli.member.client.getOne(key);
const readRevision = async (): Promise<number> => (await cli.member.client.get('a')).header.revision;
const expectLeaderUntouched = async (): Promise<void> =>
  expect(await read('db/leader')).toMatchObject({ lease, version: 1 });

beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
  lease = await grant();
  start = await cli.put({ 'db/config': 'good', 'src/leader': 'p9', same: 'p1' });
  await cli.member.client.put('db/leader', 'p1', { lease });
  await cli.put({ 'db/config': 'bad' });
});

describe.each([
  { line: 'apply -f - --prune db/', stdin: 'db/config: good', result: { 'db/config': 'good' }, key: 'db/leader' },
  { line: 'rollback db/ --to START', result: { 'db/config': 'good' }, key: 'db/leader' },
  { line: 'copy db/ new/', result: { 'new/config': 'bad' }, key: 'new/leader' },
])('`$line`', ({ line, stdin, result, key }) => {
  it('skips a leased key, and does the rest; a prune names it only in a dry run', async () => {
    const named = /^Warning: 1 key skipped.*--include-leased.*\n {2}db\/leader\n$/;
    const counted = /^Warning: 1 key skipped.*--include-leased.*\n$/;
    expect((await run(`${line} --dry-run`, stdin)).stderr).toMatch(named);
    expect(await run(line, stdin)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(line.includes('--prune') ? counted : named),
    });
    expect(await cli.pairs('')).toMatchObject(result);
    expect(await read('new/leader')).toBeUndefined();
    await expectLeaderUntouched();
  });

  it('includes it with --include-leased', async () => {
    expect(await run(`${line} --include-leased`, stdin)).toMatchObject({ code: 0, stderr: '' });
    const written = await read(key);
    expect(written !== undefined).toBe(line.startsWith('copy'));
    expect(written?.lease).not.toBeOneOf([0n, lease]);
  });
});

it.each([
  { line: 'apply -f -', stdin: 'db/added: 1\ndb/leader: p9' },
  { line: 'apply -f -', stdin: 'db/leader: p1' },
  { line: 'import', stdin: 'db/added: 1\ndb/leader: p9' },
  { line: 'import --overwrite', stdin: 'db/added: 1\ndb/leader: p9' },
  { line: 'import --overwrite', stdin: 'db/leader: p1' },
  { line: 'copy src/ db/' },
  { line: 'copy same db/leader --one' },
  { line: 'copy src/ db/ --overwrite' },
  { line: 'copy db/leader other --one' },
  { line: 'rename db/ new/' },
  { line: 'rename src/leader db/leader --one' },
  { line: 'rollback db/leader --one --to START' },
])('`$line` writes nothing, and succeeds with the flags that it names ($stdin)', async ({ line, stdin }) => {
  const revision = await readRevision();
  const failure = await cli.failure([...split(line), '-w=json'], { stdin });
  expect(failure).toMatchObject({ code: 1, reason: 'conflictingLeases' });
  expect(await readRevision()).toBe(revision);
  expect(await run(`${line} ${failure.message.match(/--[\w-]+/g)!.join(' ')}`, stdin)).toMatchObject({ code: 0 });
  expect(await readRevision()).toBeGreaterThan(revision);
});

it('a second import of leased keys changes nothing, and --skip-existing skips one that differs', async () => {
  const file = await cli.ok(['export', 'db/']);
  await cli.ok(['import', '--to=new/'], { stdin: file });
  expect(await cli.ok(['import', '--to=new/', '--overwrite'], { stdin: file })).toContain('created 0, changed 0');
  await cli.ok(['import', '--skip-existing'], { stdin: 'db/leader: p9' });
  await expectLeaderUntouched();
});

it('`diff -f` marks only the leased keys that a prune would delete', async () => {
  expect(await run('diff db/ -f -', 'db/config: bad')).toMatchObject({ code: 0 });
  expect(await run('diff db/ -f - --include-leased --keys-only', 'db/config: bad')).toMatchObject({
    stdout: '- leader\n',
  });
  expect(await run('diff db/ -f - --keys-only', 'db/config: bad\ndb/leader: p9')).toMatchObject({
    stdout: '~ leader\n',
  });
});

it('`diff -f` marks a leased key with an equal value, which `apply` refuses', async () => {
  expect(await run('diff db/ -f -', 'db/config: bad\ndb/leader: p1')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^~ leader\n.*has a lease\n$/),
  });
});

it('copies share one new lease with the remaining time, and a second run changes nothing', async () => {
  await cli.member.client.put('db/member', 'up', { lease });
  await cli.ok(split('copy db/ new/ --include-leased'));
  const copied = (await read('new/leader'))!.lease;
  expect(await read('new/member')).toMatchObject({ lease: copied });
  expect(await cli.ok(['lease', 'timetolive', copied.toString(16)])).toMatch(/TTL\((5\d\d|600)s\)/);
  expect(await cli.ok(split('copy db/ new/ --include-leased'))).toBe('nothing to do\n');
});

describe('a rollback', () => {
  it('with --skip-existing returns the leased keys of that deletion, but none that was released later', async () => {
    const { header } = await cli.member.client.put('db/members/a', 'up', { lease });
    await run('del db/members/ --prefix');
    await run('del db/leader');
    expect((await run(`rollback db/ --to ${header.revision} --skip-existing`)).stderr).toContain('  db/leader\n');
    expect(await read('db/members/a')).toMatchObject({ lease });
    expect(await read('db/leader')).toBeUndefined();
  });

  it('leaves a leader key with its new holder', async () => {
    const [revision, successor] = [await readRevision(), await grant()];
    await cli.member.client.delete('db/leader');
    await cli.member.client.put('db/leader', 'p2', { lease: successor });
    expect(await run(`rollback db/ --to ${revision}`)).toMatchObject({ code: 0, stdout: 'nothing to do\n' });
    expect(await read('db/leader')).toMatchObject({ lease: successor });
  });

  it.each(['del db/leader', 'put db/leader mistake', 'put db/leader p1'])(
    'returns a key to its lease after `%s` only with --include-leased',
    async (line) => {
      const revision = await readRevision();
      await run(line);
      expect(await run(`rollback db/ --to=${revision}`)).toMatchObject({
        stdout: 'nothing to do\n',
        stderr: expect.stringContaining('  db/leader\n'),
      });
      await cli.ok(['rollback', 'db/', `--to=${revision}`, '--include-leased']);
      expect(await read('db/leader')).toMatchObject({ lease, value: Buffer.from('p1') });
    },
  );

  it("never returns or removes a lock's key", async () => {
    const key = `db/lock/${lease.toString(16)}`;
    const { header } = await cli.member.client.put(key, '', { lease });
    expect((await run('rollback db/ --to START --include-leased')).stderr).toContain(`  ${key}\n`);
    expect(await read(key)).toBeDefined();
    await cli.member.client.delete(key);
    const flags = [`--to=${header.revision}`, '--include-leased'];
    await cli.run(['rollback', 'db/', ...flags]);
    expect(await cli.failure(['rollback', key, '--one', ...flags])).toEqual(exitsWith(1, 'conflictingLeases', 'lock'));
    expect(await read(key)).toBeUndefined();
  });
});

describe('a printed undo', () => {
  async function runUndo(output: string): Promise<string> {
    const undo = /tsetcd (rollback .*)/.exec(output)![1]!;
    expect(await run(undo.replaceAll("'", ''))).toMatchObject({ code: 0 });
    return undo;
  }

  it('has --include-leased if the command wrote a leased key', async () => {
    const revision = await readRevision();
    await run('put db/leader detached');
    await runUndo((await run(`rollback * --to ${revision} --include-leased`)).stderr);
    expect(await read('db/leader')).toMatchObject({ lease: 0n });
  });

  it('lacks the flag otherwise, and so spares a later registration', async () => {
    const { stderr } = await run('rollback * --to START');
    await cli.member.client.put('db/member', 'up', { lease });
    expect(await runUndo(stderr)).not.toContain('--include-leased');
    expect(await cli.pairs('db/')).toEqual({ 'db/config': 'bad', 'db/leader': 'p1', 'db/member': 'up' });
  });

  it('of a prune restores the leased keys that it deleted', async () => {
    await runUndo((await run('apply -f - --prune * --include-leased', 'db/config: good')).stderr);
    expect(await read('db/leader')).toMatchObject({ lease });
  });

  it.each([
    ['history team/ --prefix --from-rev=FROM', true],
    ['history team/ --prefix --from-rev=FROM', false],
    ['undelete team/', true],
  ])('of `%s` includes leased keys only if a loop of deletions had some (%s)', async (line, isLeased) => {
    for (const key of ['team/a', 'team/b']) await cli.member.client.put(key, 'up', isLeased ? { lease } : {});
    const revision = await readRevision();
    for (const key of ['team/a', 'team/b']) await cli.member.client.delete(key);
    const { stderr } = await run(line.replace('FROM', String(revision + 1)), '', true);
    expect((await runUndo(stderr.replaceAll('`', '\n'))).includes('--include-leased')).toBe(isLeased);
    expect(await cli.pairs('team/')).toEqual({ 'team/a': 'up', 'team/b': 'up' });
  });

  it('of `history` returns overwritten keys to their lease', async () => {
    const keys = Array.from({ length: 12 }, (_, i) => `team/${i}`);
    for (const key of keys) await cli.member.client.put(key, 'up', { lease });
    const revision = await readRevision();
    await run('apply -f - --include-leased', keys.map((key) => `${key}: x`).join('\n'));
    await runUndo((await run(`history team/ --prefix --from-rev=${revision + 1}`, '', true)).stdout);
    expect(await read('team/11')).toMatchObject({ lease });
  });

  it.each([0, -1])('of `history` takes back a rename of leased keys (line %i)', async (index) => {
    for (let i = 0; i < 12; i++) await cli.member.client.put(`team/old/${i}`, 'up', { lease });
    const [before, revision] = [await cli.pairs('team/'), await readRevision()];
    await cli.ok(split('rename team/old/ team/new/ --include-leased'));
    const { stdout, stderr } = await run(`history team/ --prefix --from-rev=${revision + 1}`, '', true);
    await runUndo((stdout + stderr).match(/tsetcd rollback .*/g)!.at(index)!);
    expect(await cli.pairs('team/')).toEqual(before);
  });
});

it('--share-lease names its replacement', async () => {
  expect((await run('copy db/ new/ --share-lease')).stderr).toContain('use --include-leased');
});

it('a leased key is no leftover of a list, but a permanent one is', async () => {
  await cli.member.client.put('w/workers/1', 'worker', { lease });
  expect(await run('apply -f - --flatten --to w/', 'workers:\n')).toMatchObject({ code: 0 });
  await cli.put({ 'w/workers/1': 'item' });
  expect(await run('apply -f - --flatten --to w/', 'workers:\n')).toMatchObject({ code: 128 });
});
