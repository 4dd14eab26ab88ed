// Runs the alert rules through `promtool test rules`. Other tests check that the chart and `cluster init` ship the same.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { repoRoot, run, scratch } from '../../support/member.ts';

/** Series in promtool's notation, with one value per minute. */
type Series = Readonly<Record<string, string>>;

interface Scenarios {
  /** The alert fires at the last minute. */
  readonly firing: readonly Series[];
  /** The alert never fires. */
  readonly quiet: readonly Series[];
}

const minutes = 40;
const steady = (value: number): string => `${value}x${minutes}`;
/** A series that ends, as when Prometheus loses its target. */
const endsAt10 = '1x9 stale';

const threshold = (name: string, quiet: string, firing: string, beside: Series = {}): Scenarios => ({
  firing: [{ ...beside, [name]: firing }],
  quiet: [{ ...beside, [name]: quiet }],
});

/**
 * @param scraped  the `up` series of each member that has had a target
 * @param listed  for each member, whether the others list it
 */
function cluster(scraped: readonly string[], listed: readonly string[] = scraped.map(() => steady(1))): Series {
  const series: Record<string, string> = {};
  for (const [i, up] of scraped.entries()) {
    series[`up{job="etcd",instance="m${i}"}`] = up;
    for (const [peer, values] of listed.entries())
      series[`etcd_network_known_peers{job="etcd",instance="m${i}",Local="${i}",Remote="${peer}"}`] =
        up === steady(1) ? values : up.replace(/^0.*/, '_');
  }
  return series;
}

const up = steady(1);
/** The target is missing for two minutes. */
const restartsAt = (minute: number): string => `1x${minute - 1} stale _ 1x${minutes}`;
const jobDown = (job: string): Series[] => [{ [`up{job="${job}"}`]: steady(0) }, { [`up{job="${job}"}`]: endsAt10 }];
const mirrorUp = { 'up{job="etcd-mirror"}': up };
const fsyncs = (fast: string): Series => ({
  'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.064"}': fast,
  'etcd_disk_wal_fsync_duration_seconds_bucket{le="1.024"}': `0+100x${minutes}`,
  'etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}': `0+100x${minutes}`,
});
const certificate = (fromDay: number, untilDay: number): Series => ({
  tsetcd_certificate_start_timestamp_seconds: steady(fromDay * 86400),
  tsetcd_certificate_expiry_timestamp_seconds: steady(untilDay * 86400),
});

const scenarios: Readonly<Record<string, Scenarios>> = {
  MemberDown: {
    firing: [cluster([up, up, steady(0)]), cluster([up, up, endsAt10]), cluster([endsAt10, endsAt10, endsAt10])],
    quiet: [
      cluster([up, up, up]),
      // A rolling restart, in which some target is missing for six minutes in a row.
      cluster([restartsAt(5), restartsAt(7), restartsAt(9)]),
      // After scaling down, tsetcd drops the removed member's series, and etcd sets it to 0.
      cluster([up, up, endsAt10], [up, up, endsAt10]),
      cluster([up, up, endsAt10], [up, up, '1x9 0x30']),
    ],
  },
  NoLeader: threshold('etcd_server_has_leader', '1x9 0 1x30', steady(0)),
  AlarmActive: { firing: [{ etcd_debugging_server_alarms: up }], quiet: [{ etcd_debugging_server_alarms: steady(0) }] },
  StoreNearlyFull: threshold('etcd_mvcc_db_total_size_in_bytes', steady(79), steady(81), {
    etcd_server_quota_backend_bytes: steady(100),
  }),
  PrefixNearlyFull: threshold('tsetcd_prefix_used_bytes', steady(79), steady(81), {
    tsetcd_prefix_quota_bytes: steady(100),
  }),
  DiskNearlyFull: threshold('tsetcd_disk_free_bytes', steady(2e9), steady(9e8)),
  DiskStalled: threshold('tsetcd_disk_stalled', steady(0), steady(1)),
  CorruptRecords: threshold('tsetcd_store_unrepaired_records', '0x9 1 1 0x30', steady(1)),
  SlowDisk: { firing: [fsyncs(`0+90x${minutes}`)], quiet: [fsyncs(`0+100x${minutes}`)] },
  // In a rolling restart, a member first sees the leader after its own restart, and later the next one.
  LeaderChanges: threshold('etcd_server_leader_changes_seen_total', '7x4 1x4 2x4 1x4 2x4 1x4 2x15', '1x20 2 3 4 5x20'),
  AuditLinesDropped: threshold('tsetcd_audit_dropped_lines_total', steady(0), '0x20 1x20'),
  CertificateExpiring: { firing: [certificate(-300, 20)], quiet: [certificate(-300, 40), certificate(-1, 1)] },
  BackupJobDown: { firing: jobDown('etcd-backup'), quiet: [{ 'up{job="etcd-backup"}': restartsAt(5) }] },
  BackupStalled: threshold('tsetcd_backup_ready', '0x9 1x30', steady(0)),
  BackupFailures: threshold('tsetcd_backup_failures_total', '0x20 3x20', `0+1x${minutes}`),
  MirrorNotReady: {
    firing: [...jobDown('etcd-mirror'), { ...mirrorUp, tsetcd_mirror_ready: steady(0) }],
    quiet: [
      { ...mirrorUp, tsetcd_mirror_ready: up },
      { ...mirrorUp, tsetcd_mirror_ready: steady(0), tsetcd_mirror_waiting: up },
    ],
  },
};

const guide = readFileSync(join(repoRoot, 'docs/guides/alerts.md'), 'utf8');
const groups = [...guide.matchAll(/```yaml\n([\s\S]*?)```/g)].flatMap(
  ([, block = '']) => (parse(block) as { groups: { rules: { alert: string }[] }[] }).groups,
);

function toPromtoolTest(alert: string, series: Series, isFiring: boolean): object {
  const firing = `ALERTS{alertname="${alert}",alertstate="firing"}`;
  const expr = `count(${isFiring ? firing : `last_over_time(${firing}[1h])`})`;
  return {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    promql_expr_test: [{ expr, eval_time: `${minutes}m`, exp_samples: isFiring ? [{ labels: '{}', value: 1 }] : [] }],
  };
}

it('every alert rule has scenarios', () => {
  expect(Object.keys(scenarios)).toEqual(groups.flatMap(({ rules }) => rules.map(({ alert }) => alert)));
});

it.skipIf(spawnSync('promtool', ['--version']).status !== 0)(
  'promtool finds each alert firing on its failures, and silent otherwise',
  { timeout: 120_000 },
  async () => {
    const cwd = scratch().dir;
    const tests = Object.entries(scenarios).flatMap(([alert, { firing, quiet }]) => [
      ...firing.map((series) => toPromtoolTest(alert, series, true)),
      ...quiet.map((series) => toPromtoolTest(alert, series, false)),
    ]);
    writeFileSync(join(cwd, 'rules.yml'), JSON.stringify({ groups }));
    writeFileSync(join(cwd, 'tests.yml'), JSON.stringify({ rule_files: ['rules.yml'], tests }));
    const { code, stdout, stderr } = await run('promtool', ['test', 'rules', 'tests.yml'], { cwd });
    expect(code, stdout + stderr).toBe(0);
  },
);
