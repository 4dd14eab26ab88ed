// Runs the install script of `cluster init` in a private mount namespace, which needs root. systemctl starts nothing:
// cluster-life.sh has the real one.
import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { initCluster } from '../../../src/ops/init/init-cluster.ts';
import { launcher, program, repoRoot, run, scratch } from '../../support/member.ts';

const temp = scratch();
let count = 0;
// As after an npm installation, `tsetcd` finds its interpreter through PATH. Under sudo, PATH may lack /usr/local/bin.
const machine = `
  mkdir -p etc/systemd/system etc/default
  cp -a /etc/passwd /etc/group /etc/pam.d /etc/security etc
  chmod 755 etc
  mount --bind etc /etc
  touch node && mount --bind '${launcher}' node
  for dir in /var /usr/local/bin; do mount -t tmpfs -o mode=755 private $dir; done
  mkdir -m 1777 /var/tmp
  # The user tsetcd may be unable to read the checkout.
  printf '#!/bin/sh\\nshift; [ "$1" = version ] || exec /var/bin/node "%s" "$@"\\n' '${program}' >/usr/local/bin/interpreter
  printf '#!/usr/bin/env interpreter\\n' >/usr/local/bin/tsetcd
  mkdir /var/bin
  ln -s "$PWD/node" /var/bin
  printf '#!/bin/sh\\necho "$@"\\n' >/var/bin/systemctl
  # Shorten the script's pauses, in which it would wait for a real service.
  printf '#!/bin/sh\\nexec /bin/sleep 0.2\\n' >/var/bin/sleep
  chmod 755 /usr/local/bin/* /var/bin/*
  PATH=/var/bin:/usr/sbin:/usr/bin:/sbin:/bin`;

/** The directories that `cluster init` has written, by backup location. Each test works on a copy. */
const originals = new Map<string | undefined, string>();

async function install(commands: string, backupTo?: string): ReturnType<typeof run> {
  const dir = join(temp.dir, `cluster ${count++}`);
  if (!originals.has(backupTo)) {
    const original = `${dir} original`;
    await initCluster({ dir: original, members: ['a=127.0.0.1'], backupTo, backupHost: undefined, nowMs: Date.now() });
    originals.set(backupTo, original);
  }
  cpSync(originals.get(backupTo)!, dir, { recursive: true });
  return run('unshare', ['--mount', '--net', 'sh', '-ec', `${machine}\n${commands}`], { cwd: dir });
}

describe.skipIf(spawnSync('unshare', ['--mount', '--net', 'true']).status !== 0)('install.sh', () => {
  it('can run twice, with a strict umask and a short PATH', async () => {
    const commands = `umask 077; for dir in a backup-job a backup-job; do sh $dir/install.sh; done
      runuser -u tsetcd -- cat /etc/tsetcd/pki/member.key /etc/tsetcd/backup/pki/backup.key >/dev/null`;
    expect(await install(commands, '/var/my backups')).toMatchObject({ code: 0 });
  });

  it.each([
    ['without quotes', `sed -i "s/'//g"`],
    ['with double quotes and spaces', `sed -i "/^BACKUP_LOCATION/ { s/'/\\"/g; s/=/ = /; s/$/ /; }"`],
    ['with Windows line ends', `sed -i 's/$/\\r/'`],
  ])('creates the backup directory of a file %s', async (_, edit) => {
    const commands = `${edit} backup-job/backup.env; sh backup-job/install.sh; test -d /var/ours`;
    expect(await install(commands, '/var/ours')).toMatchObject({ code: 0 });
  });

  it.each([
    ['comments, quotes and Windows line ends', `sed -i "s/\\"/'/g; s/$/ # edited\\r/"`],
    ['an error', `sed -i '$a max-learners: many'`],
  ])('recognizes its member in an installed file with %s', async (_, edit) => {
    const commands = `sh a/install.sh; ${edit} /etc/tsetcd/etcd.conf.yml; sh a/install.sh --certificates; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({ code: 0 });
  });

  it.each([
    ['a parent directory', 'sed -i "s,^ReadWritePaths=.*,ReadWritePaths=-/var/," backup-job/*.service'],
    [
      'a drop-in',
      'echo ReadWritePaths=/var/new | install -D /dev/stdin /etc/systemd/system/tsetcd-backup.service.d/override.conf',
    ],
  ])('accepts a backup directory that is writable through %s', async (_, edit) => {
    const commands = `sed -i s,/var/old,/var/new, backup-job/backup.env; ${edit}; sh backup-job/install.sh`;
    expect(await install(commands, '/var/old')).toMatchObject({ code: 0 });
  });

  it('waits for a first start that takes minutes', async () => {
    // The fake `date` command advances by one minute on each call.
    const commands = `wal=/var/lib/tsetcd/a.etcd/member/wal
      echo 'printf %60s >>/var/clock; wc -c </var/clock' >/var/bin/date
      echo "[ \\$1 != restart ] || { /bin/sleep 2; install -D /dev/null $wal/0.wal; }" >/var/bin/systemctl
      chmod 755 /var/bin/date; sh a/install.sh; grep existing /etc/tsetcd/etcd.conf.yml`;
    expect(await install(commands)).toMatchObject({ code: 0 });
  });

  const queued = `echo 'case $1 in restart) exec /bin/sleep 20 ;; list-jobs) echo 7 $3 start waiting ;; esac' >/var/bin/systemctl`;

  it.each(['a', 'backup-job'])('does not let the first installation of %s wait for another unit', async (dir) => {
    expect(await install(`${queued}; sh ${dir}/install.sh`)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('waiting for another unit'),
    });
  });

  it('lets systemd forbid a second bootstrap if the first start is queued', async () => {
    const commands = `${queued}; sh a/install.sh; ! grep existing /etc/tsetcd/etcd.conf.yml || exit 9
      sed -n 's/^ExecStartPost=-+//p' /etc/systemd/system/tsetcd.service.d/*.conf | PATH=$PATH:/usr/local/bin sh -e
      runuser -u tsetcd -- grep existing /etc/tsetcd/etcd.conf.yml`;
    expect(await install(commands)).toMatchObject({ code: 0 });
  });

  it.each([
    ['stop-sigterm', 0],
    ['dead', 1],
    ['start-pre', 0],
    ['start', 1],
  ])('after a restart that stays in the state %s for minutes, exits with %i', async (state, code) => {
    const commands = `sh a/install.sh; install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sed -i '1a case $* in *endpoint?health*) echo it is healthy; exit ;; esac' /usr/local/bin/interpreter
      echo 'printf %60s >>/var/clock; wc -c </var/clock' >/var/bin/date
      echo 'case $1 in restart) /bin/sleep 1 ;; show) echo SubState=${state} ;; esac' >/var/bin/systemctl
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({ code });
  });

  it.each([
    ['activating', 'restart --no-block tsetcd-backup.service'],
    ['active', 'restart tsetcd-backup.service'],
  ])('beside a member that is %s, starts the backup job with `%s`', async (state, command) => {
    const commands = `echo 'case $1 in is-active) echo ${state} ;; *) echo "$@" ;; esac' >/var/bin/systemctl
      sh backup-job/install.sh`;
    expect(await install(commands)).toMatchObject({ code: 0, stdout: expect.stringContaining(command) });
  });

  it.each([
    ['rootRoleRequired', 0, 'does not list this member'],
    ['no space left', 1, 'no space left'],
  ])('reads the cause `%s` from a log file, and exits with %i', async (cause, code, message) => {
    const commands = `echo 'log-outputs: [stderr, member.log]' >>a/etcd.conf.yml
      mkdir -p /var/lib/tsetcd; echo earlier rootRoleRequired >/var/lib/tsetcd/member.log
      echo '[ $1 != restart ] || ! echo ${cause} >>/var/lib/tsetcd/member.log' >/var/bin/systemctl; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({ code, stderr: expect.stringContaining(message) });
  });

  it.each([
    ['nothing is listening', '', 0],
    ['nothing is listening', 'touch /etc/tsetcd/etcd.conf.yml.failed', 1],
    ['certificate has expired', '', 1],
    ['requires a client certificate', '', 0],
    ['requires a client certificate', 'touch /etc/tsetcd/etcd.conf.yml.failed', 0],
    ['certificate is not signed by a known CA', '', 0],
  ])('if its member reported `%s` before too, after `%s`, exits with %i', async (report, edit, code) => {
    const commands = `sed -i 's,^initial-cluster:.*,join: https://other:2379,' a/etcd.conf.yml; sh a/install.sh
      install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal; ${edit}
      sed -i '1a case $* in *health*//other*) echo other is healthy; exit ;; *health*) echo ${report}; exit ;; esac' \\
        /usr/local/bin/interpreter
      echo 'printf %10s >>/var/clock; wc -c </var/clock' >/var/bin/date
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({
      code,
      stderr: expect.stringMatching(/cannot reach|cannot use it/),
    });
  });

  it.each([
    ['db.test:2379', '10.0.0.1:2379', 'nothing is listening', 0],
    ['192.0.2.1:12379', '0.0.0.0:2379', 'no answer from it', 0],
    ['192.0.2.1:2379', '10.0.0.1:2479', 'no answer from it', 1],
    ['192.0.2.1:2379', '127.0.0.1:2379', 'no answer from it', 1],
    ['192.0.2.1:2379', '10.0.0.1:2379', 'certificate is for another name', 1],
    ['db.test:2479', '10.0.0.1:2379', 'nothing is listening', 1],
    ['10.0.0.1:2479', '10.0.0.1:2379', 'nothing is listening', 1],
  ])('after a change to advertise %s and listen on %s, with `%s`, exits with %i', async (url, listen, report, code) => {
    // The machine is 10.0.0.1, and its member is healthy only on port 2379 of its addresses.
    const commands = `ip address add 10.0.0.1/24 dev lo; echo 127.0.1.1 db.test >/etc/hosts; sh a/install.sh
      install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sed -i '/^advertise-client/s,//[^"]*,//${url},; /^listen-client/s,//[^"]*,//${listen},' a/etcd.conf.yml
      sed -i '1a case $* in *health*.0.0.[01]:2379*) echo it is healthy; exit ;; *health*) echo ${report}; exit ;; esac' \\
        /usr/local/bin/interpreter
      echo 'printf %10s >>/var/clock; wc -c </var/clock' >/var/bin/date
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({
      code,
      stderr: expect.stringContaining(code === 0 ? 'cannot reach' : 'cannot use it'),
    });
  });

  it.each([
    ['member.crt', 'requires a client certificate', 0],
    ['member.crt', 'is not signed by a known CA', 0],
    ['member.crt', 'certificate has expired', 1],
    ['ca.crt', 'requires a client certificate', 0],
    ['ca.crt', 'etcdserver: user name is empty', 0],
    ['ca.crt', 'does not speak TLS', 0],
  ])('after a change from %s to another file, with `%s`, exits with %i', async (file, report, code) => {
    const commands = `sh a/install.sh; install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sed -i 's,pki/${file},pki/other.crt,' a/etcd.conf.yml
      sed -i '1a case $* in *health*other.crt*) echo ${report}; exit ;; *health*) echo it is healthy; exit ;; esac' \\
        /usr/local/bin/interpreter
      echo 'printf %10s >>/var/clock; wc -c </var/clock' >/var/bin/date
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({
      code,
      stderr: expect.stringContaining(code === 0 ? 'cannot reach or verify' : 'cannot use it'),
    });
  });

  it('only warns if its member is behind NAT and asks for a login', async () => {
    const commands = `sh a/install.sh; install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sed -i '/^advertise-client/s,//[^"]*,//192.0.2.1:2379,; /^listen-client/s,//[^"]*,//0.0.0.0:2379,' a/etcd.conf.yml
      sed -i '1a case $* in *health*//0.0*) echo user name is empty; exit ;; *health*//192*) echo no answer from it; exit ;; *health*) echo it is healthy; exit ;; esac' \\
        /usr/local/bin/interpreter
      echo 'printf %10s >>/var/clock; wc -c </var/clock' >/var/bin/date
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({ code: 0, stderr: expect.stringContaining('cannot reach') });
  });

  it.each([
    ['etcdserver: no leader', 0, ''],
    ['Failed to get the status', 0, 'cannot check its member'],
    ['a leader', 1, 'is not ready'],
  ])('if its member had the status `%s`, and the restart waits, exits with %i', async (status, code, message) => {
    // The configuration lists only this member, but the script must allow for members that were added later.
    const commands = `sh a/install.sh
      install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sed -i '1a case $* in *endpoint?health*) exit ;; *endpoint?status*) echo ${status}; exit ;; esac' /usr/local/bin/interpreter
      echo '[ $1 != restart ] || exec /bin/sleep 60 >/dev/null' >/var/bin/systemctl
      echo 'printf %10s >>/var/clock; wc -c </var/clock' >/var/bin/date
      chmod 755 /var/bin/date; sh a/install.sh`;
    expect(await install(commands)).toMatchObject({ code, stderr: expect.stringContaining(message) });
  });

  it('shows a misspelled setting', async () => {
    expect(await install('echo log-levle: warn >>a/etcd.conf.yml; sh a/install.sh')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('log-levle'),
    });
  });

  it('says how to start again after the data was deleted, and that advice works', async () => {
    const commands = `install -D /dev/null /var/lib/tsetcd/a.etcd/member/wal/0.wal
      echo 'initial-cluster-state: existing' >>a/etcd.conf.yml
      sh a/install.sh; rm -r /var/lib/tsetcd; sh a/install.sh
      rm /etc/tsetcd/etcd.conf.yml; sed -i /^initial-cluster-state/d a/etcd.conf.yml; sh a/install.sh
      ! grep ^initial-cluster-state /etc/tsetcd/etcd.conf.yml`;
    const { code, stderr } = await install(commands);
    expect(code, stderr).toBe(0);
    expect(stderr.match(/has no data.* away.*'initial-cluster-state: existing' from .*a\/etcd.conf.yml/g)).toHaveLength(
      1,
    );
  });

  it('does not let an old copy bootstrap on a machine that has been a member', async () => {
    const commands = `mkdir -p /var/lib/tsetcd/a.etcd/member/wal; touch /var/lib/tsetcd/a.etcd/member/wal/0.wal
      sh a/install.sh; rm -r /var/lib/tsetcd; sh a/install.sh; tsetcd=/usr/local/bin/tsetcd
      PATH=$PATH:/usr/local/bin $tsetcd server --config-file /etc/tsetcd/etcd.conf.yml --check-config`;
    expect((await install(commands)).stdout).toContain('initial-cluster-state = existing');
  });

  it.each([
    ['running', 'put key value', 1],
    ['stopped', 'put key value', 1],
    ['running', 'get key', 0],
    ['stopped', 'get key', 0],
  ])("over the Debian package's %s member, after `%s`, exits with %i", async (state, command, code) => {
    const commands = `PATH=$PATH:/usr/local/bin; ip link set lo up
      install -D '${repoRoot}/deploy/etcd.conf.yml' /etc/tsetcd/etcd.conf.yml
      tsetcd server --config-file /etc/tsetcd/etcd.conf.yml 2>/dev/null & trap 'kill $! || true' EXIT
      tsetcd ${command} --dial-timeout 30s --command-timeout 30s
      [ ${state} = running ] || { kill $!; wait; }
      sh a/install.sh`;
    const { stderr, ...result } = await install(commands);
    expect({ code: result.code, isRefused: stderr.includes('may hold data') }).toEqual({ code, isRefused: code === 1 });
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
    [
      'a backup.env in UTF-16',
      "printf '\\377\\376#\\0' >backup-job/backup.env; sh backup-job/install.sh",
      'as UTF-8',
      undefined,
    ],
    [
      'a relative backup location',
      'sed -i s,/var/,, backup-job/backup.env; sh backup-job/install.sh',
      'absolute path',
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
