/** A single member on a simulated disk and clock. It runs until it is stopped or its machine crashes. */
import { type Disk, DiskError } from '../../../../src/base/disk.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { Client } from '../../../../src/client/index.ts';
import { SimpleTokenProvider } from '../../../../src/server/auth/simple-tokens.ts';
import { startServer } from '../../../../src/server/server.ts';
import { SimCrash, SimDisk } from '../../../simulation/sim-disk.ts';
import { FakeClock, whileAlive } from '../../../support/fake-clock.ts';
import { configFromArgs } from './harness.ts';
import type { RunningServer } from '../../../../src/server/server-types.ts';

/** Simulates overlayfs, on which directories from the container image cannot be renamed. */
export class ImageDisk extends SimDisk {
  readonly #image = new Set<string>();

  /** Marks the existing directories under `path` as part of the image. */
  freeze(path: string): void {
    if (this.stat(path)?.isDirectory !== true) return;
    this.#image.add(path);
    for (const name of this.list(path)) this.freeze(`${path}/${name}`);
  }

  override rename(from: string, to: string): void {
    if (this.#image.has(from)) throw new DiskError({ code: 'EXDEV', op: 'rename', path: from });
    super.rename(from, to);
  }

  override removeTree(path: string): void {
    super.removeTree(path);
    this.#image.delete(path);
  }
}

/**
 * Wraps `disk` so that it is usable only until the next simulated crash. A crashed member's error handlers still run,
 * and must not change the files that the next start reads.
 */
function untilCrash(disk: SimDisk): Disk {
  const { epoch } = disk;
  return new Proxy(disk, {
    get(_disk, name) {
      const member: unknown = Reflect.get(disk, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown => {
        if (disk.epoch !== epoch) throw new SimCrash();
        return Reflect.apply(member, disk, args);
      };
    },
  });
}

export class SimMember {
  readonly clock = new FakeClock();
  readonly disk: ImageDisk;
  #server: RunningServer | undefined;
  #client: Client | undefined;

  constructor(seed: number) {
    this.disk = new ImageDisk({ clock: this.clock, random: new SeededRandom(seed) });
  }

  /** Starts the member. Returns false if the machine crashes before it serves, and throws if the start is rejected. */
  async start(options: { readonly args?: readonly string[]; readonly log?: Log } = {}): Promise<boolean> {
    const { disk } = this;
    const { epoch } = disk;
    const clock = whileAlive(this.clock, () => disk.epoch === epoch);
    const random = new SeededRandom(epoch + 1);
    this.#server = await this.#until(() =>
      startServer({
        config: configFromArgs(options.args),
        disk: untilCrash(disk),
        clock,
        random,
        log: options.log ?? silentLog,
        hasher: {
          hash: (_p, _c, done) => done(undefined, ''),
          compare: (_p, _h, done) => done(undefined, false),
          close() {},
        },
        tokens: new SimpleTokenProvider({ clock, random, ttlMs: 300_000 }),
        runtime: { name: 'test', os: 'linux', arch: 'amd64', cpus: 1, argv: [] },
        listen: false,
        databaseFile: true,
        upgradesEtcd: true,
        onFatal: () => undefined,
      }),
    );
    const server = this.#server;
    if (server !== undefined) this.#client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
    return server !== undefined;
  }

  /** Resolves once the put is acknowledged. */
  async put(key: string, value: string): Promise<void> {
    await this.#until(() => (this.#client as Client).put(Buffer.from(key), Buffer.from(value)));
  }

  async get(key: string): Promise<string | undefined> {
    return await this.#until(() => (this.#client as Client).getText(Buffer.from(key)));
  }

  /** Stops the member. Returns false if the machine crashes during the shutdown. */
  async stop(): Promise<boolean> {
    const server = this.#server as RunningServer;
    this.#client?.close();
    this.#server = this.#client = undefined;
    return (await this.#until(() => server.stop().then(() => true))) === true;
  }

  /** Advances the clock until `work` finishes. Returns undefined if the machine crashes first. */
  async #until<T>(work: () => Promise<T>): Promise<T | undefined> {
    const { disk, clock } = this;
    const { epoch } = disk;
    let outcome: { readonly value: T } | { readonly error: unknown } | undefined;
    work().then(
      (value) => (outcome = { value }),
      (error: unknown) => (outcome = { error }),
    );
    for (let turns = 1; outcome === undefined && disk.epoch === epoch; turns++) {
      // Lazily imported modules need the real event loop to load.
      if (turns % 64 === 0) await new Promise((resolve) => setImmediate(resolve));
      for (let i = 0; i < 4; i++) await Promise.resolve();
      try {
        clock.step();
      } catch (error) {
        if (!(error instanceof SimCrash)) throw error;
      }
    }
    // Let the member's pending promise callbacks finish.
    for (let i = 0; i < 20; i++) await Promise.resolve();
    if (disk.epoch !== epoch || outcome === undefined) return undefined;
    if ('error' in outcome) throw outcome.error;
    return outcome.value;
  }
}
