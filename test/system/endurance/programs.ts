/** The long-running clients, and the rates that they may reach beside a fault. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, type ConnectOptions } from '../../../src/client/index.ts';
import { program } from '../../support/member.ts';
import type { Rates } from './measure.ts';

export interface Site {
  readonly dir: string;
  /** Has the root role. */
  readonly admin: Client;
  /** How the programs connect, as options and as flags. */
  readonly options: ConnectOptions & { readonly endpoints: readonly string[] };
  readonly flags: readonly string[];
  /** A member of another cluster. */
  readonly destination: { readonly endpoint: string; readonly client: Client };
  /** Free addresses, for the proxies. */
  readonly listen: { readonly proxy: string; readonly gateway: string };
  /** The bundle of `library-program.ts`. */
  readonly libraryProgram: string;
}

export interface Program {
  readonly words: (site: Site) => string[];
  readonly isReady: (site: Site, log: string) => boolean | Promise<boolean>;
  readonly needsTerminal?: boolean;
  /** Replaces the default bounds. */
  readonly ratesMax?: Partial<Rates>;
  /** Plays the program's own clients, once in each interval. */
  readonly visit?: (site: Site) => Promise<unknown>;
}

export const defaultRatesMax: Rates = { dials: 10, calls: 50, logBytes: 200 };

const command =
  (...words: string[]) =>
  ({ flags }: Site) => [program, ...flags, ...words];
const prints = (text: string) => (_: Site, log: string) => log.includes(text);
const hasKeys =
  (prefix: string, count = 1) =>
  async ({ admin }: Site) =>
    (await admin.list(prefix)).length >= count;
/** A child that ends with the command that started it. */
const child = ['--', 'sh', '-c', 'echo started; while kill -0 $PPID; do sleep 2; done'];

const library = (transport: string): Program => ({
  words: ({ libraryProgram, options }) => [libraryProgram, JSON.stringify({ ...options, transport })],
  isReady: prints('ready'),
  ratesMax: { calls: 500 },
});

const mirror = (name: string, ...more: string[]): Program => ({
  words: (site) =>
    command('make-mirror', '--prefix=data/', `--dest-prefix=${name}/`, ...more, site.destination.endpoint)(site),
  isReady: async ({ destination }) => (await destination.client.getText(`${name}/a`)) !== undefined,
});

const backup = (name: string, schedule: string): Program => ({
  words: command('backup', 'run', `--to=target/${name}`, schedule),
  isReady: prints('.db'),
});

const visitorCount = 40;

/** Clients that open a watch and make a call, and leave before long. */
const visit = (endpoint: string) =>
  Promise.all(
    Array.from({ length: visitorCount }, async (_, i) => {
      const client = connect({ endpoints: [endpoint], transport: 'builtin' });
      const signal = AbortSignal.timeout(300);
      const watcher = client.watch(i % 2 === 0 ? 'data/a' : `data/${performance.now()}`, { signal });
      await Promise.allSettled([watcher.ready, client.get('data/a', { signal })]);
      client.close();
    }),
  );

export const programs: Readonly<Record<string, Program>> = {
  'grpc-proxy': {
    words: ({ listen, options: { endpoints }, flags }) => [
      ...[program, 'grpc-proxy', 'start', `--listen-addr=${listen.proxy}`, `--endpoints=${endpoints.join()}`],
      ...flags.filter((flag) => /^--(cacert|cert|key)=/.test(flag)),
    ],
    isReady: prints('started gRPC proxy'),
    // Without a leader, it repeats each visitor's call until that visitor leaves.
    ratesMax: { dials: 30, calls: 10 * visitorCount },
    visit: ({ listen }) => visit(listen.proxy),
  },
  gateway: {
    words: ({ listen, options }) => [
      program,
      'gateway',
      'start',
      `--listen-addr=${listen.gateway}`,
      `--endpoints=${options.endpoints.join()}`,
    ],
    isReady: prints('ready to proxy'),
    // By the fast clock, a working member may seem silent, so the gateway logs its deactivation and activation.
    ratesMax: { dials: 30, logBytes: 1000 },
    visit: ({ listen }) => visit(listen.gateway),
  },
  'backup run --continuous': backup('continuous', '--continuous'),
  'backup run --every': backup('periodic', '--every=30s'),
  'make-mirror': mirror('plain'),
  'make-mirror --sync': mirror('synced', '--sync'),
  register: { words: command('register', 'service', 'a:1', '--ttl=60', ...child), isReady: hasKeys('service/') },
  render: {
    words: command('render', 'data/', '--template-file=template', '--to=target/rendered', '--watch'),
    isReady: ({ dir }) => existsSync(join(dir, 'target/rendered')),
  },
  exec: { words: command('exec', 'settings/', '--restart', ...child), isReady: prints('started') },
  // Its output is the screen.
  top: {
    words: command('top'),
    isReady: prints('leader'),
    needsTerminal: true,
    ratesMax: { dials: 12, logBytes: 2000 },
  },
  watch: { words: command('watch', 'settings/a', '--rev=1'), isReady: prints('PUT') },
  'lock, holding': { words: command('lock', 'free', '--ttl=3600', ...child), isReady: prints('started') },
  'lock, waiting': { words: command('lock', 'taken', '--ttl=3600'), isReady: hasKeys('taken/', 2) },
  'library on grpc-js': library('grpc-js'),
  'library on the builtin transport': library('builtin'),
};

/** Creates the keys and files that the programs expect. */
export async function prepareSite({ dir, admin }: Site): Promise<void> {
  for (const key of ['data/a', 'settings/a']) await admin.put(key, 'value');
  await admin.put('taken/1', 'rival', { ttl: 3600 });
  mkdirSync(join(dir, 'target'));
  writeFileSync(join(dir, 'template'), '{{getv "a" ""}}');
}
