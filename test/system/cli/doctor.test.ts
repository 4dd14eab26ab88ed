// Tests `doctor` against real members with injected faults, and against mock members.
// @module-tag slow
// @module-tag first
import { createServer as createHttpServer } from 'node:http';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { dirname } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { silentLog } from '../../../src/base/log.ts';
import { TlsFiles } from '../../../src/host/tls/tls-files.ts';
import { TestCA, type CertKeyPair } from '../../support/certificates.ts';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { FakeCluster, type FakeMember } from '../../support/fake-member.ts';
import {
  freePorts,
  startSingleMember,
  launcher,
  program,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

interface Report {
  readonly verdict: string;
  readonly members: number;
  readonly spare: number;
  readonly findings: readonly { id: string; severity: string; member?: string; what: string; remedy: string }[];
  readonly unseen: readonly string[];
}

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);
const temp = scratch();

const tsetcd = (endpoints: readonly string[], ...words: readonly string[]) =>
  run(launcher, [program, 'doctor', `--endpoints=${endpoints.join(',')}`, ...words], { cwd: temp.dir });

async function report(
  endpoints: readonly string[],
  ...words: readonly string[]
): Promise<Report & { readonly code: number | null }> {
  const { code, stdout, stderr } = await tsetcd(endpoints, '-w=json', ...words);
  expect(stderr).toBe('');
  return { ...(JSON.parse(stdout) as Report), code };
}

const idsOf = ({ findings }: Report): string[] => findings.map((f) => f.id).sort();
/** Returns the IDs of the findings, except those that a slow test machine can cause. */
const stagedIn = (found: Report): string[] =>
  idsOf(found).filter((id) => !/^(slow-|late-heartbeats|leader-changes)/.test(id));

/** A busy test machine rightly causes warnings about its speed. Nothing else may be found. */
function expectHealthy(found: Report, { spare }: { spare: number }): void {
  expect(stagedIn(found)).toEqual([]);
  const outcome = found.findings.length === 0 ? { code: 0, verdict: 'healthy' } : { code: 1, verdict: 'warning' };
  expect(found).toMatchObject({ ...outcome, spare, unseen: [] });
}

describe.each(kinds)('doctor on a cluster of %s', { timeout: 120_000 }, (kind) => {
  const cluster = async (size: number, work: (c: ProcessCluster) => Promise<void>): Promise<void> => {
    const c = await ProcessCluster.start({ kinds: Array.from({ length: size }, (): ServerKind => kind) });
    try {
      await work(c);
    } finally {
      await c.remove();
    }
  };

  it('reports healthy, then an unstarted learner, a member that is down and a lost leader', { tags: ['short'] }, () =>
    cluster(3, async (c) => {
      const { endpoint } = c.member(0);
      expectHealthy(await report([endpoint], '--deep'), { spare: 1 });
      const [free] = await freePorts(1);
      const learner = { peerURLs: [`http://127.0.0.1:${free}`], isLearner: true };
      // Retry, because a cluster refuses membership changes until its members have been connected for a while.
      await until('the learner to be taken', () =>
        c
          .client(c.member(0))
          .call(rpc.Cluster.memberAdd, learner)
          .catch(() => false as const),
      );
      const added = await report([endpoint]);
      expect([added.code, stagedIn(added)]).toEqual([1, ['unstarted']]);
      expect((await report([endpoint], '--fail-on=critical')).code).toBe(0);
      await c.member(1).stop('SIGKILL');
      await c.leader();
      const away = await report([endpoint]);
      expect([away.code, away.spare, stagedIn(away)]).toEqual([2, 0, ['quorum-at-risk', 'refused', 'unstarted']]);
      expect(away.findings.find((f) => f.id === 'refused')?.what).toContain('m1 is down');
      await c.member(2).stop('SIGKILL');
      await until('the leader to be missed', async () => stagedIn(await report([endpoint])).includes('no-leader'));
      expect((await report([endpoint])).unseen).toContain('alarms: members without a leader do not receive new alarms');
    }),
  );

  it('reports alarms, users without auth enabled, a downgrade and a wrong port or scheme', () =>
    cluster(1, async (c) => {
      const { endpoint, options } = c.member(0);
      expectHealthy(await report([endpoint]), { spare: 0 });
      const client = c.client(c.member(0));
      await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
      await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(rpc.Maintenance.downgrade, { action: 1, version: '3.6' });
      for (const alarm of [1, 2])
        await client.call(rpc.Maintenance.alarm, { action: 1, memberID: await c.id(c.member(0)), alarm });
      const found = await report([endpoint]);
      expect([found.code, stagedIn(found)]).toEqual([2, ['auth-forgotten', 'corrupt', 'downgrade', 'no-space']]);
      // Run each suggested remedy verbatim. `corrupt` goes first, because the `no-space` remedy would clear both
      // alarms.
      for (const id of ['corrupt', 'no-space']) {
        const remedy = (await report([endpoint])).findings.find((f) => f.id === id)?.remedy ?? '';
        expect(
          await run('sh', ['-c', remedy], { env: { PATH: `${dirname(program)}:${process.env['PATH']}` } }),
        ).toMatchObject({ code: 0 });
        expect(stagedIn(await report([endpoint]))).toEqual(['auth-forgotten', 'downgrade']);
        if (id === 'corrupt')
          await client.call(rpc.Maintenance.alarm, { action: 1, memberID: await c.id(c.member(0)), alarm: 1 });
      }
      // Given a peer port by mistake, doctor suggests the member's client URL.
      const peers = await report([`127.0.0.1:${options.peerPort}`]);
      expect([stagedIn(peers), peers.findings[0]?.remedy]).toEqual([
        ['peer-port'],
        `use --endpoints=http://${endpoint}`,
      ]);
      expect(stagedIn(await report([`https://${endpoint}`]))).toEqual(['speaks-plain']);
    }));
});

describe('doctor with auth enabled', { timeout: 120_000 }, () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  beforeAll(async () => {
    member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
    const client = connect(member.endpoint);
    await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
    await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(rpc.Auth.authEnable, {});
    client.close();
  });

  it('checks everything as root, and lists the skipped checks without a login', async () => {
    expect(await report([member.endpoint], '--user=root:secret')).toMatchObject({ code: 0, findings: [], unseen: [] });
    const stranger = await report([member.endpoint]);
    expect([stranger.code, stranger.verdict, stranger.findings]).toEqual([3, 'unknown', []]);
    expect(stranger.unseen).toContain('the list of members: etcdserver: user name is empty');
    const wrong = await report([member.endpoint], '--user=root:wrong');
    expect([wrong.code, idsOf(wrong)]).toEqual([2, ['login']]);
  });
});

describe("doctor's endpoint checks", { timeout: 120_000 }, () => {
  const open: (Server | FakeCluster)[] = [];
  afterAll(async () => {
    for (const o of open) await o.close();
  });
  const listen = async (server: Server): Promise<string> => {
    open.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const fake = async (...members: readonly FakeMember[]): Promise<readonly string[]> => {
    const cluster = await FakeCluster.start(members);
    open.push(cluster);
    return cluster.endpoints;
  };

  it('distinguish refused, silent and non-etcd endpoints within seconds', async () => {
    const [port] = await freePorts(1);
    const silent = await listen(createServer((socket) => void socket.on('error', () => undefined)));
    const other = await listen(createHttpServer((_request, response) => response.end('<html>')));
    const found = await report([`127.0.0.1:${port}`, silent, other, ...(await fake({}))]);
    expect([found.code, idsOf(found)]).toEqual([1, ['not-etcd', 'refused', 'silent']]);
    // The probes have their own short timeout.
    expect((await report([silent], '--command-timeout=1h')).code).toBe(2);
  });

  it('diagnose wrong server and client TLS certificates', async () => {
    const testCA = new TestCA(`${temp.dir}/ca`);
    const own = testCA.issue('own', { san: 'IP:127.0.0.1' });
    const member = async (pair: CertKeyPair, clientCertAuth: boolean): Promise<string> => {
      const files = new TlsFiles({
        ...{ certFile: pair.cert, keyFile: pair.key, clientCertFile: '', clientKeyFile: '', crlFile: '' },
        ...{ trustedCaFile: clientCertAuth ? testCA.ca : '', clientCertAuth, selfSigned: false, log: silentLog },
        ...{ allowedCommonNames: [], allowedHostnames: [], ciphers: '', minVersion: 'TLSv1.2', maxVersion: undefined },
      });
      return (await fake({ tls: files.listenerTls() }))[0] ?? '';
    };
    const plain = await member(own, false);
    const ca = `--cacert=${testCA.ca}`;
    expect(await report([plain], ca)).toMatchObject({ code: 0, findings: [] });
    expect(idsOf(await report([plain.replace('https://', '')]))).toEqual(['needs-tls']);
    const stranger = await report([plain]);
    expect([idsOf(stranger), stranger.findings[0]?.remedy]).toEqual([
      ['certificate'],
      'pass the CA that signed it: --cacert=FILE',
    ]);
    const misnamed = await report([await member(testCA.issue('elsewhere', { san: 'DNS:elsewhere' }), false)], ca);
    expect([idsOf(misnamed), misnamed.findings[0]?.remedy]).toEqual([
      ['certificate'],
      expect.stringContaining('use a name'),
    ]);
    const strict = await member(own, true);
    expect(idsOf(await report([strict], ca))).toEqual(['client-certificate']);
    expect((await report([strict], ca, `--cert=${own.cert}`, `--key=${own.key}`)).code).toBe(0);
    const expired = await report([await member(testCA.issue('expired', { san: 'IP:127.0.0.1', days: -1 }), false)], ca);
    expect(expired.findings[0]?.what).toContain('expired');
    const other = testCA.issue('other');
    const mismatch = await report([strict], ca, `--cert=${own.cert}`, `--key=${other.key}`);
    expect([mismatch.code, idsOf(mismatch), mismatch.findings[0]?.what]).toEqual([
      2,
      ['settings'],
      'tls: private key does not match public key',
    ]);
  });

  /** Simulates a slow disk's latency histogram: each scrape adds 1,000 operations that took about `seconds`. */
  const histogram = (name: string, seconds: number): (() => string[]) => {
    let times = 0;
    return () => [
      `${name}_bucket{le="${seconds * 0.8}"} 0`,
      `${name}_bucket{le="${seconds}"} ${(times += 1000)}`,
      `${name}_bucket{le="+Inf"} ${times}`,
    ];
  };
  const hourAgo = `process_start_time_seconds ${Date.now() / 1000 - 3600}`;
  const staged: [id: string, members: readonly FakeMember[], code?: number][] = [
    ['versions', [{}, { status: { version: '3.6.4' } }, {}]],
    ['version-old', [{ status: { version: '3.4.30' } }]],
    ['version-corrupts', [{ status: { version: '3.5.1' } }], 2],
    ['even-voters', [{}, {}]],
    ['learner', [{}, { member: { isLearner: true } }]],
    ['same-name', [{}, { name: 'same' }, { name: 'same' }]],
    ['two-clusters', [{}, {}, { clusterId: 8n }], 2],
    ['quota-near', [{ status: { dbSizeQuota: 21_000 } }]],
    ['quota-near', [{ status: { dbSizeQuota: 0 }, metrics: ['etcd_server_quota_backend_bytes 21000'] }]],
    ['quotas-differ', [{}, { status: { dbSizeQuota: 2 ** 30 } }, {}]],
    ['fragmented', [{ status: { dbSize: 1e9, dbSizeInUse: 1e8 } }]],
    [
      'lagging',
      [
        { status: { raftIndex: 90_000, raftAppliedIndex: 90_000 } },
        { status: { raftIndex: 90_000 } },
        { status: { raftAppliedIndex: 90_000 } },
      ],
    ],
    ['different-data', [{}, {}, { hash: 43 }], 2],
    ['clock', [{}, { clockAheadMs: 60_000 }, {}]],
    ['clock', [{ clockAheadMs: -60_000 }, { clockAheadMs: -60_000 }, { clockAheadMs: -60_000 }]],
    ['slow-disk', [{ metrics: histogram('etcd_disk_wal_fsync_duration_seconds', 0.5) }]],
    ['slow-disk', [{ metrics: histogram('etcd_disk_wal_fsync_duration_seconds', 8) }], 2],
    ['slow-commits', [{ metrics: histogram('etcd_disk_backend_commit_duration_seconds', 1) }]],
    ['slow-network', [{ majorityMs: 400 }, {}, {}]],
    ['disk-space', [{ metrics: ['tsetcd_disk_free_bytes 3000000'] }], 2],
    ['descriptors', [{ metrics: ['process_open_fds 900', 'process_max_fds 1024'] }]],
    ['leader-changes', [{ metrics: [hourAgo, 'etcd_server_leader_changes_seen_total 12'] }]],
    ['late-heartbeats', [{ metrics: [hourAgo, 'etcd_server_heartbeat_send_failures_total 900'] }]],
    [
      'history',
      [
        {
          status: { header: { memberId: 1n, revision: 5e6 } },
          metrics: ['etcd_debugging_mvcc_compact_revision -1', 'etcd_debugging_mvcc_keys_total 7'],
        },
      ],
    ],
  ];
  it.each(staged)('report only the finding %s when that fault is simulated', async (id, members, code = 1) => {
    const found = await report(await fake(...members));
    expect([idsOf(found), found.code]).toEqual([[id], code]);
  });

  it('report an advertised client URL that refuses connections', async () => {
    const [free] = await freePorts(1);
    const found = await report(await fake({ member: { clientURLs: [`http://127.0.0.1:${free}`] } }));
    expect([found.code, idsOf(found), found.findings[0]?.what]).toEqual([
      1,
      ['refused'],
      expect.stringMatching(/^m1 is running, but not/),
    ]);
  });

  it('report missing metrics without failing', async () => {
    const [endpoint = ''] = await fake({ grpcOnly: true });
    const { code, stdout } = await tsetcd([endpoint]);
    expect([code, stdout.split('\n').slice(0, 2)]).toEqual([
      0,
      [
        'healthy: 1 member, 0 may fail',
        `unseen    disk, network and history of ${endpoint}: it serves no metrics there`,
      ],
    ]);
  });
});
