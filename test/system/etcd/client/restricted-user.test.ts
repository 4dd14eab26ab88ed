// Tests a restricted user's commands against real etcd releases, of which the older ones tell that user less.
import { beforeAll, describe, expect, it } from 'vitest';
import { runCli } from '../../../support/command-line.ts';
import { referenceProgram } from '../../../support/member.ts';
import { releases, startRelease } from './releases.ts';

for (const release of releases)
  describe.skipIf(referenceProgram(release) === undefined)(release, () => {
    let endpoints: string;
    const run = (line: string, user = 'app:pw') =>
      runCli(line.split(' '), { env: { ETCDCTL_ENDPOINTS: endpoints, ETCDCTL_USER: user } });

    beforeAll(async () => {
      endpoints = (await startRelease(release, 1)).endpoints.join();
      for (const line of [
        'put billing/secret v',
        'put shop/a v',
        'user add root:pw',
        'user grant-role root root',
        'user add app:pw',
        'role add app',
        'role grant-permission app readwrite shop/ --prefix',
        'user grant-role app app',
        'auth enable',
      ])
        expect(await run(line, ''), line).toMatchObject({ code: 0 });
    });

    it.each([
      ['find', /^shop\/a\n$/],
      ['tree', /^\/ \(1\)\n/],
      ['du -w json', /"total":{"name":"[^,]*,"keys":1,/],
      ['locks', /^$/],
    ])('`%s` shows the readable keys', async (line, output) => {
      expect(await run(line)).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(output),
        stderr: expect.stringContaining('showing only what this user may read: the prefix "shop/"\n'),
      });
    });

    it('Tab offers the readable prefix', async () => {
      // Completion gives up quickly on a busy machine.
      await expect.poll(async () => (await run('__complete get ')).stdout, { timeout: 30_000 }).toMatch(/^shop\//);
    });

    it('top watches the readable keys', async () => {
      // A shorter interval would also shorten the timeout of the first call.
      const { stdout } = await run('top --once -w json');
      expect(JSON.parse(stdout).changes).toEqual({ keys: [], prefixes: [] });
    });

    it.each(['defrag', ...(/3\.[56]/.test(release) ? ['auth status'] : [])])(
      'a denial of `%s` names the root role',
      async (line) => {
        expect((await run(line)).stderr).toContain('needs a user with the root role');
      },
    );

    it.runIf(release === 'etcd-3.5')("an untranslated denial keeps etcdctl's text", async () => {
      expect((await run('defrag')).stderr).toContain('(rpc error: code = Unknown desc = auth: permission denied)');
    });

    it('a listing is complete once authentication is off', async () => {
      expect(await run('auth disable', 'root:pw')).toMatchObject({ code: 0 });
      expect(await run('find')).toMatchObject({ code: 0, stdout: 'billing/secret\nshop/a\n' });
    });
  });
