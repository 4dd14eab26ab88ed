// Tests the Debian package's own files, and its postinst script in a temporary root directory, with stubs that record
// calls to system commands.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { debianPackage, maintainerScripts } from '../../../scripts/package/debian.mjs';
import { repoRoot, run, scratch } from '../../support/member.ts';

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

const lacks = (program: string): boolean =>
  process.env['TSETCD_REQUIRE_REFERENCE'] !== '1' && spawnSync(program, ['--version']).status !== 0;

describe.skipIf(lacks('dpkg-deb'))('a package with a script in place of the executable', () => {
  const { dir } = scratch();
  const read = (path: string): string => readFileSync(join(repoRoot, path), 'utf8');
  const readInstalled = (path: string): Buffer => readFileSync(join(dir, 'root/usr/share', path));
  // Node's licence file has a copy of the Apache License with this indentation.
  const licences = read('LICENSE').replaceAll(/^(?=.)/gm, ' '.repeat(8)) + read('dist/LICENSES.txt');
  const files = [
    { path: 'bin/tsetcd', content: '#!/bin/sh\n', mode: 0o755 },
    { path: 'share/man/man1/tsetcd.1', content: read('man/tsetcd.1') },
    { path: 'share/man/man1/etcdctl.1', link: 'tsetcd.1' },
  ];
  const build = () =>
    debianPackage({ version: '1.2.3', arch: 'x64', files, configuration: '', licences, seconds: 1_700_000_000 });
  const file = join(dir, 'tsetcd.deb');

  beforeAll(() => {
    writeFileSync(file, build().content);
    execFileSync('dpkg-deb', ['--extract', file, join(dir, 'root')]);
  });

  it.skipIf(lacks('lintian'))('has no lintian error', { timeout: 120_000 }, async () => {
    const { code, stdout } = await run('lintian', ['--fail-on=error', file]);
    expect(code, stdout).toBe(0);
  });

  it("is reproducible, and has the source's date in its changelog", () => {
    expect(build().content.equals(readFileSync(file))).toBe(true);
    expect(gunzipSync(readInstalled('doc/tsetcd/changelog.gz')).toString()).toMatch(
      /^tsetcd \(1\.2\.3\) .*> {2}Tue, 14 Nov 2023 22:13:20 \+0000\n$/s,
    );
  });

  it('keeps every package and copyright notice in its copyright file', () => {
    const listNotices = (text: string) => text.match(/^(\S+ \d+\.\d+\.\d+, .*|.*Copyright (\(c\) )?\d.*)$/gim)!;
    expect(listNotices(licences).length).toBeGreaterThan(50);
    expect(listNotices(readInstalled('doc/tsetcd/copyright').toString())).toEqual(listNotices(licences));
  });

  it('installs the man page of tsetcd under the name etcdctl too', () => {
    expect(gunzipSync(readInstalled('man/man1/etcdctl.1.gz')).toString()).toBe(read('man/tsetcd.1'));
  });
});
