// Tests the `etcd` and `tsetcd` container images, which `scripts/test/containers.mjs` builds from the Dockerfile.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TestCA } from '../../support/certificates.ts';
import { repoRoot } from '../../support/member.ts';
import { buildFlags } from './buildah.mjs';
import {
  buildah,
  checkHealth,
  type ContainerOptions,
  createVolume,
  execIn,
  hasImages,
  inspectImage,
  isLongForm,
  startContainer,
  startHealthy,
} from './container.ts';
import { eventually, Network } from './network.ts';

const network = new Network();

describe.skipIf(!hasImages)('the image etcd', { timeout: 300_000 }, () => {
  it("has the settings of etcd's image", () => {
    const config = inspectImage('etcd');
    expect(config).toMatchObject({ User: '0', WorkingDir: '/var/lib/etcd', Cmd: ['/usr/local/bin/etcd'] });
    expect(config.Entrypoint ?? []).toEqual([]);
    expect(config.Volumes ?? {}).toEqual({});
    expect(config.Healthcheck).toBeUndefined();
    expect(Object.keys(config.ExposedPorts)).toEqual(['2379/tcp', '2380/tcp']);
    expect(config.Env.filter((variable) => variable.startsWith('ETCD'))).toEqual([]);
  });

  const urls = { listen: 'http://0.0.0.0:2379', advertise: 'http://127.0.0.1:2379' };
  it.each<[string, Partial<ContainerOptions>, string]>([
    ['nothing', {}, 'default.etcd'],
    [
      'variables',
      {
        env: {
          ETCD_DATA_DIR: '/var/lib/etcd/data',
          ETCD_LISTEN_CLIENT_URLS: urls.listen,
          ETCD_ADVERTISE_CLIENT_URLS: urls.advertise,
        },
      },
      'data',
    ],
    [
      'flags',
      {
        command: [
          '/usr/local/bin/etcd',
          '--name',
          's1',
          '--listen-client-urls',
          urls.listen,
          '--advertise-client-urls',
          urls.advertise,
        ],
      },
      's1.etcd',
    ],
  ])('configured by %s keeps its data in a volume at /var/lib/etcd', async (_, settings, dataDir) => {
    const host = await network.addHost();
    const volume = createVolume(0);
    const options = { image: 'etcd', mounts: { '/var/lib/etcd': volume }, ...settings } as const;
    const first = startContainer(host, options);
    await eventually('a write', () => execIn(host, options, '/usr/local/bin/etcdctl', 'put', 'greeting', 'hello'));
    await first.stop('SIGKILL');
    expect(existsSync(join(volume, dataDir, 'member/wal'))).toBe(true);
    startContainer(host, options);
    expect(await eventually('a read', () => execIn(host, options, 'etcdctl', 'get', 'greeting'))).toBe(
      'greeting\nhello\n',
    );
    expect(await execIn(host, options, '/usr/local/bin/etcdutl', 'version')).toContain('etcdutl version');
  });
});

describe.skipIf(!hasImages)('the image tsetcd', { timeout: 300_000 }, () => {
  it('runs as a non-root user who owns the data volume but not the executable', () => {
    expect(inspectImage('tsetcd')).toMatchObject({
      User: '1000',
      Entrypoint: ['tsetcd'],
      Volumes: { '/var/lib/tsetcd': {} },
    });
    const root = buildah('mount', 'tsetcd');
    expect(statSync(join(root, 'var/lib/tsetcd'))).toMatchObject({ uid: 1000, gid: 1000, mode: 0o40700 });
    for (const path of ['var/lib', 'usr/local/bin/tsetcd']) expect(statSync(join(root, path)).uid).toBe(0);
  });

  it('serves other containers without settings and without a writable /tmp', async () => {
    const [host, client] = await Promise.all([network.addHost(), network.addHost()]);
    const volume = createVolume();
    const options = { image: 'tsetcd', mounts: { '/var/lib/tsetcd': volume, '/tmp': createVolume(0) } } as const;
    await expect(checkHealth(host, options)).rejects.toThrow('unhealthy');
    const member = await startHealthy(host, options);
    expect(existsSync(join(volume, 'data/member/wal'))).toBe(true);
    const members = await execIn(
      client,
      { image: 'etcd' },
      'etcdctl',
      `--endpoints=${host.address}:2379`,
      'member',
      'list',
    );
    expect(members).toContain(`http://${host.address}:2379`);
    expect((await member.stop()).stderr).toContain('closed etcd server');
  });

  it.each(['variables', 'flags', 'a file'])(
    'is healthy with TLS, users and another port, configured by %s',
    async (form) => {
      const host = await network.addHost();
      const [volume, pki] = [createVolume(), createVolume()];
      const ca = new TestCA(pki);
      // The `serverAuth` usage prevents this certificate from being used as a client certificate.
      ca.issue('server', { san: 'IP:127.0.0.1', usage: 'serverAuth' });
      ca.issue('root');
      const url = 'https://127.0.0.1:12379';
      const general = { 'data-dir': '/var/lib/tsetcd/other', 'listen-client-urls': url, 'advertise-client-urls': url };
      const tls = {
        'cert-file': '/pki/server.pem',
        'key-file': '/pki/server.key',
        'trusted-ca-file': '/pki/ca.pem',
        'client-cert-auth': true,
      };
      writeFileSync(join(pki, 'etcd.json'), JSON.stringify({ ...general, 'client-transport-security': tls }));
      execFileSync('chown', ['-R', '1000', pki]);
      const settings = Object.entries({ ...general, ...tls });
      const options: ContainerOptions = {
        image: 'tsetcd',
        mounts: { '/var/lib/tsetcd': volume, '/pki': pki },
        ...{
          variables: {
            env: Object.fromEntries(
              settings.map(([name, value]) => [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`, String(value)]),
            ),
          },
          flags: { command: ['server', ...settings.map(([name, value]) => `--${name}=${value}`)] },
          'a file': { env: { ETCD_CONFIG_FILE: '/pki/etcd.json' } },
        }[form],
      };
      await startHealthy(host, options);
      const asRoot = [
        'tsetcd',
        `--endpoints=${url}`,
        '--cacert=/pki/ca.pem',
        '--cert=/pki/root.pem',
        '--key=/pki/root.key',
      ];
      await execIn(host, options, ...asRoot, 'user', 'add', 'root', '--no-password');
      await execIn(host, options, ...asRoot, 'auth', 'enable');
      expect(await checkHealth(host, options)).toBe('healthy\n');
      expect(existsSync(join(volume, 'other/member/wal'))).toBe(true);
    },
  );
});

it.skipIf(!isLongForm)(
  'a cross-architecture image build contains an executable for the target architecture',
  { timeout: 900_000 },
  () => {
    const [arch, elfMachine] = process.arch === 'x64' ? ['arm64', 183] : ['amd64', 62];
    // Set TARGETARCH instead of `--platform`. With that flag, buildah 1.28 ignores the Dockerfile's `FROM --platform`,
    // and looks for a build image of the other architecture.
    buildah(
      'build',
      ...buildFlags,
      `--build-arg=TARGETARCH=${arch}`,
      '--target=files',
      '--tag=localhost/other',
      repoRoot,
    );
    const container = buildah('from', '--pull-never', 'localhost/other');
    const program = readFileSync(join(buildah('mount', container), 'program/bin/tsetcd'));
    buildah('rmi', '--force', 'localhost/other');
    expect(program.readUInt16LE(18)).toBe(elfMachine);
  },
);
