/** Ages a cluster's store with a seeded workload, keeps a model of it, and compares members with that model. */
import { KeyValue } from '../../../src/api/gen/mvccpb.ts';
import { Auth, KV, Lease, Maintenance, Watch } from '../../../src/api/gen/methods.ts';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { BoltReader } from '../../../src/store/bbolt/bolt-reader.ts';
import { BoltStore } from '../../../src/store/bbolt/bolt-store.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { Machine } from '../machine.ts';
import { type Rig, rootLogin } from './rig.ts';

const keyCount = 60;
const names = ['ann', 'bob'];
const digestBytes = 32;
const everyKey = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();
const show = (kv: Pick<KeyValue, 'modRevision' | 'lease'> & { readonly value: Uint8Array }): string =>
  `${kv.modRevision} ${kv.lease} ${text(kv.value)}`;

/** `wrong`: successful answers that differ from the model. `failed`: requests that reported an error. */
export interface Findings {
  readonly wrong: string[];
  readonly failed: string[];
}

export class History {
  revision = 1;
  compacted = 0;
  readonly keys = new Map<string, { readonly shown: string; readonly lease: bigint }>();
  readonly events: { readonly revision: number; readonly shown: string }[] = [];
  readonly leases = new Set<bigint>();
  /** Each user has a role of the same name, with one permission. */
  readonly users = new Map<string, { password: string; permission: number }>();

  async enableAuth(rig: Rig, via: Machine): Promise<void> {
    for (const { name, password } of [rootLogin, ...names.map((name) => ({ name, password: 'first' }))]) {
      await rig.call(via, Auth.userAdd, { name, password });
      await rig.call(via, Auth.roleAdd, { name });
      await rig.call(via, Auth.userGrantRole, { user: name, role: name });
      if (name === rootLogin.name) continue;
      await rig.call(via, Auth.roleGrantPermission, { name, perm: { permType: 0, key: Buffer.from(name) } });
      this.users.set(name, { password, permission: 0 });
    }
    await rig.call(via, Auth.authEnable, {});
    rig.hasAuth = true;
  }

  async write(rig: Rig, via: Machine, random: SeededRandom, steps: number): Promise<void> {
    const below = (n: number): number => random.u32() % n;
    for (let step = 0; step < steps; step++) {
      const [key, dice, lease] = [`k/${below(keyCount)}`, below(100), [...this.leases][below(12)] ?? 0n];
      const [name, user] = [...this.users][below(names.length)] ?? [];
      if (dice < 74) await this.put(rig, via, key, 'x'.repeat(below(20) === 0 ? 5000 : below(400)), lease);
      else if (dice < 86) await this.delete(rig, via, key);
      else if (dice < 90) this.leases.add((await rig.call(via, Lease.leaseGrant, { TTL: 100_000 })).ID);
      else if (dice < 93 && this.leases.delete(lease)) {
        await rig.call(via, Lease.leaseRevoke, { ID: lease });
        this.#delete([...this.keys].flatMap(([leased, kv]) => (kv.lease === lease ? leased : [])));
      } else if (name !== undefined && user !== undefined) {
        Object.assign(user, { password: `pw${100 + below(900)}`, permission: below(3) });
        await rig.call(via, Auth.userChangePassword, { name, password: user.password });
        const perm = { permType: user.permission as 0, key: Buffer.from(name) };
        await rig.call(via, Auth.roleGrantPermission, { name, perm });
      }
      // Let the store commit now and then.
      if (below(8) === 0) await rig.pass(120);
    }
  }

  async put(rig: Rig, via: Machine, key: string, text: string, lease = 0n): Promise<void> {
    const value = Buffer.from(`${text} at ${this.revision + 1}`);
    await rig.call(via, KV.put, { key: Buffer.from(key), value, lease });
    const shown = show({ modRevision: ++this.revision, lease, value });
    this.keys.set(key, { shown, lease });
    this.events.push({ revision: this.revision, shown: `${key} ${shown}` });
  }

  /** Deletes a key, or the keys in [key, end). */
  async delete(rig: Rig, via: Machine, key: string, end = ''): Promise<void> {
    await rig.call(via, KV.deleteRange, { key: Buffer.from(key), rangeEnd: Buffer.from(end) });
    this.#delete([...this.keys.keys()].filter((other) => other === key || (other > key && other < end)));
  }

  /** Returns the keys that a member answers wrongly, and those that it cannot read. Includes deleted keys. */
  async readEveryKey(rig: Rig, machine: Machine): Promise<Findings> {
    const found: Findings = { wrong: [], failed: [] };
    for (const key of new Set(this.events.map(({ shown }) => shown.split(' ', 1)[0] as string)))
      await rig.call(machine, KV.range, { key: Buffer.from(key), serializable: true }).then(
        ({ kvs: [kv] }) => (kv && show(kv)) === this.keys.get(key)?.shown || found.wrong.push(key),
        () => found.failed.push(key),
      );
    return found;
  }

  /** Whether the compactions so far have kept the row of a key's change at a revision. */
  isLiveRow(key: string, revision: number): boolean {
    const kept = this.events.findLast((e) => e.revision <= this.compacted && e.shown.startsWith(`${key} `));
    return revision >= this.compacted || (kept?.revision === revision && !kept.shown.endsWith(' 0 '));
  }

  #delete(keys: string[]): void {
    if (keys.length > 0) this.revision++;
    for (const key of keys.sort()) {
      this.keys.delete(key);
      this.events.push({ revision: this.revision, shown: `${key} ${this.revision} 0 ` });
    }
  }

  /** Compacts all but the newest `kept` revisions. */
  async compact(rig: Rig, via: Machine, kept: number): Promise<void> {
    this.compacted = this.revision - kept;
    await rig.call(via, KV.compact, { revision: this.compacted, physical: true });
  }

  /** Compares everything that a member answers. The watch comes first, since a read would start a repair. */
  async compare(rig: Rig, machine: Machine): Promise<Findings> {
    const found: Findings = { wrong: [], failed: [] };
    const same = (what: string, actual: unknown, expected: unknown): void => {
      if (String(actual) !== String(expected)) found.wrong.push(`${machine.name} ${what}`);
    };
    const checks = [this.#checkWatch, this.#checkKeys, this.#checkLeases, this.#checkUsers, this.#checkSnapshot];
    for (const check of checks)
      await check.call(this, rig, machine, same).catch((error: Error) => found.failed.push(error.message));
    return found;
  }

  async #checkWatch(rig: Rig, machine: Machine, same: Same): Promise<void> {
    const expected = this.events.flatMap(({ revision, shown }) => (revision > this.compacted ? shown : []));
    const seen: string[] = [];
    let isEnded = false;
    const createRequest = { ...everyKey, startRevision: this.compacted + 1 };
    const watched = rig.stream(machine, Watch.watch, { createRequest }, ({ events, canceled }) => {
      for (const { kv } of events) if (kv !== undefined) seen.push(`${text(kv.key)} ${show(kv)}`);
      isEnded = canceled;
      return canceled || events.at(-1)?.kv?.modRevision === this.revision;
    });
    const isSilent = await watched.then(
      () => false,
      (error: Error) => error.message === 'no answer',
    );
    same('watch', seen, expected.slice(0, seen.length));
    same('watch is silent', isSilent, false);
    await watched;
    if (isEnded) throw new Error('the watch was cancelled');
  }

  async #checkKeys(rig: Rig, machine: Machine, same: Same): Promise<void> {
    let failure: unknown;
    for (const key of new Set([...this.keys.keys(), ...Array.from({ length: keyCount }, (_, i) => `k/${i}`)]))
      await rig.call(machine, KV.range, { key: Buffer.from(key), serializable: true }).then(
        ({ kvs: [kv] }) => same(`key ${key}`, kv && show(kv), this.keys.get(key)?.shown),
        (error: unknown) => (failure = error),
      );
    if (failure !== undefined) throw failure as Error;
    const { count, header } = await rig.call(machine, KV.range, everyKey);
    same('count and revision', [count, header?.revision], [this.keys.size, this.revision]);
  }

  async #checkLeases(rig: Rig, machine: Machine, same: Same): Promise<void> {
    const { leases } = await rig.call(machine, Lease.leaseLeases, {});
    same('leases', leases.map(({ ID }) => ID).sort(), [...this.leases].sort());
  }

  async #checkUsers(rig: Rig, machine: Machine, same: Same): Promise<void> {
    same('authentication', (await rig.call(machine, Auth.authStatus, {})).enabled, this.users.size > 0);
    for (const [name, { password, permission }] of this.users) {
      const { perm } = await rig.call(machine, Auth.roleGet, { role: name });
      same(`permission of ${name}`, perm[0]?.permType, permission);
      await rig.call(machine, Auth.authenticate, { name, password }).catch((error: Error) => {
        if (!error.message.includes('invalid user ID or password')) throw error;
        same(`password of ${name}`, 'refused', 'accepted');
      });
    }
  }

  async #checkSnapshot(rig: Rig, machine: Machine, same: Same): Promise<void> {
    const chunks: Uint8Array[] = [];
    await rig.stream(machine, Maintenance.snapshot, {}, ({ blob }) => chunks.push(Buffer.from(blob)) < 0);
    const file = new MemoryDisk(rig.clock).open('snapshot', { write: true, create: true });
    file.write(Buffer.concat(chunks).subarray(0, -digestBytes), 0);
    const saved = new Map<string, string>();
    for (let rows = new BoltStore(new BoltReader(file)).rows(), row; (row = rows.next()) !== undefined;) {
      const kv = KeyValue.decode(row.value);
      if (row.tombstone) saved.delete(text(kv.key));
      else saved.set(text(kv.key), show(kv));
    }
    same('snapshot', [...saved].sort(), [...this.keys].map(([key, { shown }]) => [key, shown]).sort());
  }
}

type Same = (what: string, actual: unknown, expected: unknown) => void;
