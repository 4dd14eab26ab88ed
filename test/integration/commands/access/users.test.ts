// Tests the user and role commands: their requests, their output, and dry runs.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Auth, KV } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { ScriptedMember } from '../scripted-member.ts';

let member: ScriptedMember;
let requests: unknown[];
beforeAll(async () => {
  member = await ScriptedMember.start();
  const note = (request: unknown): object => {
    requests.push(request);
    return {};
  };
  const { authEnable, authDisable, userAdd, userDelete, userChangePassword, userGrantRole, userRevokeRole } = Auth;
  member.on(authEnable, note).on(authDisable, note).on(userAdd, note).on(userDelete, note).on(userChangePassword, note);
  member.on(userGrantRole, note).on(userRevokeRole, note).on(Auth.roleAdd, note).on(Auth.roleDelete, note);
  member.on(Auth.roleGrantPermission, note).on(Auth.roleRevokePermission, note).on(KV.compact, note);
  member.on(KV.range, () => ({ header: { revision: 40 } }));
  member.on(Auth.userGet, ({ name }) => ({ roles: name === 'ann' ? ['reader', 'writer'] : [] }));
  const a = Buffer.from('a');
  member.on(Auth.roleGet, ({ role }) => ({
    perm:
      role === 'reader'
        ? [
            { permType: 0, key: a },
            { permType: 2, key: a, rangeEnd: Buffer.from('b') },
          ]
        : [{ permType: 1, key: Buffer.from('k'), rangeEnd: Buffer.alloc(1) }],
  }));
});
afterAll(() => member.close());
beforeEach(() => {
  requests = [];
});
const line = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(words, { ...options, env: { ETCDCTL_ENDPOINTS: member.endpoint } });

describe('--dry-run and --confirm', () => {
  it.each([
    [['user', 'delete', 'ann'], 'delete user ann, who has the roles reader, writer'],
    [['user', 'delete', 'bob'], 'delete user bob'],
    [['role', 'delete', 'reader'], 'delete role reader with its 2 permissions'],
    [['auth', 'enable'], 'reject every request without a user'],
    [['auth', 'disable'], 'let everyone read and write every key'],
    [['compaction', '30'], 'compact the history before revision 30; the newest is 40'],
  ])('preview %j without sending the change', async (words, deed) => {
    expect(await line([...words, '--dry-run'])).toMatchObject({ code: 0, stdout: `would ${deed}\n`, stderr: '' });
    const asked = await line([...words, '--confirm'], { terminal: true, stdin: 'no\n' });
    expect([asked.code, asked.stdout, asked.stderr]).toEqual([0, '', `This will ${deed}.\nContinue? [y/N] `]);
    expect(requests).toEqual([]);
    expect((await line([...words, '--confirm'], { terminal: true, stdin: 'yes\n' })).code).toBe(0);
    expect(requests).toHaveLength(1);
    // With --yes there is no prompt, with or without a terminal.
    for (const options of [{ terminal: true }, {}]) expect((await line([...words, '--yes'], options)).stderr).toBe('');
    expect(requests).toHaveLength(3);
  });
});

describe('user and role commands', () => {
  const range = (key: string, rangeEnd = ''): object => ({
    key: Buffer.from(key),
    rangeEnd: rangeEnd === '' ? new Uint8Array(0) : Buffer.from(rangeEnd),
  });
  it.each<readonly [readonly string[], string, object]>([
    [['user', 'add', 'ann:a:b'], 'User ann created', { name: 'ann', password: 'a:b', options: { noPassword: false } }],
    [
      ['user', 'add', 'ann:x', '--new-user-password=y'],
      'User ann:x created',
      { name: 'ann:x', password: 'y', options: { noPassword: false } },
    ],
    [
      ['user', 'add', 'ann:x', '--no-password'],
      'User ann:x created',
      { name: 'ann:x', password: '', options: { noPassword: true } },
    ],
    [
      ['user', 'add', 'ann', '--interactive=false'],
      'User ann created',
      { name: 'ann', password: 'secret', options: { noPassword: false } },
    ],
    [['user', 'passwd', 'ann', '--interactive=false'], 'Password updated', { name: 'ann', password: 'secret' }],
    [['user', 'delete', 'ann'], 'User ann deleted', { name: 'ann' }],
    [['user', 'grant-role', 'ann', 'r'], 'Role r is granted to user ann', { user: 'ann', role: 'r' }],
    [['user', 'revoke-role', 'ann', 'r'], 'Role r is revoked from user ann', { name: 'ann', role: 'r' }],
    [['role', 'add', 'r'], 'Role r created', { name: 'r' }],
    [['role', 'delete', 'r'], 'Role r deleted', { role: 'r' }],
    [
      ['role', 'grant-permission', 'r', 'read', 'k'],
      'Role r updated',
      { name: 'r', perm: { permType: 0, ...range('k') } },
    ],
    [
      ['role', 'grant-permission', 'r', 'WRITE', 'k', 'm'],
      'Role r updated',
      { name: 'r', perm: { permType: 1, ...range('k', 'm') } },
    ],
    [
      ['role', 'grant-permission', 'r', 'readwrite', 'k', '--prefix'],
      'Role r updated',
      { name: 'r', perm: { permType: 2, ...range('k', 'l') } },
    ],
    [
      ['role', 'grant-permission', 'r', 'read', 'n', '--from-key'],
      'Role r updated',
      { name: 'r', perm: { permType: 0, ...range('n', '\0') } },
    ],
    [
      ['role', 'grant-permission', 'r', 'read', ''],
      'Role r updated',
      { name: 'r', perm: { permType: 0, ...range('\0') } },
    ],
    [
      ['role', 'grant-permission', 'r', 'read', '', '--prefix'],
      'Role r updated',
      { name: 'r', perm: { permType: 0, ...range('\0', '\0') } },
    ],
    [
      ['role', 'revoke-permission', 'r', 'k'],
      'Permission of key k is revoked from role r',
      { role: 'r', ...range('k') },
    ],
    [
      ['role', 'revoke-permission', 'r', 'k', 'm'],
      'Permission of range [k, m) is revoked from role r',
      { role: 'r', ...range('k', 'm') },
    ],
    [
      ['role', 'revoke-permission', 'r', 'k', '--from-key'],
      'Permission of range [k, <open ended> is revoked from role r',
      { role: 'r', ...range('k', '\0') },
    ],
    [['compaction', '30'], 'compacted revision 30', { revision: 30, physical: false }],
    [['compaction', '30', '--physical'], 'compacted revision 30', { revision: 30, physical: true }],
    [['auth', 'disable'], 'Authentication Disabled', {}],
  ])('%j sends the expected request and prints the result', async (words, said, request) => {
    const result = await line(words, { stdin: '  secret \nrest\n' });
    expect(result).toMatchObject({ code: 0, stdout: `${said}\n`, stderr: '' });
    expect(requests).toHaveLength(1);
    expect(requests[0]).toMatchObject(request);
  });

  it.each([
    [['user', 'add'], 'user add command requires user name as its argument'],
    [['user', 'add', ':x'], 'empty user name is not allowed'],
    [['user', 'delete', 'a', 'b'], 'user delete command requires user name as its argument'],
    [['user', 'get'], 'user get command requires user name as its argument'],
    [['user', 'list', 'a'], 'user list command requires no arguments'],
    [['user', 'passwd'], 'user passwd command requires user name as its argument'],
    [['user', 'grant-role', 'a'], 'user grant command requires user name and role name as its argument'],
    [['user', 'revoke-role', 'a', 'b', 'c'], 'user revoke-role requires user name and role name as its argument'],
    [['role', 'add'], 'role add command requires role name as its argument'],
    [['role', 'delete', 'a', 'b'], 'role delete command requires role name as its argument'],
    [['role', 'get', 'a', 'b'], 'role get command requires role name as its argument'],
    [['role', 'list', 'a'], 'role list command requires no arguments'],
    [
      ['role', 'grant-permission', 'r', 'read'],
      'role grant command requires role name, permission type, and key [endkey] as its argument',
    ],
    [['role', 'grant-permission', 'r', 'run', 'k'], 'invalid permission type: run'],
    [['role', 'grant-permission', 'r', 'read', 'k', 'l', '--prefix'], 'unexpected endkey argument with --prefix flag'],
    [
      ['role', 'grant-permission', 'r', 'read', 'k', 'l', '--from-key'],
      'unexpected endkey argument with --from-key flag',
    ],
    [
      ['role', 'revoke-permission', 'r', 'k', '--from-key', '--prefix'],
      '--from-key and --prefix flags are mutually exclusive',
    ],
    [
      ['role', 'revoke-permission', 'r'],
      'role revoke-permission command requires role name and key [endkey] as its argument',
    ],
    [['auth', 'enable', 'x'], 'auth enable command does not accept any arguments'],
    [['auth', 'status', 'x'], 'auth status command does not accept any arguments'],
    [['compaction'], 'compaction command needs 1 argument'],
  ])('%j exits with status 128 and sends no request', async (words, why) => {
    expect(await line(words)).toMatchObject({ code: 128, stdout: '', stderr: `Error: ${why}\n` });
    expect(requests).toEqual([]);
  });
});

describe('user', () => {
  it('`get` prints the roles, and their permissions with --detail', async () => {
    expect((await line(['user', 'get', 'ann'])).stdout).toBe('User: ann\nRoles: reader writer\n');
    expect((await line(['user', 'get', 'ann', '--detail'])).stdout).toBe(
      'User: ann\n\nRole reader\nKV Read:\n\ta\n\t[a, b) (prefix a)\nKV Write:\n\t[a, b) (prefix a)\n\nRole writer\nKV Read:\nKV Write:\n\t[k, <open ended>\n',
    );
  });

  it('`add` prompts twice for the password, and rejects a mismatch or an empty one', async () => {
    const add = (stdin: string): Promise<CliResult> => line(['user', 'add', 'ann'], { stdin });
    expect(await add('pw\npw\n')).toMatchObject({
      code: 0,
      stdout: 'Password of ann: \nType password of ann again for confirmation: \nUser ann created\n',
    });
    expect(requests).toMatchObject([{ name: 'ann', password: 'pw', options: { noPassword: false } }]);
    expect(await add('pw\nother\n')).toMatchObject({ code: 128, stderr: 'Error: given passwords are different\n' });
    expect(await add('\n\n')).toMatchObject({ code: 128, stderr: 'Error: empty password\n' });
  });
});

describe('auth enable', () => {
  it('creates and grants the root role when it is missing', async () => {
    const enabling: ('rootRoleNotExist' | undefined)[] = ['rootRoleNotExist', undefined];
    const asked: string[] = [];
    member.on(Auth.authEnable, () => {
      const refusal = enabling.shift();
      asked.push('enable');
      if (refusal !== undefined) throw new RpcError(errors[refusal]);
      return {};
    });
    member.on(Auth.roleAdd, () => {
      throw new RpcError(errors.roleAlreadyExist);
    });
    expect(await line(['auth', 'enable'])).toMatchObject({ code: 0, stdout: 'Authentication Enabled\n', stderr: '' });
    expect([asked, requests]).toEqual([['enable', 'enable'], [{ user: 'root', role: 'root' }]]);
    member.on(Auth.authEnable, () => {
      throw new RpcError(errors.rootUserNotExist);
    });
    expect(await line(['auth', 'enable'])).toMatchObject({
      code: 1,
      stderr: `Error: ${errors.rootUserNotExist.message}\n`,
    });
    // Creating the root role now fails for a reason other than "already exists".
    member.on(Auth.authEnable, () => {
      throw new RpcError(errors.rootRoleNotExist);
    });
    member.on(Auth.roleAdd, () => {
      throw new RpcError(errors.userEmpty);
    });
    expect(await line(['auth', 'enable'])).toMatchObject({ code: 1, stderr: `Error: ${errors.userEmpty.message}\n` });
  });
});
