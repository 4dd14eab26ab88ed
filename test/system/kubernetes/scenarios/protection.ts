/** Scenarios in which an accident must not cost a release its members, its authentication or its data. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { Release, waitFor } from './release.ts';
import { post, read, type Writer } from './writer.ts';

const authValues = { auth: { existingSecret: 'auth' }, config: { 'bcrypt-cost': 4 } };
const ctl = (release: Release, ...words: string[]): Promise<string> =>
  release.pod(0).exec('tsetcd', ...words, '--dial-timeout=60s', '--command-timeout=60s');
const isOpen = async (release: Release): Promise<boolean> =>
  (await post(release.pod(0), 'kv/range', { key: btoa('key') })) !== undefined;

function writePassword(text: string): void {
  mkdirSync('auth', { recursive: true });
  writeFileSync('auth/password', text);
}

export const protectionScenarios = {
  async copy(release: Release, writer: Writer) {
    const listMembers = async () => (await read(release.pod(0), 'cluster/member/list', { linearizable: true })).members;
    await release.upgrade({ replicas: 3 });
    await writer.verify();
    const members = await listMembers();

    const copy = new Release('drill');
    await copy.upgrade({ replicas: 1 });
    await waitFor('the copy to decide', () => copy.pod(0).log.includes('podStartDecided'));
    assert.match(copy.pod(0).log, /"action":"bootstrap"/);
    // This runs the copy's scale-down hook.
    await copy.upgrade({});
    await copy.uninstall();

    // As after `kubectl delete --force`, a second pod has the name of one that still runs.
    const twin = Object.assign(release.createPod(1), { volume: 'twin' });
    void twin.run();
    await waitFor('the second pod to decide', () => /may still run|"replace"/.test(twin.log));
    assert.doesNotMatch(twin.log, /"replace"/);
    await twin.delete();
    await writer.verify();
    assert.deepEqual(await listMembers(), members);

    rmSync('drill', { recursive: true });
    release.pod(0).whilePaused(() => cpSync('data-etcd-0', 'drill/data-etcd-0', { recursive: true }));
    await copy.upgrade({ replicas: 1 });
    await waitFor('the copy to fail', () => /"fatal".*\n/.test(copy.pod(0).log));
    assert.match(copy.pod(0).log, /Copies of a release/);
    // With the original stopped, only the volume shows that it is a copy.
    await release.uninstall();
    await waitFor('the copy to start or fail', () => /copiedVolume|"serving peer traffic/.test(copy.pod(0).log));
    assert.doesNotMatch(copy.pod(0).log, /"serving peer traffic/);
  },

  async recreatedWithAuth(release: Release, writer: Writer) {
    writer.isPaused = true;
    release.runsHooks = false;
    writePassword('\ufefftwo words\r\n');
    await release.upgrade({ ...authValues, replicas: 1 });
    await release.waitUntilReady();
    assert.equal(await isOpen(release), false);

    // An unusable password keeps the new cluster from becoming ready, also after a restart.
    writePassword('');
    for (const lostVolumes of [[0], []]) {
      await release.deletePods([0], { lostVolumes });
      await waitFor('an attempt', () => release.pod(0).log.includes('failed to enable authentication'));
      assert.equal(await release.pod(0).passes('readinessProbe'), false);
    }
    writePassword('second');
    await release.waitUntilReady();
    assert.equal(await isOpen(release), false);

    writePassword('outdated');
    await release.deletePods([0]);
    await release.waitUntilReady();
    writePassword('second');
    await ctl(release, 'put', 'key', 'value');
  },

  async authLater(release: Release, writer: Writer) {
    writePassword('\ufeffsecret\n');
    release.runsHooks = false;
    await release.upgrade({ replicas: 3 });
    await release.upgrade(authValues);
    await writer.verify();
    release.runsHooks = true;
    await release.upgrade({});
    assert.equal(await isOpen(release), false);
    await ctl(release, 'put', 'key', 'value');
  },

  async restoreAfterLoss(release: Release, writer: Writer) {
    writer.isPaused = true;
    const values = {
      replicas: 1,
      extraVolumes: [{ name: 'saved', persistentVolumeClaim: { claimName: 'saved' } }],
      extraVolumeMounts: [{ name: 'saved', mountPath: '/var/lib/saved' }],
    };
    const reinstall = async (flags?: string[]) => {
      await release.uninstall();
      rmSync('data-etcd-0', { recursive: true, force: true });
      await release.upgrade({ ...values, restore: { args: flags ? ['--from=/var/lib/saved/b', ...flags] : [] } });
    };
    const writeAndBackUp = async (count: number) => {
      await release.waitUntilReady();
      for (let i = 0; i < count; i++) await read(release.pod(0), 'kv/put', { key: btoa(`key${i}`) });
      await ctl(release, 'backup', 'run', '--to=/var/lib/saved/b');
    };
    const countKeys = async () =>
      (await read(release.pod(0), 'kv/range', { key: btoa('k'), range_end: btoa('l') })).kvs?.length;

    for (const count of [20, 2]) {
      await reinstall();
      await writeAndBackUp(count);
    }
    await reinstall([]);
    await waitFor('the restore to end', () => /backup restore failed| restored to /.test(release.pod(0).log));
    // The kubelet takes the termination message from the end of the log.
    const choices = release
      .pod(0)
      .log.slice(-2048)
      .match(/--backup=\S+ --revision=\d+/g);
    assert(choices?.length >= 2);
    const older = choices.at(-2).split(' ');
    await reinstall(older);
    assert.equal(await countKeys(), 20);

    // A cluster that was restored to an earlier revision is the one that is meant.
    await reinstall([older[0], '--revision=16']);
    await writeAndBackUp(0);
    await reinstall([]);
    assert.equal(await countKeys(), 15);
  },
};
