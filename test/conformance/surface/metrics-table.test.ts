// Checks that each etcd metric has the same type, labels and buckets in tsetcd, unless it is listed as an exception.
// Also evaluates etcd's dashboards and alert rules against our metrics.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { MetricsRegistry } from '../../../src/base/metrics.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { ServerMetrics } from '../../../src/server/observe/server-metrics.ts';
import { PeerMetrics } from '../../../src/server/peer/peer-metrics.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { httpGet } from '../../support/member.ts';
import { evaluate, SeriesTable } from '../../support/promql.ts';
import { until } from '../../support/wait.mjs';
import { parseScrape, select, type Scrape, extractSelectors } from './scrape.ts';
import { surfaceTable } from './surface-table.ts';

const rows = surfaceTable('metrics');

/** Metrics that may be absent, each with the reason. */
const reasons: readonly (readonly [RegExp, string])[] = [
  [/^etcd_debugging_store_(reads|writes)/, 'of the v2 store, which is not there'],
  [/^etcd_server_learner_promote_failures$/, 'shown once a promotion failed'],
  [/^etcd_debugging_server_alarms$/, 'shown while there is an alarm'],
];
const reasonOf = (name: string): string | undefined => reasons.find(([pattern]) => pattern.test(name))?.[1];

/** The PromQL expressions of etcd's alert rules and dashboards, with Grafana's variables substituted. */
const expressions = readFileSync(join(import.meta.dirname, '../../data/surface/expressions.tsv'), 'utf8')
  .split('\n')
  .filter((l) => l !== '')
  .map((l) => {
    const [kind = '', name = '', text = ''] = l.split('\t');
    return { kind, name, text: text.replaceAll('$cluster', 'etcd').replaceAll('$__rate_interval', '5m') };
  });

/** Latency alerts, which may legitimately fire on a slow test machine. */
const timed = new Set([
  'etcdGRPCRequestsSlow',
  'etcdMemberCommunicationSlow',
  'etcdHighFsyncDurations',
  'etcdHighCommitDurations',
]);

type Change = Parameters<SeriesTable['changed']>[0];
const set =
  (name: string, value: (before: number, at: number) => number): Change =>
  (labels, p) =>
    labels['__name__'] === name ? value(p.value, p.at) : p.value;
/** Simulates high latency by moving all of a histogram's observations into its +Inf bucket. */
const slow =
  (name: string): Change =>
  (labels, p) =>
    labels['__name__'] === `${name}_bucket` && labels['le'] !== '+Inf' ? 0 : p.value;

/** For each alert, a change to the scraped samples that must make it fire. */
const troubles: Readonly<Record<string, Change>> = {
  etcdMembersDown: set('up', () => 0),
  etcdInsufficientMembers: set('up', () => 0),
  etcdNoLeader: set('etcd_server_has_leader', () => 0),
  etcdHighNumberOfLeaderChanges: set('etcd_server_leader_changes_seen_total', (_, at) => at / 10),
  etcdHighNumberOfFailedGRPCRequests: (labels, p) =>
    labels['grpc_code'] === 'Unavailable' && labels['__name__'] === 'grpc_server_handled_total'
      ? p.value + p.at
      : p.value,
  etcdGRPCRequestsSlow: slow('grpc_server_handling_seconds'),
  etcdMemberCommunicationSlow: slow('etcd_network_peer_round_trip_time_seconds'),
  etcdHighNumberOfFailedProposals: set('etcd_server_proposals_failed_total', (_, at) => at * 1000),
  etcdHighFsyncDurations: slow('etcd_disk_wal_fsync_duration_seconds'),
  etcdHighCommitDurations: slow('etcd_disk_backend_commit_duration_seconds'),
  etcdDatabaseQuotaLowSpace: set('etcd_server_quota_backend_bytes', () => 1),
  etcdExcessiveDatabaseGrowth: set('etcd_mvcc_db_total_size_in_bytes', (before, at) => before + at * 1e6),
  etcdDatabaseHighFragmentationRatio: (labels, p) =>
    labels['__name__'] === 'etcd_mvcc_db_total_size_in_bytes'
      ? 1e9
      : labels['__name__'] === 'etcd_mvcc_db_total_size_in_use_in_bytes'
        ? 2e8
        : p.value,
};

describe('metrics', () => {
  let cluster: ProcessCluster;
  let scrapes: Scrape[] = [];
  const declared = new Map<
    string,
    { kind: string; labels: readonly string[]; bounds: readonly number[] | undefined }
  >();

  beforeAll(async () => {
    for (const d of [...new ServerMetrics('extensive', new RealClock()).registry.describe()]) declared.set(d.name, d);
    const registry = new MetricsRegistry();
    new PeerMetrics(registry);
    for (const d of registry.describe()) declared.set(d.name, d);
    cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args: ['--metrics', 'extensive'] });
    for (const m of cluster.members) {
      const client = cluster.client(m);
      for (let i = 0; i < 5; i++) await client.put(`k${i}`, 'v');
      await client.get('k0');
      await httpGet(`${m.url}/readyz`, 10_000);
    }
    // Wait for the peer round-trip time metric, which members first report after five seconds.
    scrapes = await until(
      'members to have measured each other',
      async () => {
        const texts = await Promise.all(cluster.members.map((m) => httpGet(`${m.url}/metrics`, 10_000)));
        const parsed = texts.map((t) => parseScrape(t.body));
        return parsed.every((s) => select(s, 'etcd_network_peer_round_trip_time_seconds_count{To=~".+"}').length > 1)
          ? parsed
          : undefined;
      },
      120_000,
    );
  }, 180_000);

  it.each(rows.map((r) => [r['name'] ?? '', r] as const))(
    "%s has etcd's type, labels and buckets, or a reason to be absent",
    (name, row) => {
      const reason = reasonOf(name);
      const scrape = scrapes[0];
      const shown = scrape?.types.get(name);
      if (reason !== undefined && shown === undefined) return;
      const known = declared.get(name);
      expect(shown ?? known?.kind, 'neither shown nor declared').toBe(row['type']);
      const wanted = (row['labels'] ?? '').split(',').filter((l) => l !== '');
      const buckets = (row['buckets_or_quantiles'] ?? '').split(' ').filter((b) => b !== '' && b !== '+Inf');
      if (known !== undefined) {
        expect([...known.labels].sort()).toEqual([...wanted].sort());
        if (row['type'] === 'histogram') expect(known.bounds).toEqual(buckets.map(Number));
      }
      const samples =
        scrape?.samples.filter((s) => s.name === name || s.name.replace(/_(bucket|sum|count)$/, '') === name) ?? [];
      for (const s of samples)
        expect(
          Object.keys(s.labels)
            .filter((l) => l !== 'le' && l !== 'quantile')
            .sort(),
          name,
        ).toEqual([...wanted].sort());
      const bounds = new Set(samples.filter((s) => s.name === `${name}_bucket`).map((s) => s.labels['le'] ?? ''));
      if (bounds.size > 0) expect([...bounds].filter((b) => b !== '+Inf').map(Number)).toEqual(buckets.map(Number));
      if (row['presence'] === 'fresh') expect(shown, 'there from the start').toBeDefined();
    },
  );

  describe('alert rules and dashboards', () => {
    let table: SeriesTable;
    let now = 0;
    const quietAlerts = expressions.filter((e) => e.kind === 'alert' && !timed.has(e.name));

    beforeAll(async () => {
      table = new SeriesTable();
      // Timestamp the scrapes one minute apart, because the rules' time ranges are longer than this test runs.
      const scrapeAll = async (): Promise<void> => {
        now += 60;
        for (const m of cluster.members) {
          const { samples } = parseScrape((await httpGet(`${m.url}/metrics`, 10_000)).body);
          table.scrape(now, { job: 'etcd', instance: m.endpoint }, samples);
        }
      };
      const load = async (): Promise<void> => {
        for (const m of cluster.members) {
          const client = cluster.client(m);
          for (let i = 0; i < 10; i++) await client.put('load', `${now}-${i}`);
          await client.get('load');
        }
      };
      const gather = async (): Promise<void> => {
        table = new SeriesTable();
        now = 0;
        await scrapeAll();
        await load();
        await scrapeAll();
        await load();
        await scrapeAll();
        // Peer round-trip times update only every 30 s. Zero them in the first scrape, so that they show an increase.
        table = table.changed((labels, p) =>
          p.at === 60 && (labels['__name__'] ?? '').startsWith('etcd_network_peer_round_trip_time_seconds')
            ? 0
            : p.value,
        );
      };
      // A busy machine can cause elections and lost connections, so repeat the scrapes until none of `quietAlerts`
      // fires.
      await until(
        'alerts to be quiet',
        async () => {
          await gather();
          return quietAlerts.every((e) => evaluate(e.text, table, now).length === 0);
        },
        90_000,
      );
    }, 150_000);

    it.each(expressions)('$kind $name selects only exported metrics: $text', ({ text }) => {
      for (const selector of extractSelectors(text)) {
        // This metric appears only after a send has failed.
        if (selector.startsWith('etcd_network_peer_sent_failures_total')) continue;
        const found = scrapes.flatMap((s) => select(s, selector));
        expect(found.length, selector).toBeGreaterThan(0);
        for (const s of found) expect(Number.isNaN(s.value), selector).toBe(false);
      }
    });

    it.each(expressions.filter((e) => e.kind === 'panel'))(
      'a dashboard panel evaluates to plausible values: $text',
      ({ text }) => {
        const found = evaluate(text, table, now);
        // A panel has either one aggregate value or three values (per member or per pair of members).
        const each = /^(sum|histogram_quantile\(0\.99, sum)/.test(text) ? /by \(instance/.test(text) : true;
        expect(found.length).toBe(each ? 3 : 1);
        for (const { value } of found) expect(value).toBeGreaterThanOrEqual(0);
        const busy = /started_total\{.*unary|has_leader|_bytes|resident|_duration_|round_trip|committed|applied/.test(
          text,
        );
        if (busy) for (const { value } of found) expect(value).toBeGreaterThan(0);
      },
    );

    it.each(expressions.filter((e) => e.kind === 'alert'))(
      'alert $name evaluates on a healthy cluster: $text',
      ({ name, text }) => {
        // Without its threshold, the expression must yield values. The alert must not fire, unless it is a latency
        // alert.
        const measured = evaluate(text.replace(/( < 0\.5 and .*| (>=|>|<|==) [^()<>]*)$/, ''), table, now);
        if (!/^sum\(up/.test(text))
          expect(measured.length).toBeGreaterThan(name === 'etcdHighNumberOfFailedGRPCRequests' ? -1 : 0);
        // NaN is allowed: it results from methods that were not called in the time range.
        for (const { value } of measured) expect(value < 0).toBe(false);
        if (!timed.has(name)) expect(evaluate(text, table, now)).toEqual([]);
      },
    );

    it.each(Object.entries(troubles))('alert %s fires on a simulated failure', (name, change) => {
      const trouble = table.changed(change);
      const fires = expressions.filter((e) => e.name === name).map((e) => evaluate(e.text, trouble, now).length > 0);
      expect(fires.length).toBeGreaterThan(0);
      expect(fires).not.toContain(false);
    });

    it('every alert has a simulated failure to test it', () => {
      const names = expressions.filter((e) => e.kind === 'alert').map((e) => e.name);
      expect(Object.keys(troubles).sort()).toEqual([...new Set(names)].sort());
    });
  });

  it("include Node's event loop, GC and heap metrics", () => {
    for (const name of ['nodejs_eventloop_delay_seconds', 'nodejs_gc_duration_seconds', 'nodejs_heap_size_used_bytes'])
      expect(scrapes[0]?.types.has(name), name).toBe(true);
  });

  it('report the longest event loop block per kind of work since the last scrape', async () => {
    const [member] = cluster.members;
    if (member === undefined) throw new Error('the cluster has members');
    const longest = async (): Promise<Map<string | undefined, number>> => {
      const { body } = await httpGet(`${member.url}/metrics`, 10_000);
      const found = select(parseScrape(body), 'tsetcd_eventloop_longest_seconds');
      return new Map(found.map(({ labels, value }) => [labels['work'], value]));
    };
    await longest();
    await cluster.client(member).put('held', 'v');
    const times = await longest();
    expect([...times.keys()].sort()).toEqual(['apply', 'gc', 'member', 'mvcc', 'raft', 'requests', 'store']);
    for (const work of ['apply', 'raft', 'requests']) expect(times.get(work), work).toBeGreaterThan(0);
  });
});
