// Installs the third-party programs that tests run against tsetcd into .cache/reference. Skips those already installed.
// - With Go: etcd, etcdctl, etcdutl and benchmark 3.7.5, our own clientv3 programs, h2spec, age, versitygw (an S3
//   server), and kubectl's parsers.
// - With Python: python-etcd3, etcd3gw and PyYAML. With Java and Maven: jetcd.
// - etcdctl 3.5.1, and the npm package etcd3.
// - For tests of the client library and of migration: etcd 3.5 and 3.6 (with Go), and Debian 12's etcd 3.4.
// The argument "rust" adds a program that uses the etcd-client crate, which takes minutes to build.
// The argument "zookeeper" adds the ZooKeeper server that `npm run bench -- peers` measures.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  copyFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const top = join(dirname(fileURLToPath(import.meta.url)), '..');
const cache = join(top, '.cache/reference');
const bin = join(cache, 'bin');
mkdirSync(bin, { recursive: true });

const has = (program, args = ['--version']) => spawnSync(program, args, { stdio: 'ignore' }).status === 0;
const run = (program, args, options = {}) => execFileSync(program, args, { stdio: ['ignore', 2, 2], ...options });

/** Linking is much faster without debug information. */
const goEnv = { ...process.env, GOBIN: bin, GOFLAGS: '-buildvcs=false -ldflags=-w' };

/** Installs the tools that a Go module declares, unless they were already installed from an identical `go.mod`. */
function installTools(module) {
  const stamp = join(bin, `.${basename(module)}.mod`);
  const wanted = readFileSync(join(module, 'go.mod'), 'utf8');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) return;
  run('go', ['install', 'tool'], { cwd: module, env: goEnv });
  writeFileSync(stamp, wanted);
}

function go() {
  if (!has('go', ['version'])) return 'go is missing: tests beside a real etcd are skipped';
  const module = join(top, 'test/reference');
  installTools(module);
  if (!existsSync(join(bin, 'etcd'))) symlinkSync('server', join(bin, 'etcd'));
  for (const name of readdirSync(module)) {
    const dir = join(module, name);
    if (!statSync(dir).isDirectory()) continue;
    const newest = Math.max(...readdirSync(dir).map((f) => statSync(join(dir, f)).mtimeMs));
    if (existsSync(join(bin, name)) && statSync(join(bin, name)).mtimeMs > newest) continue;
    run('go', ['build', '-o', join(bin, name), `./${name}`], { cwd: module, env: goEnv });
  }
  return undefined;
}

/**
 * Builds `etcd-VERSION` for each module in test/tools/etcd-releases, unless it was already built from an identical `go.mod`.
 */
function etcdReleases() {
  if (!has('go', ['version'])) return undefined;
  for (const version of readdirSync(join(top, 'test/tools/etcd-releases'))) {
    const module = join(top, 'test/tools/etcd-releases', version);
    const stamp = join(bin, `.etcd-${version}.mod`);
    const wanted = readFileSync(join(module, 'go.mod'), 'utf8');
    if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) continue;
    run('go', ['build', '-o', join(bin, `etcd-${version}`), 'go.etcd.io/etcd/server/v3'], { cwd: module, env: goEnv });
    writeFileSync(stamp, wanted);
  }
  return undefined;
}

/**
 * A program of Debian 12's etcd 3.4.23, which sends progress notifications ahead of events. Only unpacked: installing the
 * server would start a service.
 */
function debianProgram(name, program) {
  if (existsSync(join(bin, `${program}-3.4`))) return undefined;
  const dir = join(cache, name);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir);
  const download = () =>
    spawnSync('apt-get', ['download', `${name}=3.4.*`], { cwd: dir, stdio: 'ignore' }).status === 0;
  // A new container has no package lists.
  const isThere = download() || (process.env.CI !== undefined && has('apt-get', ['update']) && download());
  if (isThere) {
    run('dpkg', ['-x', readdirSync(dir)[0], 'files'], { cwd: dir });
    copyFileSync(join(dir, 'files/usr/bin', program), join(bin, `${program}-3.4`));
  }
  rmSync(dir, { recursive: true });
  return isThere ? undefined : `apt has no ${name} 3.4: tests with that release are skipped`;
}

function debianEtcd() {
  return debianProgram('etcd-server', 'etcd') ?? debianProgram('etcd-client', 'etcdctl');
}

async function etcdTests() {
  if (!has('go', ['version'])) return undefined;
  const { prepare } = await import('./test/etcd-tests.mjs');
  // The suite `common` runs only among the long tests.
  prepare(['e2e', 'robustness']);
  return undefined;
}

function h2spec() {
  if (has('go', ['version'])) installTools(join(top, 'test/tools/h2spec'));
  return undefined;
}

/** Installs the YAML and JSONPath libraries of Helm and kubectl, as one program. */
function consumers() {
  // Go's cache makes this quick, and notices a changed source.
  if (has('go', ['version'])) run('go', ['install', '.'], { cwd: join(top, 'test/tools/consumers'), env: goEnv });
  return undefined;
}

/** Installs the tools for backup tests: a directory-backed S3 server, and the file encryption tool age. */
function forBackups() {
  if (!has('go', ['version'])) return 'go is missing: backups to a bucket, and age beside them, are not tested';
  for (const folder of ['s3', 'age']) installTools(join(top, 'test/tools', folder));
  return undefined;
}

/** Installs the Python packages from a requirements file into a directory. */
function pythonPackages(name, requirements) {
  const venv = join(cache, name);
  const stamp = join(venv, '.ready');
  const wanted = readFileSync(requirements, 'utf8');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) return;
  rmSync(venv, { recursive: true, force: true });
  run('python3', ['-m', 'venv', venv]);
  run(join(venv, 'bin/pip'), ['install', '--quiet', '--disable-pip-version-check', '-r', requirements]);
  writeFileSync(stamp, wanted);
}

function python() {
  if (!has('python3')) return 'python3 is missing: its clients are skipped, and so is moto, which speaks S3';
  pythonPackages('python', join(top, 'test/system/clients/python/requirements.txt'));
  pythonPackages('pyyaml', join(top, 'test/tools/consumers/requirements.txt'));
  pythonPackages('moto', join(top, 'test/tools/s3/requirements.txt'));
  const server = join(bin, 'moto_server');
  rmSync(server, { force: true });
  symlinkSync('../moto/bin/moto_server', server);
  return undefined;
}

/** Downloads the jars listed in a `pom.xml` into a directory. */
function jars(name, pom) {
  const dir = join(cache, name);
  const stamp = join(dir, '.ready');
  const wanted = readFileSync(pom, 'utf8');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) return;
  rmSync(dir, { recursive: true, force: true });
  run('mvn', ['-q', '-B', '-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${dir}`]);
  writeFileSync(stamp, wanted);
}

function java() {
  if (!has('java') || !has('mvn')) return 'java or mvn is missing: the Java client is skipped';
  jars('java', join(top, 'test/system/clients/java/pom.xml'));
  return undefined;
}

function zookeeper() {
  if (!has('java') || !has('mvn')) return 'java or mvn is missing: nothing is measured beside ZooKeeper';
  jars('zookeeper', join(top, 'test/bench/zookeeper/pom.xml'));
  return undefined;
}

function rust() {
  if (!has('cargo') || !has('protoc'))
    return 'cargo, or protoc with its include files, is missing: the Rust client is skipped';
  const target = join(cache, 'rust');
  run('cargo', ['build', '--target-dir', target], { cwd: join(top, 'test/system/clients/rust') });
  copyFileSync(join(target, 'debug/rustcheck'), join(bin, 'rustcheck'));
  return undefined;
}

function node() {
  const dir = join(cache, 'node');
  if (existsSync(join(dir, 'node_modules/etcd3'))) return undefined;
  mkdirSync(dir, { recursive: true });
  for (const f of ['package.json', 'package-lock.json'])
    copyFileSync(join(top, 'test/system/clients/node', f), join(dir, f));
  run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: dir });
  return undefined;
}

const extra = { rust, zookeeper };
for (const step of [
  go,
  etcdReleases,
  debianEtcd,
  etcdTests,
  h2spec,
  consumers,
  forBackups,
  python,
  java,
  node,
  ...process.argv.slice(2).map((name) => extra[name]),
]) {
  const missing = await step();
  if (missing) console.error(missing);
}
