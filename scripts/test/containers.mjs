// `node scripts/test/containers.mjs [--long] [--only PART] [--no-build | --no-tests]`: builds both images from the Dockerfile with
// buildah, then runs the tests of test/system/containers and test/system/kubernetes on them. Needs root on Debian, with
// buildah, iproute2, curl and micromamba; keeps tools and images in .cache/containers. On a machine that lacks these, or
// that forbids namespaces or mounts, it says so and reports one skipped test.
//   --long      also the chart's operations, migrations from etcd 3.5 and 3.6, Patroni, Traefik and the arm64 build
//   --only      only test files whose path contains PART
//   --no-build  uses the images of the last run
//   --no-tests  only installs the tools and builds the images
import { execFileSync, spawnSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildahFlags, buildFlags, containersCache as cache } from '../../test/system/containers/buildah.mjs';
import { flagsOf } from '../lib/flags.mjs';
import { runTests } from './tiers.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');
const flags = flagsOf(fileURLToPath(import.meta.url), {
  long: { type: 'boolean' },
  only: { type: 'string', multiple: true },
  'no-build': { type: 'boolean' },
  'no-tests': { type: 'boolean' },
});
const condaPackages = {
  kubernetes: ['kubernetes-server=1.34.3', 'kubernetes-helm=4.2.0', 'docker-compose=5.5.1'],
  applications: ['traefik=3.7.1', 'postgresql=17', 'python=3.12', 'pip'],
};
const basePackages = [
  'base-files',
  'base-passwd',
  'coreutils',
  'dash',
  'grep',
  'gzip',
  'libatomic1',
  'libstdc++6',
  'sed',
  'tar',
];
const namespaceProbe = `
  ip link add name x0 type bridge
  ip link add name x1 type veth peer name x2
  ip link set x1 master x0 up
  nsenter --net=/proc/$$/ns/net cat /proc/$$/task/$$/children`;
const patroniPackages = ['patroni[etcd3]==4.1.5', 'psycopg2-binary'];

/** Prints the command's output only if it fails. */
function run(program, ...args) {
  const { status, stdout, stderr, error } = spawnSync(program, args, { encoding: 'utf8', maxBuffer: 2 ** 26 });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} failed:\n${error?.message ?? stdout + stderr}`);
  return stdout.trim();
}
const buildah = (...args) => run('buildah', ...buildahFlags, ...args);

function skip(reason) {
  console.log(`The images are not tested: ${reason}\n\n0 passed, 0 failed, 1 skipped`);
  process.exit(0);
}

function skipUnless(what, check) {
  try {
    check();
  } catch (error) {
    skip(`this machine cannot ${what}: ${error.message}`);
  }
}

function timed(name, work) {
  const started = performance.now();
  work();
  console.log(`${name}: ${Math.round((performance.now() - started) / 1000)} s`);
}

/** Runs `work` unless it has already completed with the same `inputs`. */
function once(name, inputs, work) {
  const stamp = join(cache, `${name}.done`);
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === inputs.join()) return;
  rmSync(join(cache, name), { recursive: true, force: true });
  timed(name, () => work(join(cache, name)));
  writeFileSync(stamp, inputs.join());
}

function installConda(name) {
  const packages = condaPackages[name];
  once(name, packages, (dir) => run('micromamba', 'create', '-q', '-y', '-p', dir, '-c', 'conda-forge', ...packages));
}

function commitImage(name, root, settings = []) {
  const container = buildah('from', 'scratch');
  buildah('copy', container, root, '/');
  const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
  buildah('config', ...[path, ...settings].flatMap((setting) => ['--env', setting]), container);
  buildah('commit', '--rm', container, `localhost/${name}`);
}

/** Stand-ins for Debian's and Node's images, so that no image registry is needed. */
function makeBaseImages(root) {
  // With an empty package database apt fetches every dependency. Unpacking them is enough, and needs no chroot or devices.
  const aptDir = `${root}-apt`;
  mkdirSync(join(aptDir, 'debs/partial'), { recursive: true });
  writeFileSync(join(aptDir, 'status'), '');
  const settings = [
    `State::status=${aptDir}/status`,
    `Cache::archives=${aptDir}/debs`,
    'Cache::pkgcache=',
    'Cache::srcpkgcache=',
  ];
  const options = settings.map((setting) => `--option=Dir::${setting}`);
  run('apt-get', 'install', '--download-only', '--yes', '--no-install-recommends', ...options, ...basePackages);
  for (const name of readdirSync(join(aptDir, 'debs')))
    if (name.endsWith('.deb')) run('dpkg', '-x', join(aptDir, 'debs', name), root);
  for (const path of [aptDir, join(root, 'usr/share/doc'), join(root, 'usr/share/locale'), join(root, 'usr/share/man')])
    rmSync(path, { recursive: true, force: true });
  for (const name of ['passwd', 'group'])
    copyFileSync(join(root, `usr/share/base-passwd/${name}.master`), join(root, 'etc', name));
  writeFileSync(join(root, 'etc/nsswitch.conf'), 'hosts: files dns\n');
  commitImage('base', root);

  // This machine's Node and npm, with its package registry and the CAs that it trusts.
  const npm = realpathSync(run('sh', '-c', 'command -v npm'));
  cpSync(process.execPath, join(root, 'usr/local/bin/node'), { dereference: true });
  cpSync(join(npm, '../..'), join(root, 'usr/local/lib/npm'), { recursive: true });
  run('ln', '-s', '../lib/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));
  cpSync('/etc/ssl/certs/ca-certificates.crt', join(root, 'etc/ca.crt'));
  commitImage('node', root, [
    'NODE_EXTRA_CA_CERTS=/etc/ca.crt',
    `npm_config_registry=${run('npm', 'config', 'get', 'registry')}`,
  ]);
  rmSync(root, { recursive: true });
}

function buildImages() {
  // Without a layer cache each target would compile the program again, so their common stage is built once.
  buildah('build', ...buildFlags, '--target=files', '--tag=localhost/files', top);
  const files = '--build-context=files=container-image://localhost/files';
  buildah('build', ...buildFlags, files, '--target=etcd', '--tag=localhost/etcd', top);
  buildah('build', ...buildFlags, files, '--tag=localhost/tsetcd', top);
  buildah('rmi', '--prune');
}

if (process.platform !== 'linux' || process.getuid() !== 0) skip('buildah needs root on Linux here');
for (const tool of ['apt-get', 'buildah', 'ip', 'nsenter', 'curl', 'micromamba'])
  if (spawnSync('sh', ['-c', `command -v ${tool}`]).status !== 0) skip(`${tool} is not installed`);
skipUnless('create and enter network namespaces', () =>
  run('unshare', '--net', '--mount', 'sh', '-ec', namespaceProbe),
);
mkdirSync(cache, { recursive: true });
skipUnless('run buildah', () => buildah('rm', '--all'));
skipUnless('store images', () => commitImage('probe', join(top, 'bin')));
once('base', [...basePackages, process.version], makeBaseImages);
skipUnless('run containers', () => {
  const container = buildah('from', '--pull-never', 'localhost/base');
  // As the tests do: in another network namespace, as another user, and with a volume.
  const settings = ['--isolation=chroot', '--user=1000', `--volume=${join(top, 'bin')}:/mnt`];
  run('unshare', '--net', 'buildah', ...buildahFlags, 'run', ...settings, container, 'true');
});
installConda('kubernetes');
if (flags.long) {
  installConda('applications');
  run(join(cache, 'applications/bin/pip'), 'install', ...patroniPackages);
  if (!['3.5', '3.6'].every((version) => existsSync(join(top, `.cache/reference/bin/etcd-${version}`))))
    execFileSync(process.execPath, [join(top, 'scripts/reference.mjs')], { stdio: 'inherit' });
}
if (!flags['no-build']) timed('images', buildImages);
if (flags['no-tests']) process.exit(0);
// The chart's scenarios run the program of this checkout, which starts much faster than a container.
run(process.execPath, join(top, 'scripts/build.mjs'), '--missing');
// The tests share one root file system per image, since each is a full copy.
buildah('rm', '--all');
for (const image of ['etcd', 'tsetcd'])
  buildah('from', '--pull-never', '--dns=none', `--name=${image}`, `localhost/${image}`);
// Remove the image's volume, which buildah would mount over the test's own volume.
buildah('config', '--volume=/var/lib/tsetcd-', 'tsetcd');

process.env.TSETCD_CONTAINERS = flags.long ? 'long' : 'short';
await runTests(flags.only ?? ['test/system/containers/', 'test/system/kubernetes/']);
