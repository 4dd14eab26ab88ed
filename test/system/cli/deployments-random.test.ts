// Runs deployments and reverts on three members, beside other writers, leader changes and lost responses. A watcher's
// events are the record against which each command's status is checked.
// @module-tag long
import { once } from 'node:events';
import { connect as connectTcp, createServer } from 'node:net';
import { beforeAll, expect, it } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import { EventType } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { runCli } from '../../support/command-line.ts';
import { jsonErrors, parseFailure } from '../../support/error-reason.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { until } from '../../support/wait.mjs';

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
});

/** The values of keys; undefined for a deleted one. */
type Pairs = Record<string, string | undefined>;

interface Fault {
  /** Runs after the plan was made, before its write reaches the member. */
  readonly beforeWrite: () => Promise<void>;
  /** If set, the response is lost, and the connection is closed after this has run. */
  readonly afterWrite: (() => Promise<void>) | undefined;
}

/** Only the values of deployments contain this, so a request with it is a plan's write. */
const marker = 'release-';

async function startRelay(endpoint: string, takeFault: () => Fault | undefined): Promise<string> {
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connectTcp({ port: Number(endpoint.split(':').at(-1)), host: '127.0.0.1', noDelay: true });
    const close = (): void => [near, far].forEach((socket) => socket.destroy());
    let losesResponses = false;
    far.on('error', close).on('data', (chunk) => losesResponses || near.write(chunk));
    void near
      .forEach(async (chunk) => {
        const fault = chunk.includes(marker) ? takeFault() : undefined;
        await fault?.beforeWrite();
        losesResponses ||= fault?.afterWrite !== undefined;
        far.write(chunk);
        void fault?.afterWrite?.().then(close);
      })
      .then(close, close);
  }).listen(0, '127.0.0.1');
  atTestEnd(() => void relay.close());
  await once(relay, 'listening');
  return `127.0.0.1:${relay.address().port}`;
}

const findChanges = (from: Pairs, to: Pairs, keys = Object.keys({ ...from, ...to })): Pairs =>
  Object.fromEntries(keys.filter((key) => from[key] !== to[key]).map((key) => [key, to[key]]));

const seeds = Array.from(
  { length: process.env['TSETCD_FULL'] === '1' ? 40 : 2 },
  (_, i) => Number(process.env['TSETCD_SEED'] ?? 0) + i,
);

it.each(seeds)(
  'each command writes its whole plan as one revision, or nothing, and says which (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const pick = <T>(items: readonly T[]): T => items[Math.floor(random.float() * items.length)];
    const root = `${seed}/`;
    const client = cluster.client(cluster.member(0));

    const revisions = new Map<number, Pairs>();
    const watch = client.watch(root, { prefix: true, startRevision: 1 });
    atTestEnd(() => watch.cancel());
    void (async () => {
      for await (const { events } of watch)
        for (const { type, kv } of events)
          revisions.getOrInsert(kv.modRevision, {})[utf8Text(kv.key).slice(root.length)] =
            type === EventType.DELETE ? undefined : utf8Text(kv.value);
    })();
    const stateAt = (revision: number): Pairs =>
      Object.assign({}, ...[...revisions].filter(([at]) => at <= revision).map(([, pairs]) => pairs));

    const foreignRevisions = new Set<number>();
    let foreignWrites = 0;
    const writeAsOther = async (key: string): Promise<number> => {
      const { header } = await client.put(root + key, `other-${foreignWrites++}`);
      foreignRevisions.add(header.revision);
      return header.revision;
    };
    /** Returns a revision up to which the watcher has seen everything. */
    const catchUp = async (): Promise<number> => {
      const revision = await writeAsOther(pick(['web/canary/weight', 'team/x']));
      await until('the watcher', () => revisions.has(revision));
      return revision;
    };
    const moveLeader = async (): Promise<void> => {
      const leader = await cluster.leader();
      await cluster.moveLeader(pick(cluster.members.filter((member) => member !== leader)));
    };

    let fault: Fault | undefined;
    const endpoint = await startRelay(cluster.member(1).endpoint, () => {
      const taken = fault;
      fault = undefined;
      return taken;
    });
    const run = (line: string, stdin?: string) =>
      runCli([jsonErrors, ...line.split(' '), '-w', 'json'], {
        env: { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_NAMESPACE: root, ETCDCTL_COMMAND_TIMEOUT: '30s' },
        stdin,
      });

    const deployments: { revision: number; undo: string }[] = [];
    const faults = ['none', 'conflict', 'leader change', 'lost response', 'lost response and leader change'];
    const outcomes = new Set<string>();
    for (let step = 0; step < 20; step++) {
      const kind = faults[step % faults.length];
      const reverted = step % 2 === 1 ? deployments.at(pick([-1, -1, -1, -2])) : undefined;
      if (reverted !== undefined && random.float() < 0.25)
        await writeAsOther(pick(Object.keys(revisions.get(reverted.revision))));
      const start = await catchUp();
      const before = stateAt(start);
      // Above 128 operations, a plan needs a nested transaction.
      const names = Array.from({ length: pick([6, 300]) }, (_, i) => `${i % 2 === 0 ? 'shop' : 'web'}/${i}`);
      const wanted = Object.fromEntries(
        names.filter((_, i) => i < 2 || random.float() < 0.8).map((name) => [name, `${marker}${step}`]),
      );
      const keys = Object.keys(reverted === undefined ? { ...before, ...wanted } : revisions.get(reverted.revision));
      const target = reverted === undefined ? wanted : stateAt(reverted.revision - 1);
      const plan = findChanges(
        before,
        target,
        keys.filter((key) => !/^(web\/canary|team)\//.test(key)),
      );
      const hasChangedSince =
        reverted !== undefined &&
        Object.keys(plan).some((key) => before[key] !== revisions.get(reverted.revision)[key]);

      let isContested = false;
      const findOwn = (): [number, Pairs][] => [...revisions].filter(([at]) => at > start && !foreignRevisions.has(at));
      fault = {
        async beforeWrite() {
          await catchUp();
          isContested = kind === 'conflict';
          if (isContested) await writeAsOther(pick(Object.keys(plan)));
          if (kind === 'leader change') await moveLeader();
        },
        afterWrite: kind.startsWith('lost')
          ? async () => {
              await until('the write', () => findOwn().length > 0);
              await catchUp();
              if (kind.endsWith('leader change')) await moveLeader();
            }
          : undefined,
      };
      const result = await (reverted === undefined
        ? run('apply -f - --format json --prune shop/ --prune web/ --except web/canary/', JSON.stringify(wanted))
        : run(reverted.undo.replace(/^.*?tsetcd /, '')));
      const wasHit = fault === undefined;
      fault = undefined;
      await catchUp();

      const context = `step ${step}, ${kind}: ${result.stdout}${result.stderr}`;
      if (hasChangedSince || isContested) {
        const reason = hasChangedSince ? 'changedSince' : 'keyChanged';
        expect(parseFailure(result), context).toMatchObject({ code: 1, reason });
        expect(findOwn(), context).toEqual([]);
        outcomes.add('refused');
        continue;
      }
      expect(result.code, context).toBe(0);
      const { revision, undo } = JSON.parse(result.stdout);
      expect(findOwn(), context).toStrictEqual(Object.keys(plan).length === 0 ? [] : [[revision, plan]]);
      if (reverted === undefined) deployments.push({ revision, undo });
      else outcomes.add('reverted');
      if (wasHit) outcomes.add(kind);
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(['refused', 'reverted', ...faults.slice(2)]));
    await cluster.converged();
  },
);
