// Tests the Debian package's postinst script in a temporary root directory, with stubs that record calls to system
// commands.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { maintainerScripts } from '../../../scripts/package/debian.mjs';

const { postinst } = maintainerScripts;

function install(files: Readonly<Record<string, string>>, formerVersion: string): { stdout: string; stderr: string } {
  const root = mkdtempSync(join(tmpdir(), 'tsetcd-deb-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const commands = ['getent', 'adduser', 'install', 'systemctl', 'deb-systemd-helper', 'deb-systemd-invoke'];
  const standIns = commands.map((name) => [`bin/${name}`, '#!/bin/sh\necho "$*" >&3\n'] as const);
  for (const [path, text] of [...Object.entries({ ...files, 'run/systemd/system/x': '' }), ...standIns]) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  }
  const env = { DPKG_ROOT: root, PATH: `${root}/bin:/usr/bin:/bin` };
  const args = ['-c', `exec 3>&1\n${postinst}`, 'postinst', 'configure', formerVersion];
  const result = spawnSync('/bin/sh', args, { env, encoding: 'utf8' });
  expect(result.status, result.stderr).toBe(0);
  return result;
}

it.each<[string, Record<string, string>]>([
  ['/var/lib/etcd/default', { 'var/lib/etcd/default/member/x': '' }],
  ['/var/lib/etcd', { 'var/lib/etcd/member/x': '' }],
  ['/srv/e', { 'srv/e/member/x': '', 'etc/default/etcd': '# ETCD_DATA_DIR="/no"\nETCD_DATA_DIR="/srv/e"\n' }],
  ['/srv/y', { 'srv/y/member/x': '', 'etc/etcd/etcd.conf.yml': "data-dir: '/srv/y' # here\n" }],
])('postinst does not start or enable the service when %s holds etcd data', (dir, files) => {
  for (const formerVersion of ['', '0.1.0']) {
    const { stdout, stderr } = install(files, formerVersion);
    expect(stdout).not.toMatch(/^(enable|start|restart) /m);
    expect(stderr).toContain(`${dir} has the data of an etcd`);
  }
});

it.each<[string, string, Record<string, string>]>([
  ['start', '', {}],
  ['restart', '0.1.0', { 'var/lib/etcd/member/x': '', 'var/lib/tsetcd/data/member/x': '' }],
])('postinst runs enable and %s when no etcd data conflicts', (action, formerVersion, files) => {
  const { stdout, stderr } = install(files, formerVersion);
  expect(stdout.split('\n')).toEqual(expect.arrayContaining(['enable tsetcd.service', `${action} tsetcd.service`]));
  expect(stderr).toBe('');
});
