// Tests that each rule of docs/guides/alerts.md is silent for a healthy member, and fires on the failure it describes.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import type { Manifest } from '../../../src/backup/catalog.ts';
import { BackupJobStatus } from '../../../src/backup/job-status.ts';
import { MirrorStatus, waitingForOtherMirror } from '../../../src/ops/mirror/status.ts';
import { MetricsRegistry } from '../../../src/base/metrics.ts';
import { registerCertificateMetrics } from '../../../src/server/observe/certificate-metrics.ts';
import { parseScrape } from '../../conformance/surface/scrape.ts';
import { repoRoot, scratch } from '../../support/member.ts';
import { evaluate, SeriesTable } from '../../support/promql.ts';
import { memberForAll } from '../../support/member-hooks.ts';
import { rpc } from '../../../src/client/index.ts';
import { startMember } from '../../../src/server/embed.ts';
import { atTestEnd } from '../../support/teardown.ts';

interface Rules {
  readonly groups: readonly { readonly rules: readonly { readonly alert: string; readonly expr: string }[] }[];
}
const blocks = [...readFileSync(join(repoRoot, 'docs/guides/alerts.md'), 'utf8').matchAll(/```yaml\n([\s\S]*?)```/g)];
const rules = blocks.flatMap(([, block = '']) => (parse(block) as Rules).groups.flatMap((g) => g.rules));
/** This rule is tested separately, because its metric exists only during an alarm. */
const alarmRule = rules.find(({ alert }) => alert === 'AlarmActive')!;
/** `MemberDown` needs several members: see alert-rules.test.ts. */
const otherRules = rules.filter((rule) => rule !== alarmRule && rule.alert !== 'MemberDown');

/** For each alert, the metric and the latest value that must make it fire. */
const troubles: Readonly<Record<string, readonly [series: string, value: number]>> = {
  NoLeader: ['etcd_server_has_leader', 0],
  StoreNearlyFull: ['etcd_mvcc_db_total_size_in_bytes', 1.9e9],
  PrefixNearlyFull: ['tsetcd_prefix_used_bytes', 9e5],
  DiskNearlyFull: ['tsetcd_disk_free_bytes', 3e6],
  DiskStalled: ['tsetcd_disk_stalled', 1],
  CorruptRecords: ['tsetcd_store_unrepaired_records', 1],
  SlowDisk: ['etcd_disk_wal_fsync_duration_seconds_bucket', NaN],
  LeaderChanges: ['etcd_server_leader_changes_seen_total', 9],
  AuditLinesDropped: ['tsetcd_audit_dropped_lines_total', 1],
  CertificateExpiring: ['tsetcd_certificate_expiry_timestamp_seconds', 600],
  BackupJobDown: ['up', 0],
  BackupStalled: ['tsetcd_backup_ready', 0],
  BackupFailures: ['tsetcd_backup_failures_total', 50],
  MirrorNotReady: ['tsetcd_mirror_ready', 0],
};

const table = new SeriesTable();
const last = 120;
memberForAll(
  async (member) => {
    const clock = { wall: () => 1e12 };
    const job = new BackupJobStatus(clock, { everyMs: 3_600_000, isContinuous: false });
    job.backupMade({ timeMs: clock.wall(), revision: 1, bytes: 1 } as Manifest);
    const mirror = new MirrorStatus({ mono: () => 0 });
    mirror.interruption = undefined;
    // This certificate is valid for one day, from 12 hours before time 0 until 12 hours after.
    const certificate = {
      setting: 'cert-file',
      subject: 'CN=a',
      issuer: 'CN=ca',
      serial: '1',
      fromMs: -432e5,
      untilMs: 432e5,
    } as const;
    const tls = new MetricsRegistry();
    registerCertificateMetrics(tls, { client: undefined, peer: { certificates: () => [certificate] } });
    for (let at = 0; at <= last; at += 60) {
      await member.client.put('a', String(at));
      table.scrape(
        at,
        { job: 'etcd', instance: 'a' },
        [member.metrics(), tls.text()].flatMap((text) => parseScrape(text).samples),
      );
      table.scrape(at, { job: 'etcd-mirror', instance: 'c' }, parseScrape(mirror.metrics.text()).samples);
      table.scrape(at, { job: 'etcd-backup', instance: 'b' }, parseScrape(job.metrics.text()).samples);
    }
  },
  { flags: { 'quota-prefix-bytes': 'a=1000000', 'audit-log': join(scratch().dir, 'audit.jsonl') } },
);

it.each(['NOSPACE', 'CORRUPT'] as const)(
  'the alert AlarmActive fires only while a %s alarm is raised',
  async (name) => {
    const member = await startMember();
    atTestEnd(() => member.close());
    const memberID = (await member.client.status()).header.memberId;
    const countAlertsAfter = async (action: number): Promise<number> => {
      await member.client.call(rpc.Maintenance.alarm, { action, memberID, alarm: { NOSPACE: 1, CORRUPT: 2 }[name] });
      const scraped = new SeriesTable();
      scraped.scrape(0, { job: 'etcd', instance: 'a' }, parseScrape(member.metrics()).samples);
      return evaluate(alarmRule.expr, scraped, 0).length;
    };
    const [activate, deactivate] = [1, 2];
    expect(await countAlertsAfter(activate)).toBe(1);
    expect(await countAlertsAfter(deactivate)).toBe(0);
  },
);

it.each(otherRules)(
  'the alert $alert fires on its failure condition, but not for a healthy member',
  ({ alert, expr }) => {
    expect(evaluate(expr, table, last)).toEqual([]);
    const [series, value] = troubles[alert] ?? ['', 0];
    const inTrouble = table.changed((labels, { at, value: was }) => {
      if (labels['__name__'] !== series || at < last) return was;
      // A `value` of NaN means that the metric is a histogram. In that case, add 1,000 observations of more than a
      // second.
      return Number.isNaN(value) ? was + (Number(labels['le'] === '+Inf' ? 2 : labels['le']) > 1 ? 1000 : 0) : value;
    });
    expect(evaluate(expr, inTrouble, last)).toHaveLength(1);
  },
);

it.each([
  { state: 'is down', interruption: undefined, up: 0, alerts: 1 },
  { state: 'fails', interruption: 'no space', up: 1, alerts: 1 },
  { state: 'is a spare', interruption: waitingForOtherMirror, up: 1, alerts: 0 },
])('MirrorNotReady has $alerts alerts if one of two mirrors $state', ({ interruption, up, alerts }) => {
  const mirrors = new SeriesTable();
  for (const instance of ['healthy', 'other']) {
    const status = new MirrorStatus({ mono: () => 0 });
    status.interruption = instance === 'other' ? interruption : undefined;
    mirrors.scrape(0, { job: 'etcd-mirror', instance }, parseScrape(status.metrics.text()).samples);
  }
  const scraped = mirrors.changed((labels, { value }) =>
    labels['__name__'] === 'up' && labels['instance'] === 'other' ? up : value,
  );
  expect(evaluate(rules.find(({ alert }) => alert === 'MirrorNotReady')!.expr, scraped, 0)).toHaveLength(alerts);
});

it('the alerts guide documents every alert rule', () => {
  const page = readFileSync(join(repoRoot, 'docs/guides/alerts.md'), 'utf8');
  expect([...page.matchAll(/^\| ([A-Z]\w+) \|/gm)].map(([, name]) => name)).toEqual(rules.map((r) => r.alert));
  expect(Object.keys(troubles)).toEqual(otherRules.map((r) => r.alert));
});
