// Tests the files that `cluster init` generates.
import { X509Certificate } from 'node:crypto';
import {
  appendFileSync,
  chownSync,
  existsSync,
  linkSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { readDeployFiles } from '../../../../scripts/generate/deploy-files.mjs';
import { renewCertificates } from '../../../../src/ops/certificates.ts';
import { readEndpoints, recordMembers, updateScripts } from '../../../../src/ops/init/cluster-directory.ts';
import embedded from '../../../../src/ops/init/deploy-files.json' with { type: 'json' };
import { initCluster, type InitOptions } from '../../../../src/ops/init/init-cluster.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { parseConfigYaml } from '../../../../src/server/config/config-yaml.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { withReason } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const three = 'a=10.0.0.1 b=10.0.0.2 c=db3.test';
let dir: string;
let count = 0;
beforeEach(() => void (dir = join(temp.dir, String(count++))));

const init = (members: string, more: Partial<InitOptions> = {}) =>
  initCluster({
    dir,
    members: members.split(' '),
    backupTo: undefined,
    backupHost: undefined,
    nowMs: Date.now(),
    ...more,
  });
const read = (file: string): string => readFileSync(join(dir, file), 'utf8');
const listFiles = (): string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .filter((f) => statSync(join(dir, f)).isFile())
    .sort();
const readAll = () => Object.fromEntries(listFiles().map((file) => [file, read(file)]));
const configure = (name: string) =>
  buildServerConfig(
    readServerOptions({
      argv: [`--config-file=${name}/etcd.conf.yml`],
      env: {},
      readFile: read,
      parseYaml: parseConfigYaml,
    }),
  );

describe('cluster init', () => {
  it('embeds the current files of deploy/ (npm run generate)', () => {
    expect(embedded).toEqual(readDeployFiles());
  });

  it('writes each key once, with mode 600, and gives a member only its own', async () => {
    await init(three);
    const keys = listFiles().filter((file) => /PRIVATE KEY|AGE-SECRET/.test(read(file)));
    expect(new Set(keys.map(read)).size).toBe(12);
    expect(keys.map((file) => statSync(join(dir, file)).mode & 0o777)).toEqual(Array(12).fill(0o600));
    expect(keys.filter((file) => /^(a|backup-job)\//.test(file))).toEqual([
      'a/peer-pki/member.key',
      'a/pki/member.key',
      'backup-job/pki/backup.key',
    ]);
    expect(new X509Certificate(read('a/pki/member.crt')).subject).toBe('CN=member:a');
  });

  it.each([
    ['no', 'DB1.test', 'db1.test:2379', 'db1.test:2380'],
    ['1e3', 'fd00:0::1', '[fd00::1]:2379', '[fd00::1]:2380'],
    ['007', '[::1]:3379', '[::1]:3379', '[::1]:3380'],
    ['null', '10.0.0.1:4001:7001:9000', '10.0.0.1:4001', '10.0.0.1:7001'],
  ])('configures %s=%s without a warning, and changes nothing when run again', async (name, host, client, peer) => {
    await init(`${name}=${host}`);
    const { config, remarks } = configure(name);
    expect(config).toMatchObject({
      name,
      advertiseClientUrls: [`https://${client}`],
      initialAdvertisePeerUrls: [`https://${peer}`],
    });
    expect(remarks.filter(({ level }) => level === 'warn')).toEqual([]);
    const before = readAll();
    expect(await init(`${name}=${host}`)).toMatchObject({ added: [] });
    expect(readAll()).toEqual(before);
  });

  it("writes only a new member's directory, which joins and keeps the others' settings", async () => {
    await init(three);
    appendFileSync(join(dir, 'a/etcd.conf.yml'), 'tls-min-version: TLS1.3\nforce-new-cluster: true\n');
    const before = readAll();
    await init(`${three} d=10.0.0.4`);
    expect(configure('d').config).toMatchObject({
      dataDir: '/var/lib/tsetcd/d.etcd',
      initialClusterState: 'existing',
      forceNewCluster: false,
      tlsMinVersion: 'TLSv1.3',
      join: { endpoints: ['https://10.0.0.1:2379', 'https://10.0.0.2:2379', 'https://db3.test:2379'] },
    });
    rmSync(join(dir, 'd'), { recursive: true });
    expect(readAll()).toEqual(before);
  });

  it.each([
    ['a', 'invalidMember'],
    ...['', '../a', '$(x)', 'a,b', 'a\n', 'Admin', 'root', 'x'.repeat(57)].map((name) => [
      `${name}=h`,
      'invalidMemberName',
    ]),
    ...['', 'https://h', '10.0.0.256', '0.0.0.0', '-h', 'h;x', '[1.2.3.4]', 'fe80::1%eth0'].map((host) => [
      `a=${host}`,
      'invalidHost',
    ]),
    ...['h:80', 'h:65535', '127.0.0.1:2382'].map((host) => [`a=${host}`, 'invalidPort']),
    ...['a=h A=i', 'a=h b=H:2381', 'a=::1 b=0::1'].map((members) => [members, 'duplicateMember']),
  ])('rejects %j before it writes anything', async (members, reason) => {
    await expect(init(members)).rejects.toEqual(withReason(reason));
    expect(existsSync(dir)).toBe(false);
  });

  it('changes nothing if the request conflicts with the files, or a CA key is missing', async () => {
    await init(three);
    rmSync(join(dir, 'admin/peer-pki/ca.key'));
    const before = readAll();
    await expect(init('a=10.0.0.9')).rejects.toEqual(withReason('duplicateMember'));
    await expect(init('d=fd00::4')).rejects.toEqual(withReason('mixedAddressFamilies'));
    await expect(init(three, { backupTo: '/other' })).rejects.toEqual(withReason('backupJobDiffers'));
    await expect(init('d=10.0.0.4')).rejects.toThrow('peer-pki/ca.key');
    expect(readAll()).toEqual(before);
  });
});

describe('cluster init with edited or lost files', () => {
  const edit = (file: string, change: (text: string) => string | Buffer): void =>
    writeFileSync(join(dir, file), change(read(file)));

  it("gives a new member its own address in every URL, and no other machine's listener", async () => {
    await init(three);
    appendFileSync(
      join(dir, 'a/etcd.conf.yml'),
      `console-listen-urls: https://10.0.0.1:2383,https://127.0.0.1:2383
console-public-urls: https://10.0.0.1:2383,https://console.test
listen-client-http-urls: https://192.168.0.1:2384
host-whitelist: 10.0.0.1,db.test
cors: https://10.0.0.11
`,
    );
    const { warnings } = await init('d=db4.test');
    expect(parseConfigYaml(read('d/etcd.conf.yml'))).toMatchObject({
      'console-listen-urls': 'https://0.0.0.0:2383,https://127.0.0.1:2383',
      'console-public-urls': 'https://db4.test:2383,https://console.test',
    });
    expect(read('d/etcd.conf.yml')).not.toContain('192.168.0.1');
    expect(warnings).toEqual([
      expect.stringContaining('listen-client-http-urls'),
      expect.stringContaining('host-whitelist'),
    ]);
  });

  it('reads and updates members in UTF-16, with Windows line ends, or without metrics', async () => {
    await init(three);
    edit('a/etcd.conf.yml', (text) => Buffer.from(`\ufeff${text}`, 'utf16le'));
    edit('b/etcd.conf.yml', (text) => text.replaceAll('\n', ' # edited\r\n'));
    edit('c/etcd.conf.yml', (text) => text.replace(/^listen-metrics-urls.*\n/m, ''));
    await init('d=10.0.0.4');
    expect(recordMembers(dir)).toEqual([]);
    const endpoints = ['10.0.0.1', '10.0.0.2', 'db3.test', '10.0.0.4'].map((host) => `https://${host}:2379`);
    for (const name of 'abcd') expect(configure(name).config.join).toMatchObject({ endpoints });
    expect(read('b/etcd.conf.yml')).not.toMatch(/[^\r]\n/);
    expect(read('backup-job/backup.env')).toContain(`ETCDCTL_ENDPOINTS='${endpoints.join(',')}'\n`);
    expect(read('admin/prometheus.yml')).toContain('["10.0.0.1:2381", "10.0.0.2:2381", "10.0.0.4:2381"] # members');
  });

  it('records URLs that cluster init would not write, and ignores a hidden directory', async () => {
    await init(three);
    const urls = 'https://a.test:443,https://10.0.0.1:2379';
    edit('a/etcd.conf.yml', (text) => text.replace(/^(advertise-client-urls:).*/m, `$1 ${urls}`));
    edit('b/etcd.conf.yml', (text) => text.replace(/^(listen-metrics-urls:).*/m, '$1 unix://metrics:0'));
    renameSync(join(dir, 'c'), join(dir, '.c'));
    expect(recordMembers(dir)).toEqual([]);
    expect(readEndpoints(dir)).toBe(`${urls},https://10.0.0.2:2379`);
    expect(read('admin/prometheus.yml')).toContain('["a.test:2381"] # members');
  });

  it.runIf(process.getuid?.() === 0)('keeps the owner of a file that root updates', async () => {
    await init(three);
    const path = join(dir, 'a/etcd.conf.yml');
    chownSync(path, 1234, 1235);
    recordMembers(dir);
    expect(statSync(path)).toMatchObject({ uid: 1234, gid: 1235 });
  });

  it('updates a file in place, so that its group and a bind mount of it remain', async () => {
    await init(three);
    rmSync(join(dir, 'c'), { recursive: true });
    linkSync(join(dir, 'admin/prometheus.yml'), join(dir, 'linked.yml'));
    recordMembers(dir);
    expect(read('linked.yml')).toContain('["10.0.0.1:2381", "10.0.0.2:2381"] # members');
  });

  it('keeps a single member from bootstrapping again, and lets it grow', async () => {
    await init('a=10.0.0.1');
    recordMembers(dir);
    expect(configure('a').config.initialClusterState).toBe('existing');
    await init('b=10.0.0.2');
    recordMembers(dir);
    for (const name of 'ab') expect(configure(name).config.join?.endpoints).toHaveLength(2);
  });

  it('writes all other directories from admin alone, with its CAs, backup key and backup host', async () => {
    await init(three, { backupHost: 'backups.test' });
    const before = readAll();
    for (const name of ['a', 'b', 'c', 'backup-job']) rmSync(join(dir, name), { recursive: true });
    expect(() => readEndpoints(dir)).toThrow(withReason('noMembers'));
    expect(await init('a=10.0.1.1 b=10.0.1.2')).toMatchObject({ hadAdmin: true, backup: { host: 'backups.test' } });
    const kept = Object.entries(before).filter(([file]) => /^admin|recipients|^[ab]\/.*ca.crt/.test(file));
    expect(readAll()).toMatchObject(Object.fromEntries(kept));
    const { publicKey } = new X509Certificate(read('admin/pki/ca.crt'));
    for (const file of ['a/pki/member.crt', 'backup-job/pki/backup.crt'])
      expect(new X509Certificate(read(file)).verify(publicKey)).toBe(true);
  });

  it('warns of what install.sh will refuse', async () => {
    expect((await init('a=h b=h:3379', { backupTo: '/home/ops' })).warnings).toEqual([
      expect.stringContaining('only one on a machine'),
      expect.stringContaining('systemd hides /home/ops'),
    ]);
  });

  it("updates earlier scripts, and keeps the context's name and a unit's own lines", async () => {
    await init('a=10.0.0.1');
    const unit = `${read('a/tsetcd.service')}# ours\n`;
    edit('a/tsetcd.service', () => unit.replace('=0 2 20 21', '=2 20 21'));
    edit('a/install.sh', () => 'earlier');
    edit('admin/setup.sh', () => "context='renamed'\n");
    expect(updateScripts(dir)).toHaveLength(3);
    expect(readAll()).toMatchObject({
      'a/tsetcd.service': unit,
      'a/install.sh': embedded.installScript,
      'a/install.sh.before': 'earlier',
      'admin/setup.sh': embedded.setupScript.replace('@CONTEXT@', 'renamed'),
    });
    expect(updateScripts(dir)).toEqual([]);
  });
});

describe('cert renew', () => {
  const renew = (...files: string[]) =>
    renewCertificates(
      join(dir, 'admin/peer-pki'),
      files.map((file) => join(dir, file)),
      { days: 10, nowMs: Date.now() },
    );

  it('renews an expired certificate with its key, names and usage, and skips the CA', async () => {
    await init(three, { nowMs: Date.now() - 400 * 86_400_000 });
    const before = new X509Certificate(read('a/peer-pki/member.crt'));
    expect(await renew('a/peer-pki/ca.crt', 'a/peer-pki/member.crt')).toHaveLength(1);
    const after = new X509Certificate(read('a/peer-pki/member.crt'));
    for (const field of ['subject', 'subjectAltName', 'keyUsage'] as const) expect(after[field]).toEqual(before[field]);
    expect(after.publicKey.equals(before.publicKey)).toBe(true);
    expect(after.serialNumber).not.toBe(before.serialNumber);
    expect(Date.parse(after.validTo)).toBeGreaterThan(Date.now());
  });

  it("renews nothing if the peer CA is given a user's certificate", async () => {
    await init(three);
    const before = readAll();
    await expect(renew('a/peer-pki/member.crt', 'admin/pki/app.crt')).rejects.toEqual(withReason('otherCa'));
    expect(readAll()).toEqual(before);
  });
});
