/**
 * Settings for testing each documentation page: local replacements for its addresses and paths, and the commands to
 * skip because other tests cover them.
 */
export interface PageSettings {
  /** Maps text on the page to its replacement in the test. */
  readonly substitutions?: Readonly<Record<string, string>>;
  /**
   * The commands to skip, keyed by their first words. `file` tests the command instead, and must contain the text
   * `words`.
   */
  readonly testedElsewhere?: Readonly<Record<string, readonly [file: string, words: string]>>;
  /** Set-up commands to run before the page's examples. */
  readonly before?: readonly string[];
}

const packages = 'test/system/package/package.test.ts';
const installs = 'scripts/test/install.mjs';
const images = 'test/system/containers/images.test.ts';
const chart = 'test/system/kubernetes/chart.test.ts';
const kubeadm = 'test/system/kubernetes/kubeadm.test.ts';
const discovery = 'test/system/processes/discovery.test.ts';

export const settings: Readonly<Record<string, PageSettings>> = {
  'README.md': {
    substitutions: { 'tsetcd txn --interactive': 'yes "" | head -3 | tsetcd txn --interactive' },
    testedElsewhere: {
      'npm pack': [packages, "'pack'"],
      'npm start': [packages, "['start'"],
      'npm test': ['scripts/test/ci.mjs', 'npm test'],
    },
  },
  'docs/reference/backup-reference.md': {
    testedElsewhere: {
      '[profile backup]': ['test/integration/backup/storage/s3/s3-settings.test.ts', '[profile '],
      credential_process: ['test/integration/backup/storage/s3/s3-settings.test.ts', 'credential_process = '],
    },
  },
  'docs/guides/backups.md': {
    substitutions: {
      '/mnt/backups --recipients-file': 'encrypted --recipients-file',
      '/mnt/backups --identity-file': 'encrypted --identity-file',
      '/mnt/backups': 'backups',
      '2026-01-31 08:03:20': '0s',
      '10.0.0.1:2380': '127.0.0.1:2380',
      '10.0.0.2:2380': '127.0.0.1:22380',
      '10.0.0.3:2380': '127.0.0.1:32380',
      '--revision=123456': '--revision=1',
      'tsetcd backup restore': 'rm -rf restored; tsetcd backup restore',
      'etcdutl snapshot restore': 'rm -rf restored; etcdutl snapshot restore',
      '/var/lib/etcd': 'restored',
    },
  },
  'docs/guides/service-discovery.md': {
    // The nginx reload is stubbed out here. test/system/processes/service-discovery.test.ts tests it with a real nginx.
    substitutions: {
      '10.0.0.5': '127.0.0.1',
      '10.0.0.6': '127.0.0.1',
      '0.0.0.0': '127.0.0.1',
      '/opt/web': '.',
      '/etc/nginx/conf.d': '.',
      '/etc/nginx': '.',
      'nginx -s reload': 'true',
      ' --check ': ' --interval 100ms --drain 0s --check ',
    },
    before: ['ln -s node_modules/tsetcd/test/support/sidecar/server.py server'],
  },
  'docs/guides/app-configuration.md': { substitutions: { '/opt/shop/shop': "sh -c 'echo started; sleep 200'" } },
  'docs/guides/locks.md': { substitutions: { '/opt/shop/scheduler': 'true' } },
  'docs/guides/docker.md': {
    testedElsewhere: {
      'docker build': ['scripts/test/containers.mjs', '--tag=localhost/tsetcd'],
      'docker run': [images, 'startHealthy('],
      'docker exec': [images, 'execIn('],
      'docker compose': ['test/system/containers/compose.test.ts', 'three-members.yaml'],
    },
  },
  'docs/guides/kubernetes.md': {
    testedElsewhere: {
      'docker build': ['scripts/test/containers.mjs', '--target=etcd'],
      helm: [chart, 'plane.deployChart('],
      'kubectl delete pods': ['test/system/kubernetes/scenarios/main.ts', 'release.deletePods('],
      'kubectl exec': ['test/system/kubernetes/scenarios/main.ts', "'cluster', 'rescue'"],
      'kubectl create secret': [chart, 'createSecrets('],
      'etcdutl snapshot restore': [kubeadm, '--data-dir=/var/lib/etcd/restored'],
      'mv /var/lib/etcd/member': [kubeadm, 'member.old'],
    },
  },
  'docs/guides/scripting.md': { substitutions: { '/etc/app': 'app.yaml' } },
  'docs/guides/users.md': {
    before: ['tsetcd server'],
    // The page restarts its member with JWTs, so the shell first stops its own job.
    substitutions: { 'openssl genpkey': 'kill $(jobs -p); wait; openssl genpkey' },
  },
  'docs/guides/patroni.md': {
    substitutions: { '10.0.0.': '127.0.0.' },
    // The session's member stands in for the installed cluster.
    before: [
      ...['tsetcd user add root:secret', 'tsetcd user grant-role root root', 'tsetcd auth enable'],
      ...['tsetcd context add prod --endpoints 127.0.0.1:2379', 'export ETCDCTL_USER=root:secret'],
    ],
  },
  'docs/guides/contexts.md': { substitutions: { 'https://10.1.0.1:2379': 'http://127.0.0.1:2379' } },
  'docs/reference/configuration.md': {
    testedElsewhere: {
      'tsetcd server --name m1 --discovery': [discovery, "'--discovery-srv'"],
      'tsetcd --discovery-srv': [discovery, "program, '--discovery-srv'"],
      'tsetcd --endpoints REGISTRY': [discovery, '/_config/size'],
    },
  },
  'docs/guides/console.md': {
    substitutions: {
      'ui --open': 'ui',
      '10.0.0.1:2379 --cacert ca.crt': '127.0.0.1:2379',
      'https://10.1.0.1:2379': 'http://127.0.0.1:2379',
      '0.0.0.0': '127.0.0.1',
      ' ui.': ' pki/ui.',
      'https://console.example.org': 'https://127.0.0.1:8444',
    },
    testedElsewhere: {
      'tsetcd server --console-listen-urls': [
        'test/integration/server/start/console-server.test.ts',
        'console-public-urls',
      ],
    },
    // Serving the console to other hosts requires authentication.
    before: [
      ...['tsetcd cert init', 'tsetcd cert issue ui --host 127.0.0.1'],
      ...['tsetcd user add root:secret', 'tsetcd user grant-role root root', 'tsetcd auth enable'],
    ],
  },
  'docs/guides/installing.md': {
    testedElsewhere: {
      'npm run compile': ['scripts/test/compiled.mjs', "'compile'"],
      'npm run package': ['scripts/test/executable.mjs', 'package.mjs'],
      'npm pack': [packages, "'pack'"],
      'npm install': [installs, "'install'"],
      npx: [installs, "'npx'"],
    },
  },
};
