// Starts a new server for each replayed scenario: an in-process member with an in-memory disk (the default),
// `bin/tsetcd server`, or a real etcd.
import { join } from 'node:path';
import { startMember } from '../../../src/server/embed.ts';
import { command as program, freePorts, MemberProcess, scratch } from '../../support/member.ts';
import type { Address } from './replay.ts';

export interface RunningServer extends Address {
  /** Stops the server immediately and deletes its files. */
  stop(): Promise<void>;
  /** Returns the last lines of the server's log, to be shown when a test fails. */
  logTail(): string;
}

/**
 * Set TSETCD_REFERENCE to an etcd executable to test that server, or TSETCD_SPAWN=1 to run tsetcd as a child process.
 */
const reference = process.env['TSETCD_REFERENCE'] ?? '';
const command =
  reference !== '' ? [reference] : process.env['TSETCD_SPAWN'] === '1' ? [...program, 'server'] : undefined;

/** The minimum bcrypt cost, because these tests are not about password hashing. */
const bcryptCost = 4;

/** @param args  additional server flags, in the form `--name=value` */
export async function startServer(args: readonly string[] = []): Promise<RunningServer> {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  return command === undefined ? embedded(clientPort, peerPort, args) : spawned(command, clientPort, peerPort, args);
}

async function embedded(clientPort: number, peerPort: number, args: readonly string[]): Promise<RunningServer> {
  const peerUrl = `http://127.0.0.1:${peerPort}`;
  const fatal: string[] = [];
  const member = await startMember({
    name: 'default',
    listen: `http://127.0.0.1:${clientPort}`,
    flags: {
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': `default=${peerUrl}`,
      'bcrypt-cost': bcryptCost,
      ...Object.fromEntries(args.map((a) => a.replace(/^--/, '').split('=', 2) as [string, string])),
    },
    onFatal: (error) => fatal.push(error.stack ?? error.message),
  });
  return { host: '127.0.0.1', clientPort, peerUrl, logTail: () => fatal.join('\n'), stop: () => member.close() };
}

async function spawned(
  command: readonly string[],
  clientPort: number,
  peerPort: number,
  args: readonly string[],
): Promise<RunningServer> {
  const { dir, remove } = scratch();
  const flags = ['--unsafe-no-fsync', '--log-level=error', `--bcrypt-cost=${bcryptCost}`, ...args];
  const member = new MemberProcess({ command, dataDir: join(dir, 'data'), clientPort, peerPort, args: flags });
  member.spawn();
  return {
    host: '127.0.0.1',
    clientPort,
    peerUrl: `http://127.0.0.1:${peerPort}`,
    logTail: () => member.log.trim().split('\n').slice(-5).join('\n'),
    stop: () => member.stop('SIGKILL').then(remove),
  };
}
