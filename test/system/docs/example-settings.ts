/**
 * Defines extra set-up for the command reference's examples. An example needs an entry only if the defaults of
 * `ExampleFixture` are not enough.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { startCluster } from '../../../src/testing/index.ts';
import { FakeS3Server } from '../../support/backup/fake-s3.ts';
import { s3Environment } from '../../support/backup/s3.ts';
import { startSingleMember } from '../../support/member.ts';
import { DnsServer } from '../../support/net/dns.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { until } from '../../support/wait.mjs';
import type { ExampleFixture } from './example-fixture.ts';

type Step = (fixture: ExampleFixture) => unknown;

interface ExampleSettings {
  /** Set-up steps. A string is a tsetcd command. */
  readonly before?: readonly (string | Step)[];
  /** Local substitutes for the example's addresses, paths, IDs and times. */
  readonly replace?: Readonly<Record<string, string>>;
  /** Flags to append to the example, to avoid the default ports or to skip a confirmation prompt. */
  readonly flags?: string;
  readonly stdin?: string;
  readonly status?: number;
  /**
   * For a long-running command, the output or condition that shows that it works. The test then stops the command with
   * SIGTERM.
   */
  readonly isRunning?: RegExp | Step;
}

const shell =
  (line: string): Step =>
  ({ dir }) =>
    execFileSync('sh', ['-ec', line], { cwd: dir, stdio: 'pipe' }).toString().trim();
/**
 * Returns a set-up step that runs the command `line`, and stores the output that matches `part` in an environment
 * variable.
 */
const capture =
  (variable: string, line: string, part: RegExp): Step =>
  async (fixture) => {
    fixture.env[variable] = part.exec(await fixture.run(line))![0];
  };
const hasKeys =
  (endpoint: string, prefix: string): Step =>
  async (fixture) =>
    (await fixture.run(`get ${prefix} --prefix --keys-only --limit=1 --endpoints=${endpoint}`)) !== '';

async function useThreeMembers(fixture: ExampleFixture): Promise<void> {
  const cluster = await startCluster({ listen: true });
  atTestEnd(() => cluster.close());
  fixture.env['ENDPOINT'] = cluster.endpoints.join();
  await capture('MEMBER', 'member list', /\w+(?=, started, m2)/)(fixture);
}

async function startMirror(fixture: ExampleFixture): Promise<void> {
  const mirror = fixture.startShell('tsetcd make-mirror --sync $OTHER', '');
  await until('a complete copy', () => mirror.output.includes('in sync'));
}

/** Switches to a member process, because other processes cannot join an in-memory member. */
async function useProcess({ env }: ExampleFixture): Promise<void> {
  const member = await startSingleMember();
  atTestEnd(member.remove);
  env['ENDPOINT'] = member.endpoint;
}

async function addLearner(fixture: ExampleFixture): Promise<void> {
  const added = await fixture.run('member add m2 --learner --peer-urls=http://$FREE1');
  fixture.env['MEMBER'] = /Member +(\w+)/.exec(added)![1]!;
  const learner = await startSingleMember({
    name: 'm2',
    peerPort: Number(fixture.env['FREE1']!.split(':')[1]),
    initialCluster: /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)![1]!,
    args: ['--initial-cluster-state=existing'],
  });
  atTestEnd(learner.remove);
}

async function useClientCertificates(fixture: ExampleFixture): Promise<void> {
  await fixture.run('cert init');
  await fixture.run('cert issue m1 --host 127.0.0.1');
  await fixture.run('cert issue root --for client');
  shell('cp pki/ca.crt ca.pem; cp pki/root.crt root.pem; cp pki/root.key root-key.pem')(fixture);
  await fixture.startMember('ENDPOINT', {
    'cert-file': join(fixture.dir, 'pki/m1.crt'),
    'key-file': join(fixture.dir, 'pki/m1.key'),
    'trusted-ca-file': join(fixture.dir, 'ca.pem'),
    'client-cert-auth': true,
  });
  for (const line of enableAuth) await fixture.run(`${line} --cert=root.pem --key=root-key.pem --cacert=ca.pem`);
}

async function startS3({ env }: ExampleFixture): Promise<void> {
  const s3 = new FakeS3Server();
  await s3.listen();
  atTestEnd(() => s3.close());
  Object.assign(env, s3Environment(s3.endpoint, { id: 'id', secret: 'secret' }));
}

async function startDns({ env }: ExampleFixture): Promise<void> {
  const dns = await DnsServer.start();
  atTestEnd(() => dns.close());
  dns.records.set('_etcd-client._tcp.example.com', [
    { target: '127.0.0.1', port: Number(env['ENDPOINT']!.split(':')[1]) },
  ]);
  env['TSETCD_DNS_SERVERS'] = dns.address;
}

function createAgeKey(fixture: ExampleFixture): void {
  fixture.env['RECIPIENT'] = shell('age-keygen -o key.txt; age-keygen -y key.txt')(fixture) as string;
}

/**
 * Returns commands that create data directories for one cluster. The first is for the member `default`, and the
 * optional second for `m4`.
 */
function createDataDirs(...dirs: string[]): string[] {
  const members = dirs.map((dir, i) => ({ dir, name: ['default', 'm4'][i], url: `http://$FREE${i + 1}` }));
  const cluster = members.map(({ name, url }) => `${name}=${url}`).join();
  return [
    'snapshot save backup.db',
    ...members.map(
      ({ dir, name, url }) =>
        `snapshot restore backup.db --data-dir=${dir} --name=${name} --initial-cluster=${cluster} --initial-advertise-peer-urls=${url}`,
    ),
  ];
}

const enableAuth = ['user add root:secret', 'user grant-role root root', 'auth enable'];
const peerFlags = '--listen-peer-urls=http://$FREE2 --initial-advertise-peer-urls=http://$FREE2';
const clientFlags = '--listen-client-urls=http://$FREE1 --advertise-client-urls=http://$FREE1';

/** An example gets the settings of every entry whose pattern matches its command line, in this order. */
export const exampleSettings: readonly (readonly [RegExp, ExampleSettings])[] = [
  // Settings for the examples about users and certificates.
  [/^auth .*--user/, { before: enableAuth }],
  [/^auth .*--cert/, { before: [useClientCertificates] }],
  [/^auth enable$|root root$/, { before: ['user add root:secret'] }],
  [
    /^(role|user) (?!add)/,
    { before: ['role add editor', 'role add viewer', 'user add alice --no-password', 'user grant-role alice editor'] },
  ],
  [
    /^role revoke/,
    { before: ['role grant-permission editor read pages/ --prefix', 'role grant-permission viewer read a b'] },
  ],
  [/^user passwd/, { before: ['user delete alice', 'user add alice:old'] }],
  [/^user (add|passwd) alice$/, { stdin: 'secret\nsecret\n' }],
  [
    /^cert (issue|renew|check)|--listen-cert|^context add prod/,
    { before: ['cert init', shell('cp pki/ca.crt ca.pem')] },
  ],
  [
    /^cert (check|renew) (pki|\/etc)/,
    { before: ['cert issue m1 --host 127.0.0.1'], replace: { '/etc/etcd/server.pem': 'pki/m1.crt' } },
  ],
  [/^cert check alice/, { before: ['cert issue alice --for client', shell('cp pki/* .')] }],

  // Settings for the examples about backups and data directories.
  [/--from=\/mnt\/backups(?!.*--encryption)/, { before: ['backup run --to=mnt/backups'] }],
  [/--encryption-key-file/, { before: ['backup run --to=mnt/backups --encryption-key-file=backup.key'] }],
  [/\/mnt\/copied/, { before: ['backup run --to=mnt/copied', shell('rm mnt/copied/*.json')] }],
  [
    /s3:/,
    { before: [startS3], replace: { 's3://backups': 's3://bkt', 'https://s3.example.com': '$AWS_ENDPOINT_URL' } },
  ],
  [/age1…|--identity-file/, { before: [createAgeKey], replace: { 'age1…': '$RECIPIENT' } }],
  [/--identity-file/, { before: ['backup run --to=s3://bkt/etcd --recipient=$RECIPIENT'] }],
  [
    /^backup verify --from=s3/,
    {
      before: [capture('BACKUP', 'backup run --to=s3://bkt/etcd', /etcd-[\w-]+\.db/)],
      replace: { 'etcd-20260102T030405Z-0a1b2c3d.db': '$BACKUP' },
    },
  ],
  [/--at=|--to=10m/, { replace: { '=36h': '=0s', '=10m': '=0s', '=2026-01-31T08:00Z': '=0s' } }],
  [
    /123456/,
    { before: [capture('REVISION', 'get greeting -w json', /(?<="revision":)\d+/)], replace: { 123456: '$REVISION' } },
  ],
  [/--every|--continuous/, { isRunning: /etcd-.*\.db/ }],
  [/(restore|status|hashkv) backup\.db/, { before: ['snapshot save backup.db'] }],
  [/default\.etcd/, { before: createDataDirs('default.etcd') }],
  [/^util migrate-to/, { before: createDataDirs('old.etcd') }],
  [
    /^util migrate-from/,
    { before: [...createDataDirs('own.etcd'), 'util migrate-to-etcd --data-dir=own.etcd --to=old.etcd'] },
  ],
  [/\/fast\/wal/, { before: [shell('mkdir fast; mv old.etcd/member/wal fast')] }],
  [/^cluster rescue \/var/, { before: createDataDirs('var/lib/etcd') }],
  [/^cluster rescue \/mnt/, { before: createDataDirs('mnt/m1/etcd', 'mnt/m4/etcd'), flags: '--yes' }],

  // Settings for the examples about cluster administration.
  [/^(member (remove|update)|move-leader|cluster replace)/, { before: [useThreeMembers] }],
  [/^member promote/, { before: [useProcess, addLearner] }],
  [/^(member|move-leader)/, { replace: { '8e9e05c52164694d': '$MEMBER', '91bc3c398fb3c146': '$MEMBER' } }],
  [/^cluster replace (?!.*--dry-run)/, { isRunning: /tsetcd server/ }],
  [/^downgrade cancel/, { before: ['downgrade enable 3.6'] }],
  [
    / 10\.0\.0\.9:2379|--other-endpoints/,
    {
      before: [(fixture) => fixture.startMember('OTHER', { 'initial-cluster-token': 'other' })],
      replace: { '10.0.0.9:2379': '$OTHER' },
    },
  ],
  [/^make-mirror --(sync|prefix)/, { isRunning: hasKeys('$OTHER', 'config/') }],
  [/^make-mirror --promote/, { before: [startMirror] }],
  [/--dest-prefix/, { isRunning: hasKeys('$OTHER', 'copy/') }],
  // These commands would load the machine for a minute, so stop them at their first write.
  [
    /^check (perf|datascale --load)/,
    {
      isRunning: async ({ member }) =>
        (await member.client.get('/etcdctl-check', { prefix: true, limit: 1 })).kvs.length > 0,
    },
  ],

  // Settings for the examples about keys and leases.
  [/(compaction|--physical|rev|--to)[ =]1000/, { replace: { 1000: '4' } }],
  [
    /694d81417acd4754/,
    { before: [capture('LEASE', 'lease grant 600', /\w{16}/)], replace: { '694d81417acd4754': '$LEASE' } },
  ],
  [/^lease keep-alive \w/, { isRunning: /keepalived/ }],
  [/^diff/, { status: 1 }],
  [/^import/, { before: ['export config/ --output=config.jsonl'] }],
  [/--if-value=blue/, { before: ['put deploy/live blue'] }],
  [/^undelete/, { before: ['del config/app'] }],
  [/^txn --interactive/, { stdin: '\nput k v\n\n\n' }],
  [
    /^watch config/,
    {
      before: [
        ({ member }) => {
          // Ignore errors, because the last put may still be in flight when the member closes.
          const timer = setInterval(() => void member.client.put('config/app', 'new').catch(() => {}), 50);
          atTestEnd(() => clearInterval(timer));
        },
      ],
      isRunning: /PUT\nconfig\/app\n.*\nconfig\/app\nnew/,
    },
  ],
  [/^watch jobs/, { isRunning: /"jobs\/import\/done"/ }],
  [/^elect --listen/, { before: ['put primary/1 host-1'] }],
  [/^elect/, { isRunning: /host-1/ }],
  [/^lock backup$/, { isRunning: /^backup\// }],
  [
    /^context (list|remove|show|use)|--context/,
    {
      before: ['context add test --endpoints=$ENDPOINT', 'context add prod --endpoints=$ENDPOINT', 'context use test'],
    },
  ],

  // Settings for the examples that start servers and services.
  [/^server$/, { flags: `${clientFlags} ${peerFlags} --initial-cluster=default=http://$FREE2` }],
  [
    /^server --name=a/,
    {
      flags: `${peerFlags} --initial-cluster=a=http://$FREE2`,
      replace: { '0.0.0.0:2379': '$FREE1', '10.0.0.1:2379': '$FREE1' },
    },
  ],
  [/--join/, { before: [useProcess], flags: `${clientFlags} ${peerFlags}`, replace: { '10.0.0.1': '$ENDPOINT' } }],
  [/^server(?!.*--check-config)/, { isRunning: /ready to serve client requests/ }],
  [/^dev/, { flags: '--port=0', isRunning: /Ctrl-C stops/ }],
  [/--discovery-srv/, { before: [startDns] }],
  [/^gateway/, { flags: '--listen-addr=$FREE1', isRunning: /ready to proxy client requests/ }],
  [
    /^grpc-proxy/,
    {
      flags: '--endpoints=$ENDPOINT --listen-addr=$FREE1',
      replace: { '0.0.0.0:23790': '$FREE1', '10.0.0.9:23790': '$FREE1', '127.0.0.1:23791': '$FREE1' },
      isRunning: /started gRPC proxy/,
    },
  ],
  [/^ui/, { isRunning: /https?:\/\// }],
  [
    /--listen-cert/,
    {
      before: [...enableAuth, 'cert issue ui --host 127.0.0.1', shell('cp pki/ui.* .')],
      replace: { '0.0.0.0:8443': '$FREE1' },
    },
  ],
  [/^exec .*--restart/, { isRunning: /ran .*shop/ }],
  [/^register/, { replace: { '127.0.0.1/health': '$ENDPOINT/health' }, isRunning: /: registered/ }],
  [/^render .*--watch/, { isRunning: /ran .*nginx/ }],

  // These entries replace the examples' addresses and paths with local ones.
  [
    /:2379/,
    {
      replace: Object.fromEntries(
        ['a:2379,b:2379,c', '10.0.0.1', '10.0.0.2', '10.1.0.1'].map((host) => [`${host}:2379`, '$ENDPOINT']),
      ),
    },
  ],
  [
    /:2380/,
    { replace: { '10.0.0.1:2380': '$FREE1', '10.0.0.4:2380': '$FREE1', 'a:2380': '$FREE1', 'b:2380': '$FREE2' } },
  ],
  [/10\.0\.0\./, { replace: { '10.0.0.7': '127.0.0.1', '10.0.0.': '127.0.0.' } }],
  [/[ =]\/(etc|fast|mnt|usr|var)\//, { replace: { ' /': ' ', '=/': '=' } }],
  [/--backup-to \//, { replace: { '--backup-to ': '--backup-to "$PWD"/' } }],
];
