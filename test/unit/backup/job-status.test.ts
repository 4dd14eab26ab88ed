import { expect, it } from 'vitest';
import type { Manifest } from '../../../src/backup/catalog.ts';
import { BackupJobStatus } from '../../../src/backup/job-status.ts';

const minute = 60_000;

function job(isContinuous: boolean): {
  status: BackupJobStatus;
  time: { ms: number };
  backup: (more?: Partial<Manifest>) => Manifest;
} {
  const time = { ms: Date.UTC(2026, 0, 2) };
  const status = new BackupJobStatus({ wall: () => time.ms }, { everyMs: 60 * minute, isContinuous });
  return { status, time, backup: (more) => ({ timeMs: time.ms, revision: 7, bytes: 100, ...more }) as Manifest };
}
const metric = (status: BackupJobStatus, name: string): number =>
  Number(new RegExp(`^tsetcd_backup_${name} (.*)`, 'm').exec(status.metrics.text())?.[1]);

it('a periodic backup job is ready after a backup, until it fails or hangs', () => {
  const { status, time, backup } = job(false);
  const steps = [
    () => undefined,
    () => status.backupMade(backup()),
    () => status.failed({ isBackupMade: true }),
    () => status.failed(),
    () => status.backupMade(backup({ since: 'etcd-20260101T000000Z-0a1b2c3d.db' })),
    () => (time.ms += 126 * minute),
  ];
  expect(steps.map((step) => (step(), metric(status, 'ready')))).toEqual([0, 1, 1, 0, 1, 0]);
  const names = ['failures_total', 'stored_bytes_total', 'last_full_backup_timestamp_seconds'];
  expect(names.map((name) => metric(status, name))).toEqual([2, 200, Date.UTC(2026, 0, 1) / 1000]);
});

it('a continuous backup job is ready while it stores changes, also in an idle cluster', () => {
  const { status, time, backup } = job(true);
  const stored = (bytes: number): void => status.observe({ type: 'stored', revision: 9, untilMs: time.ms, bytes });
  stored(10);
  expect([metric(status, 'ready'), metric(status, 'stored_until_timestamp_seconds')]).toEqual([0, 0]);
  const changedMs = time.ms;
  const steps = [
    () => status.observe({ type: 'base', entry: backup() }),
    () => status.observe({ type: 'state', state: 'following' }),
    () => (time.ms += 3 * minute),
    () => stored(0),
    () => status.observe({ type: 'state', state: 'stalled' }),
  ];
  expect(steps.map((step) => (step(), metric(status, 'ready')))).toEqual([0, 1, 0, 1, 0]);
  const names = ['stored_revision', 'last_change_timestamp_seconds', 'stored_until_timestamp_seconds'];
  expect(names.map((name) => metric(status, name))).toEqual([9, changedMs / 1000, time.ms / 1000]);
});

it('BackupJobStatus reports only what can be restored while a chain lags or has no base backup', () => {
  const status = new BackupJobStatus({ wall: () => 9000 }, { everyMs: 60_000, isContinuous: true });
  status.observe({ type: 'base', entry: { timeMs: 5000, revision: 50 } as never });
  status.observe({ type: 'stored', revision: 20, untilMs: 2000, arrivedMs: 7000, bytes: 1 });
  status.observe({ type: 'stored', revision: 90, untilMs: 9000, bytes: 0, lacksBase: true });
  for (const line of ['stored_revision 50', 'stored_until_timestamp_seconds 5', 'last_change_timestamp_seconds 7'])
    expect(status.metrics.text()).toContain(`tsetcd_backup_${line}\n`);
});

it.each([false, true])(
  'a backup from a member without a leader does not advance the stored time (continuous: %s)',
  (isContinuous) => {
    const { status, time, backup } = job(isContinuous);
    status.observe({ type: 'stored', revision: 7, untilMs: time.ms, bytes: 0 });
    status.backupMade(backup());
    const storedMs = time.ms;
    time.ms += 3 * minute;
    status.backupMade(backup({ leaderless: true }));
    expect(metric(status, 'stored_until_timestamp_seconds')).toBe(storedMs / 1000);
    expect(metric(status, 'ready')).toBe(0);
  },
);
