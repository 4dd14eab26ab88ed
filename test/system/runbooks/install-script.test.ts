// Runs the install script of `cluster init` in a private mount namespace, which needs root. No service is started.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { initCluster } from '../../../src/ops/init/init-cluster.ts';
import { run, scratch } from '../../support/member.ts';

const temp = scratch();
let count = 0;
// As after an installation with npm, `tsetcd` finds its interpreter through the PATH, from which sudo may omit /usr/local/bin.
const machine = `
  mkdir -p etc/systemd/system etc/default
  cp -a /etc/passwd /etc/group /etc/pam.d /etc/security etc
  chmod 755 etc
  mount --bind etc /etc
  for dir in /var /usr/local/bin; do mount -t tmpfs -o mode=755 private $dir; done
  mkdir -m 1777 /var/tmp
  printf '#!/bin/sh\\n' >/usr/local/bin/interpreter
  printf '#!/usr/bin/env interpreter\\n' >/usr/local/bin/tsetcd
  mkdir /var/bin
  printf '#!/bin/sh\\necho "$@"\\n' >/var/bin/systemctl
  chmod 755 /usr/local/bin/* /var/bin/*
  PATH=/var/bin:/usr/sbin:/usr/bin:/sbin:/bin`;

async function install(commands: string, backupTo?: string): ReturnType<typeof run> {
  const dir = join(temp.dir, `cluster ${count++}`);
  await initCluster({ dir, members: ['a=127.0.0.1'], backupTo, backupHost: undefined, nowMs: Date.now() });
  return run('unshare', ['--mount', '--net', 'sh', '-ec', `${machine}\n${commands}`], { cwd: dir });
}

describe.skipIf(spawnSync('unshare', ['--mount', '--net', 'true']).status !== 0)('install.sh', () => {
  it('can run twice, with a strict umask and a short PATH', async () => {
    const commands = `umask 077; for dir in a backup-job a backup-job; do sh $dir/install.sh; done
      runuser -u tsetcd -- cat /etc/tsetcd/pki/member.key /etc/tsetcd/backup/pki/backup.key >/dev/null`;
    expect(await install(commands, '/var/my backups')).toMatchObject({ code: 0 });
  });

  it.each([
    ['an incomplete copy', 'rm a/etcd.conf.yml; sh a/install.sh --certificates', 'copy it again', undefined],
    [
      'a member that is configured by flags',
      'echo DAEMON_ARGS= >/etc/default/tsetcd; sh a/install.sh',
      'DAEMON_ARGS',
      undefined,
    ],
    [
      'a program that only root can run',
      'chmod 700 /usr/local/bin/tsetcd; sh backup-job/install.sh',
      'cannot run',
      undefined,
    ],
    ['backups that systemd would delete', 'sh backup-job/install.sh', 'systemd hides', '/var/tmp'],
    [
      'a backup directory that the unit keeps read-only',
      'sed -i s,/var/old,/var/new, backup-job/backup.env; sh backup-job/install.sh',
      'ReadWritePaths',
      '/var/old',
    ],
  ])('refuses %s', async (_, commands, text, backupTo) => {
    expect(await install(commands, backupTo)).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining(text),
    });
  });
});
