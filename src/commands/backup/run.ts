import type { Invocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { counted } from '../cli/words.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { stderr, stdout } from '../process/output.ts';
import { stopSignal } from '../process/signals.ts';
import { byName } from '../util/snapshot.ts';
import { removeMarks } from './marks.ts';
import { clusterIdOf, takeSnapshot } from './members.ts';
import type { Entry } from './catalogue.ts';
import type { Encryption } from './encryption.ts';
import type { JobStatus } from './job-status.ts';
import { encryptFlags, encryptionOf } from './key-flags.ts';
import type { BaseOptions, Made } from './make.ts';
import { failure, type Opened, to, withPlace } from './open-place.ts';
import { entriesText, entryObject, formatOf } from './print.ts';
import { isFull, isThere, prune } from './prune.ts';

/** Pause after the first failure, ms. It doubles after each failure, up to `--every`. */
const retryMs = 60_000;
const everyMinMs = 1000;
/** The sign of life is updated ten times in this period. */
const silenceMinMs = 5000;
/**
 * Time between the bases of a continuous backup, unless `--every` sets another. A restore has to
 * read all changes after the last base.
 */
const baseEveryMs = 24 * 3_600_000;
/** The maximum of Node's timers. */
const everyMaxMs = 2 ** 31 - 1;

type Rules = ReturnType<Opened['backups']['parseKeep']>;

/** The backup was made, but old ones could not be removed. */
class NotCleared extends CommandError {}

interface RunOptions {
  readonly key: Encryption | undefined;
  readonly rules: Rules;
  readonly stop: AbortSignal;
  /** See `MakeOptions`. */
  readonly wholeEveryMs: number;
  /** Creates the folder of the place if it does not exist. */
  readonly make: boolean;
  /** Set if this backup is the base of a continuous backup. */
  readonly line?: BaseOptions;
  /** Called when the backup is listed, before old ones are removed. */
  readonly made?: (entry: Entry) => void;
}

/**
 * Makes a backup, lists and prints it, then removes old ones. @throws NotCleared if only the
 * removal failed
 */
async function once(inv: Invocation, { key, rules, stop, wholeEveryMs, make, line, made }: RunOptions): Promise<void> {
  const format = await formatOf(inv);
  await withPlace(
    inv,
    'to',
    async ({ backups, offline, tool, place, quiet }) => {
      const attempt = async (everyMs = wholeEveryMs): Promise<Made> => {
        let left: bigint[] = [];
        const making = backups.makeBackup({
          place,
          key,
          timeMs: Date.now(),
          silenceMs: inv.flags.duration('silence'),
          line,
          wholeEveryMs: everyMs,
          take: async (write, restart, mark, wholeOf) => {
            const taken = await takeSnapshot(inv, write, restart, stop, mark, wholeOf);
            left = [mark];
            return taken;
          },
          check: (snapshot, tracer) => {
            const progress: typeof tool.progress = (p) => {
              stop.throwIfAborted();
              tool.progress?.(p);
            };
            return offline.checkSnapshot({ ...tool, progress }, snapshot, tracer);
          },
        });
        return making.catch(async (error: unknown) => {
          // Without this, a run that always fails would create more and more leases.
          await removeMarks(inv, left);
          if (error instanceof backups.NotContinued) return attempt(0);
          throw error;
        });
      };
      const {
        entry,
        cleared,
        marksServed = [],
        notes = [],
      } = await attempt().catch(async (error: unknown) => {
        if (rules.length === 0 || !isFull(error)) throw error;
        quiet();
        // Old backups are normally removed after a new one was made. If there is no space for a new
        // one, remove them first.
        if ((await prune(backups, place, rules, { clusterId: await clusterIdOf(inv), tell: stderr, stop })) === 0) throw error;
        return attempt();
      });
      quiet();
      if (cleared > 0) stderr(`cleared what ${counted(cleared, 'unfinished backup')} had left\n`);
      for (const note of notes) stderr(`${note}\n`);
      stdout(format === 'json' ? `${JSON.stringify(entryObject(entry))}\n` : await entriesText([entry], format));
      made?.(entry);
      await removeMarks(inv, marksServed);
      if (rules.length === 0) return;
      let there: boolean;
      try {
        await prune(backups, place, rules, { clusterId: entry.clusterId, made: entry, tell: stderr, stop });
        there = await isThere(backups, place, entry);
      } catch (error) {
        const told = failure(error, backups, offline);
        if (stop.aborted) throw new NotCleared(ExitCode.Interrupted, `interrupted: ${entry.name} was made, and old backups may be left`);
        if (!(told instanceof CommandError)) throw told;
        throw new NotCleared(told.exit, `${entry.name} was made, but old backups could not be removed: ${told.message}`, { cause: told });
      }
      if (!there)
        throw new backups.BackupError(`${entry.name} was made, and is not in ${place.name} any more`, 'look who else removes files there');
    },
    { make, stop },
  );
}

/** Makes backups until the signal. Failures are printed, and the next attempt follows. */
async function everySoOften(inv: Invocation, everyMs: number, options: RunOptions, status: JobStatus): Promise<void> {
  const { stop } = options;
  // If the folder existed earlier and is gone, its disk is no longer mounted. Creating the folder
  // again would fill the disk below the mount point.
  let make = true;
  for (let failures = 0; !stop.aborted;) {
    const began = performance.now();
    try {
      await once(inv, { ...options, make, made: (entry) => status.backupMade(entry) });
      failures = 0;
      make = false;
    } catch (error) {
      if (stop.aborted) return;
      if (!(error instanceof CommandError)) throw error;
      const isMade = error instanceof NotCleared;
      status.failed({ isBackupMade: isMade });
      if (!isMade) stderr(`${new Date().toISOString()} no backup was made\n`);
      const { tellError } = await import('../cli/tell-error.ts');
      tellError(error, inv);
      failures = isMade ? 0 : failures + 1;
      make &&= !isMade;
    }
    const pauseMs = failures === 0 ? everyMs - (performance.now() - began) : Math.min(everyMs, retryMs * 2 ** (failures - 1));
    await pause(Math.max(0, pauseMs), stop);
  }
}

/**
 * Backs up every change, with a base from time to time. @returns whether nothing is missing at the
 * end
 */
async function continuously(inv: Invocation, everyMs: number, options: RunOptions, status: JobStatus): Promise<boolean> {
  const [{ runContinuous }, { tellError }, { RealClock }] = await Promise.all([
    import('./continuous/continuous.ts'),
    import('../cli/tell-error.ts'),
    import('../../host/real-clock.ts'),
  ]);
  const tell = (error: unknown): void => {
    if (!(error instanceof CommandError)) throw error;
    status.failed();
    stderr(`${new Date().toISOString()} `);
    tellError(error, inv);
  };
  return runContinuous(inv, {
    ...options,
    everyMs,
    tell,
    clock: new RealClock(),
    observe: (event) => status.observe(event),
    makeBase: async (line) => {
      let base: Entry | undefined;
      // The folder exists already, unless its disk is no longer mounted.
      await once(inv, { ...options, make: false, line, made: (entry) => (base = entry) }).catch((error: unknown) => {
        if (base === undefined) throw error;
        tell(error);
      });
      if (base === undefined) throw new TypeError('no base');
      status.backupMade(base);
      return base;
    },
  });
}

/** Runs until the signal. @returns the exit code */
async function asService(inv: Invocation, options: RunOptions): Promise<number> {
  const [{ checkServiceSettings }, { JobStatus }, { serveMetrics }, { RealClock }] = await Promise.all([
    import('./preflight.ts'),
    import('./job-status.ts'),
    import('./metrics-server.ts'),
    import('../../host/real-clock.ts'),
  ]);
  await checkServiceSettings(inv);
  const everyMs = inv.flags.duration('every') || baseEveryMs;
  const isContinuous = inv.flags.bool('continuous');
  const status = new JobStatus(new RealClock(), { everyMs, isContinuous });
  const closeMetrics = await serveMetrics(inv.flags.strings('listen-metrics-urls'), status);
  try {
    if (isContinuous) return (await continuously(inv, everyMs, options, status)) ? 0 : ExitCode.Error;
    await everySoOften(inv, everyMs, options, status);
    return 0;
  } finally {
    closeMetrics();
  }
}

/** Resolves early after the signal. Removes its listener, since a service calls this for years. */
async function pause(ms: number, stop: AbortSignal): Promise<void> {
  if (stop.aborted) return;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      stop.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    stop.addEventListener('abort', end);
  });
}

export const run: CommandSpec = {
  name: 'run',
  summary: 'Make a backup, or one every so often',
  about: [
    'Takes a snapshot from a member that is up to date, writes it to a place, reads it back as a restore would, and only then lists it there. What is interrupted is not listed, and its remains go away with a later backup.',
    'With --every it goes on until it is stopped. With --keep it removes old backups of the same cluster after each new one, never the new one itself: 24h keeps the newest one of each of the last 24 hours that have one, 7d of each of seven days, 4w of four weeks, 2y of two years.',
    'With --continuous it makes a whole backup, and then keeps every change of the cluster, so that `backup restore` brings back any moment. It goes on where another run ended, and makes a new whole backup each day, or as --every says.',
    'Each backup leaves a lease without keys in the cluster, which the next one revokes. By it a later backup proves that it contains this one, which may be removed only then.',
  ],
  examples: [
    { command: 'backup run --to=/mnt/backups', about: 'one backup, from any of the endpoints' },
    { command: 'backup run --to=s3://backups/etcd --s3-endpoint=https://s3.example.com', about: 'to a bucket' },
    { command: 'backup run --to=/mnt/backups --every=1h --keep=24h,7d,4w', about: 'as a service' },
    { command: 'backup run --to=/mnt/backups --continuous --keep=7d,4w', about: 'any moment of seven days, and four weeks' },
    { command: 'backup run --to=/mnt/backups --recipient=age1…', about: 'encrypted for a key that age-keygen made elsewhere' },
  ],
  flags: byName([
    ...encryptFlags,
    ...to,
    { name: 'continuous', type: 'bool', usage: 'go on, and keep every change, so that any moment can be restored' },
    { name: 'every', type: 'duration', value: 'TIME', usage: 'go on, with a backup every so often, such as 1h; 24h with --continuous' },
    { name: 'keep', type: 'strings', value: 'LIST', usage: 'which backups stay, such as 24h,7d,4w; all when not given' },
    {
      name: 'listen-metrics-urls',
      type: 'strings',
      value: 'URLS',
      usage: 'with --every or --continuous: serve /metrics, /readyz and /livez here, such as http://127.0.0.1:2382',
    },
    {
      name: 'silence',
      type: 'duration',
      default: '10m',
      usage: 'clear an unfinished backup after so long without a sign of life; the same for all that share the place',
    },
    {
      name: 'whole-every',
      type: 'duration',
      value: 'TIME',
      usage: 'store everything only so often, such as 24h, and in between what is new since then (members of tsetcd)',
    },
  ]),
  required: ['to'],
  async run(inv) {
    const { flags } = inv;
    if (inv.args.length > 0) throw badArgs('backup run takes no arguments: the place is given by --to');
    const everyMs = flags.duration('every');
    if (flags.given('every') && !(everyMs >= everyMinMs && everyMs <= everyMaxMs)) throw badArgs('--every is at least 1s and at most 596h');
    if (flags.duration('silence') < silenceMinMs) throw badArgs('--silence is at least 5s');
    if (flags.duration('whole-every') < 0) throw badArgs('--whole-every cannot be negative');
    const isService = flags.bool('continuous') || everyMs > 0;
    if (flags.given('listen-metrics-urls') && !isService) throw badArgs('--listen-metrics-urls requires --every or --continuous');
    const [backups, offline] = await Promise.all([import('./backups.ts'), import('../util/offline.ts')]);
    let rules: Rules;
    try {
      rules = backups.parseKeep(flags.strings('keep'));
    } catch (error) {
      throw failure(error, backups, offline);
    }
    inv.readEnvironment();
    const key = await encryptionOf(inv, backups);
    const stop = stopSignal();
    const options = { key, rules, stop, wholeEveryMs: flags.duration('whole-every'), make: true };
    if (isService) return asService(inv, options);
    await once(inv, options).catch((error: unknown) => {
      throw stop.aborted && !(error instanceof NotCleared)
        ? new CommandError(ExitCode.Interrupted, 'interrupted: no backup was made')
        : error;
    });
    return 0;
  },
};
