// Tests the review, deployment and undo of several prefixes.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture, type CliOptions } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';

const initial = {
  'shop/db': 'hunter2',
  'shop/old': 'retired',
  'team/x': '1',
  'web/canary/weight': '1',
  'web/old': '1',
  'web/rule': '1',
};
const stdin = 'shop/db: swordfish\nweb/rule: "2"\n';
const deployed = { 'shop/db': 'swordfish', 'team/x': '1', 'web/canary/weight': '1', 'web/rule': '2' };
const owned = '-f - --prune shop/ --prune web/ --except web/canary/';

let cli: CliFixture;
let revision: number;
beforeEach(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  revision = await cli.put(initial);
});
afterEach(() => cli.close());

const words = (line: string): string[] => line.split(' ').map((word) => word.replaceAll("'", ''));
const run = (line: string, options?: CliOptions) => cli.run(words(line), { stdin, ...options });
const ok = (line: string, options?: CliOptions) => cli.ok(words(line), { stdin, ...options });
const failure = (line: string, options?: CliOptions) => cli.failure(words(line), { stdin, ...options });
const json = async (line: string, options?: CliOptions) => JSON.parse(await ok(`${line} -w json`, options));
const removeProgram = (line: string): string => line.replace(/^.*?tsetcd /s, '').trim();
const deploy = async (flags = owned, options?: CliOptions): Promise<string> =>
  removeProgram((await json(`apply ${flags}`, options)).undo);

describe('several prefixes', () => {
  it('are deployed as one revision, without the excluded keys', async () => {
    expect(await json(`apply ${owned}`)).toMatchObject({ changed: 2, deleted: 2, revision: revision + 1 });
    expect(await cli.pairs('')).toEqual(deployed);
  });

  it('are compared under full names, with the keys of the files outside them', async () => {
    const file = { stdin: `${stdin}a: "1"\nteam/x: "2"\nz: "1"\n` };
    await cli.put({ z: '1', 'team/y': '1' });
    expect(await run(`diff ${owned} --keys-only`, file)).toMatchObject({
      code: 1,
      stdout: '+ a\n~ shop/db\n- shop/old\n~ team/x\n- web/old\n~ web/rule\n',
    });
    await ok(`apply ${owned}`, file);
    expect(await ok(`diff ${owned}`, file)).toBe('');
    expect((await run(`diff ${owned} --rev ${revision} --keys-only`)).stdout).toContain('- web/old\n');
  });

  it.each(['', ' --from BACKUP'])('are rolled back with --to%s', async (from) => {
    const { dir } = scratch();
    await ok(`apply ${owned}`);
    await cli.put({ 'web/canary/weight': '9', 'team/x': '9' });
    await run(`backup run --to ${dir}`);
    const line = `rollback web/ shop/ web/ --except web/canary/ --to ${revision}${from.replace('BACKUP', dir)}`;
    expect(await run(line)).toMatchObject({ code: 0, stdout: 'created 2, changed 2\n' });
    expect(await cli.pairs('')).toEqual({ ...initial, 'web/canary/weight': '9', 'team/x': '9' });
  });

  it('are relative to a namespace, and may contain commas', async () => {
    await cli.put({ 'web/a,b/old': '1', 'web/a,b/new': '1' });
    await ok('apply -f - --namespace web/ --prune a,b/', { stdin: 'a,b/new: "1"' });
    await run('apply -f - --namespace web/ --prune * --except canary/', { stdin: 'rule: "1"' });
    expect(await cli.pairs('web/')).toEqual({ 'web/canary/weight': '1', 'web/rule': '1' });
  });

  it('ignore the excluded keys of a file that is skipped', async () => {
    const { dir } = scratch();
    writeFileSync(join(dir, 'all.yml'), stdin);
    writeFileSync(join(dir, 'canary.properties'), 'web/canary/weight=1\n');
    await run(`apply ${owned.replace('-f -', `-f ${dir}`)}`);
    expect(await cli.pairs('')).toEqual(deployed);
  });

  it.each([
    ['apply -f - --except web/canary/', 128, 'exceptOutsidePrefix'],
    ['apply -f - --prune shop/ --except web/canary/', 128, 'exceptOutsidePrefix'],
    ['apply -f - --prune web/ --except web/', 128, 'exceptOutsidePrefix'],
    ['apply -f - --prune web/ --prune web/canary/a/ --except web/canary/', 128, 'exceptOutsidePrefix'],
    ['apply -f - --prune web/ --except web/canary', 128, 'openPrefix'],
    ['apply -f - --prune web/ --except=', 128, 'emptyFlagValue'],
    ['apply -f - --prune= --prune web/', 128, 'emptyFlagValue'],
    ['apply -f - --prune web/ --except web/rule*', 128, 'exceptedKeyInFile'],
    ['apply -f - --prune web/ --prune team/', 128, 'pruneOfAllKeys'],
    ['apply -f - --to a/b/ --prune a/b/ --prune a/', 128, 'pruneOutsideTarget'],
    [`apply ${owned} --max-deletes 1`, 1, 'tooManyDeletes'],
    [`apply ${owned} --show-values`, 128, 'conflictingFlags'],
    ['diff -f - --prune web/ --except web/rule*', 128, 'exceptedKeyInFile'],
    ['diff -f - --prune web/ --prune team/', 128, 'nothingToCompare'],
    ['diff web/ -f - --prune web/', 128, 'conflictingFlags'],
    ['rollback shop/ --except web/canary/ --to 2', 128, 'exceptOutsidePrefix'],
    ['apply -f - --prune web/ --except web/canary/,web/beta/', 128, 'exceptList'],
    ['rollback web/ --except web/canary/ web/beta/ --to 2', 128, 'exceptList'],
    ['rollback shop/db web/old --one --to 2', 128, 'oneArgumentRequired'],
    ['rollback shop/ --to 2 --show-values', 128, 'conflictingFlags'],
    ['rollback shop/ --revert 2 --to 2', 128, 'conflictingFlags'],
    ['rollback shop/ --revert 2 --skip-existing', 128, 'conflictingFlags'],
    ['rollback shop/ --revert 2 --from backups', 128, 'conflictingFlags'],
    ['rollback shop/ --revert 2 --revert 3', 128, 'repeatedFlag'],
    ...['0', '1', '3-2', '2..3', '2-', '10m', 'null'].map((text) => [
      `rollback shop/ --revert ${text}`,
      128,
      'invalidRevision',
    ]),
    ['rollback web/ --revert 2', 1, 'nothingToRevert'],
  ])('`%s` writes nothing', async (line, code, reason) => {
    expect(await failure(line)).toEqual(exitsWith(code, reason));
    expect(await cli.pairs('')).toEqual(initial);
  });

  it('need a bound for the total if one of them keeps no key', async () => {
    const file = { stdin: 'shop/db: "1"\nweb/new: "1"\n' };
    expect(await failure(`apply ${owned}`, file)).toEqual(
      exitsWith(128, 'pruneOfAllKeys', '"web/"', '--max-deletes 3'),
    );
    expect(await run(`apply ${owned} --max-deletes 3`, file)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('rollback shop/ web/ --except=web/canary/ --revert='),
    });
  });
});

describe('the review', () => {
  const secrets = /hunter2|swordfish|retired/;

  it.each([
    ['--dry-run', ''],
    ['--dry-run -w json', ''],
    ['--confirm', 'n\n'],
    ['--confirm', 'y\n'],
  ])('has no values with %s %j, even on a terminal', async (flags, answer) => {
    const { dir } = scratch();
    writeFileSync(join(dir, 'all.yml'), stdin);
    const { code, stdout, stderr } = await run(`apply -f ${dir} --prune shop/ ${flags}`, {
      terminal: true,
      stdin: answer,
    });
    expect({ code, output: stdout + stderr }).toEqual({ code: 0, output: expect.not.stringMatching(secrets) });
  });

  it("prints diff's lines and the ID with --show-values", async () => {
    const { plan, diff } = await json(`apply ${owned} --dry-run --show-values`);
    const listChanges = (text: string): string[] => text.split(/^(?=\S)/m).toSorted();
    expect(listChanges(diff)).toEqual(listChanges((await run(`diff ${owned}`)).stdout));
    expect(diff).toContain('~ shop/db\n    - hunter2\n    + swordfish\n');
    expect(await ok(`apply ${owned} --dry-run --show-values`)).toBe(
      `would delete 2, change 2\n${diff}To apply exactly these changes, pass --if-plan ${plan}\n`,
    );
    expect(await ok(`apply ${owned} --dry-run`)).not.toContain(plan);
    expect(await cli.pairs('')).toEqual(initial);
  });

  it.each([
    ['d\nn\n', deployed['shop/db']],
    ['d\ny\n', initial['shop/db']],
  ])('shows the values after the answers %j, and asks again', async (answers, value) => {
    const { stderr } = await run(await deploy(), { terminal: true, stdin: answers });
    const [question, shown] = stderr.split('[y/N]');
    expect(question).toContain('Answer d to see the values.');
    expect(question).not.toMatch(secrets);
    expect(shown).toContain('~ shop/db\n    - swordfish\n    + hunter2\n');
    expect(await cli.member.client.getText('shop/db')).toBe(value);
  });

  it('gives one ID to all orders and overlaps of the prefixes', async () => {
    const other = '-f - --prune web/ --prune shop/db* --prune shop/ --except web/canary/a/ --except web/canary/';
    expect((await json(`apply ${other} --dry-run`)).plan).toBe((await json(`apply ${owned} --dry-run`)).plan);
  });

  it.each([
    ['an outdated file', '-f -', { stdin: 'shop/db: hunter2\n' }, 'shop/db: swordfish\n'],
    ['a forgotten --prune', '-f - --prune shop/', { stdin: 'shop/db: hunter2\n' }, 'shop/db: hunter2\n'],
  ])('is not passed by %s that has nothing to do', async (_, flags, file, reviewed) => {
    const { plan } = await json(`apply ${flags} --dry-run`, { stdin: reviewed });
    expect(await ok('apply -f -', file)).toBe('nothing to do\n');
    expect(await failure(`apply -f - --if-plan ${plan}`, file)).toEqual(exitsWith(1, 'planChanged', 'other files'));
  });

  it.each([
    ['"0123456789abcdef"', 'jq -r'],
    ['null', '--dry-run -w json'],
    ['0123456789abcde', '--dry-run -w json'],
  ])('refuses the ID %s, even with nothing to do', async (id, advice) => {
    expect(await failure(`apply -f - --if-plan ${id}`, { stdin: 'team/x: "1"' })).toEqual(
      exitsWith(128, 'invalidPlanId', advice),
    );
  });
});

describe('rollback --revert', () => {
  it('undoes one deployment as one revision, keeps later changes, and can be repeated', async () => {
    const undo = await deploy();
    const later = { 'web/canary/weight': '9', 'shop/fix': '1' };
    const last = await cli.put(later);
    expect(await json(undo)).toMatchObject({ created: 2, changed: 2, revision: last + 1 });
    expect(await cli.pairs('')).toEqual({ ...initial, ...later });
    expect(await ok(undo)).toBe('nothing to do\n');
  });

  it.each(['put shop/db theirs', 'put shop/old theirs', 'del shop/db', 'put shop/db swordfish --ttl 600'])(
    'writes nothing after `%s`, until that is reverted',
    async (line) => {
      const undo = await deploy();
      await run(line);
      const before = await cli.pairs('');
      expect(await failure(undo)).toEqual(exitsWith(1, 'changedSince', line.split(' ')[1]));
      expect(await cli.pairs('')).toEqual(before);
      await ok(`rollback shop/ --revert ${revision + 2} --include-leased`);
      await ok(undo);
      expect(await cli.pairs('')).toEqual(initial);
    },
  );

  it('counts both ends of a range', async () => {
    await cli.put({ 'shop/a': '1', 'shop/b': '1', 'shop/c': '1', 'shop/d': '1' });
    await ok(`rollback shop/ --revert ${revision + 2}-${revision + 3}`);
    expect(Object.keys(await cli.pairs('shop/'))).toEqual(['shop/a', 'shop/d', 'shop/db', 'shop/old']);
  });

  it('fails for a future or compacted revision', async () => {
    const undo = await deploy();
    expect(await failure(`rollback shop/ --revert ${revision + 1}-${revision + 2}`)).toMatchObject({ code: 1 });
    await ok(`compaction ${revision + 1}`);
    expect(await failure(undo)).toMatchObject({ code: 1, hint: expect.stringContaining('--from') });
    expect(await cli.pairs('')).toEqual(deployed);
  });

  it('skips keys that had a lease, unless they are included', async () => {
    const { ID: lease } = await cli.member.client.grantLease(600);
    await cli.member.client.put('shop/instance', 'up', { lease });
    const undo = await deploy(`${owned} --include-leased`);
    expect((await run(undo.replace(' --include-leased', ''))).stderr).toContain('shop/instance');
    expect(await cli.pairs('')).toEqual(initial);
    await ok(undo);
    expect(await cli.member.client.getOne('shop/instance')).toMatchObject({ lease });
  });

  it('undoes a deletion of all keys, although a program and a mirror have rewritten theirs', async () => {
    const { client } = cli.member;
    const { ID: lease } = await client.grantLease(600);
    for (const key of ['beat', 'instance']) await client.put(key, '1', { lease });
    await cli.put({ 'tsetcd-mirror/state': '1', 'tsetcd-mirror/promoted': '1' });
    const { stderr } = await run("del '' --prefix --range");
    await client.put('beat', '2', { lease });
    const later = { 'tsetcd-mirror/state': '2', 'tsetcd-mirror/demoted': '1' };
    await cli.put(later);
    expect(await run(removeProgram(stderr))).toMatchObject({ code: 0 });
    expect(await cli.pairs('')).toEqual({ ...initial, ...later, beat: '2', instance: '1' });
  });

  it('names a command that restores the other keys if a deleted one was recreated', async () => {
    const { stderr } = await run("del '' --prefix --range");
    await cli.put({ 'team/x': 'again' });
    const { message } = await failure(removeProgram(stderr));
    await run(removeProgram(message));
    expect(await cli.pairs('')).toEqual({ ...initial, 'team/x': 'again' });
  });
});

describe('the undo of apply', () => {
  it('is printed on a terminal, but not in a pipe or without a change', async () => {
    expect((await run(`apply ${owned}`)).stderr).toBe('');
    expect(await json(`apply ${owned}`)).not.toHaveProperty('undo');
    const { dir } = scratch();
    writeFileSync(join(dir, 'all.yml'), 'team/x: "2"\n');
    await ok(removeProgram((await run(`apply -f ${dir}`, { terminal: true })).stderr));
    expect(await cli.pairs('')).toEqual(deployed);
  });

  it('covers the keys outside the pruned prefixes', async () => {
    const others = Array.from({ length: 6 }, (_, i) => `team/${i}: v\n`).join('');
    await ok(await deploy(owned, { stdin: stdin + others }));
    expect(await cli.pairs('')).toEqual(initial);
  });

  it('covers all batches of a large plan', async () => {
    const file = Array.from({ length: 4200 }, (_, i) => `shop/${i}=v\n`).join('');
    const {
      firstRevision,
      revision: last,
      undo,
    } = JSON.parse((await run('apply -f - -w json', { stdin: file })).stdout);
    expect(undo).toContain(`--revert=${firstRevision}-${last}`);
    expect(await run(removeProgram(undo))).toMatchObject({ code: 0, stdout: 'deleted 4200\n' });
  });

  it("needs only the grants of a few keys, and omits the user's password command", async () => {
    const grants = ['shop/db', 'web/rule'].map((key) => `role grant-permission ci readwrite ${key}`);
    const users = ['user add root:pw', 'user add ci:pw', 'role add ci', 'user grant-role ci ci'];
    for (const line of [...users, ...grants, 'auth enable']) await run(line, { stdin: '' });
    const login = ['--user=ci', "--password-command=sh -c 'echo $0' pw token"];
    const { undo } = JSON.parse(await cli.ok(['apply', '-f', '-', '-w', 'json', ...login], { stdin }));
    expect(undo).not.toContain('token');
    expect(await ok(`${removeProgram(undo)} --password=pw`)).toBe('changed 2\n');
  });
});
