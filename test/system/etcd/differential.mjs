#!/usr/bin/env node
// Sends the same seeded random calls to etcd and tsetcd, and compares the complete responses.
//
//     node test/system/etcd/differential.mjs [--seed N] [--runs N] [--steps N] [--reports N] [--only data|lives|cluster|auth|session|gateway]
//
// `lives`: tsetcd runs with small store limits, is killed or stopped every few calls, and may lose its index.
// `cluster`: three tsetcd members act as one target, and catch up by snapshots.
// Each run has its own servers. At the first run that differs, prints the difference and exits with status 1.
import { parseArgs } from 'node:util';
import { sleep } from '../../support/wait.mjs';
import { authRun } from './differential/auth-run.mjs';
import { difference, Normaliser } from './differential/compare.mjs';
import { dataRun } from './differential/data-run.mjs';
import { gatewayRun } from './differential/gateway-run.mjs';
import { restartRun } from './differential/restart-run.mjs';
import { RestartingCluster } from './differential/restarting-cluster.mjs';
import { Rng } from './differential/random.mjs';
import { startServer } from './differential/servers.mjs';
import { sessionRun } from './differential/session-run.mjs';
import { makeSmallProgram, removeSmallProgram } from './differential/small-program.mjs';
import { Target } from './differential/target.mjs';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    reports: { type: 'string', default: '10' },
    runs: { type: 'string', default: '1' },
    steps: { type: 'string', default: '500' },
    only: { type: 'string' },
  },
});
/** The number of tsetcd members in the two modes that restart members, `lives` and `cluster`. */
const members = { lives: 1, cluster: 3 };
const kinds = {
  data: dataRun,
  lives: restartRun,
  cluster: restartRun,
  auth: authRun,
  session: sessionRun,
  gateway: gatewayRun,
};
const reportsMax = Number(values.reports);

class Pair {
  targets;
  calls = 0;
  reports = 0;
  #servers;
  #normalisers;
  #recent = [];

  constructor(servers) {
    this.#servers = servers;
    this.targets = servers.map((s) => (s instanceof RestartingCluster ? s : new Target(s)));
    // Restarts and elections raise the raft term, so it cannot be compared in runs with restarts.
    const leftOut = servers.some((s) => s instanceof RestartingCluster) ? ['raft_term'] : [];
    this.#normalisers = servers.map((s) => new Normaliser({ [s.peerUrl]: 'the peer URL' }, leftOut));
  }

  get theirs() {
    return this.targets[0];
  }

  get ours() {
    return this.targets[1];
  }

  /** Member IDs depend on the ports, so map each server's ID to the same placeholder. */
  async learnIds() {
    const lists = await Promise.all(this.targets.map((t) => t.unary('Cluster/MemberList', {})));
    lists.forEach((l, i) => this.#normalisers[i].learn(l.reply.members[0].ID, 'the member'));
  }

  note(name, message) {
    this.calls++;
    this.#recent.push(`${name} ${shown(message)}`);
    if (this.#recent.length > 8) this.#recent.shift();
  }

  differ(a, b) {
    return difference(this.#normalisers[0].of(a), this.#normalisers[1].of(b));
  }

  report(name, message, d) {
    this.reports++;
    if (this.reports > reportsMax) return;
    console.log(
      `DIFFERENCE in ${name} ${shown(message)}\n  at ${d.path}\n  etcd:   ${shown(d.reference)}\n  tsetcd: ${shown(d.ours)}`,
    );
    if (this.reports === 1) console.log(`  before it:\n    ${this.#recent.join('\n    ')}`);
  }

  #check(name, message, [a, b]) {
    const d = this.differ(a, b);
    if (d !== undefined) this.report(name, message, d);
    for (const s of this.#servers)
      if (!s.alive) throw new Error(`${s.kind} has ended after ${name} ${shown(message)}:\n${s.logTail()}`);
    return a;
  }

  async unary(name, message, { token, drop = [], sort } = {}) {
    this.note(name, message);
    const answers = await Promise.all(this.targets.map((t, i) => t.unary(name, message, token?.[i])));
    for (const a of answers) for (const field of drop) if (a.reply !== undefined) delete a.reply[field];
    // Sort this field, since its order is unspecified.
    for (const a of answers) a.reply?.[sort]?.sort();
    return this.#check(name, message, answers);
  }

  async collect(name, message) {
    this.note(name, message);
    return this.#check(name, message, await Promise.all(this.targets.map((t) => t.collect(name, message))));
  }

  /**
   * Runs `fn` against each server, and compares the results.
   * @param endsMs  if the results differ, retry after this delay, since a lease may expire earlier on one server
   */
  async each(name, message, fn, endsMs = 0) {
    this.note(name, message);
    let answers = await Promise.all(this.#servers.map(fn));
    if (endsMs > 0 && this.differ(...answers) !== undefined) {
      await sleep(endsMs);
      answers = await Promise.all(this.#servers.map(fn));
    }
    return this.#check(name, message, answers);
  }

  /** Opens a stream on both servers, and compares their first responses. */
  async firstOf(name, message) {
    this.note(name, message);
    const answers = await Promise.all(
      this.targets.map(async (t) => {
        const stream = t.stream(name);
        stream.send(message);
        await stream.until(() => stream.messages.length > 0);
        stream.cancel();
        return stream.messages[0] ?? stream.end ?? 'no answer';
      }),
    );
    return this.#check(name, message, answers);
  }

  /** Logs in on both servers and returns the two tokens, or undefined if the login fails. */
  async tokens(name, password) {
    this.note('Auth/Authenticate', { name, password });
    const answers = await Promise.all(this.targets.map((t) => t.unary('Auth/Authenticate', { name, password })));
    const tokens = answers.map((a) => a.reply?.token);
    for (const a of answers) if (a.reply !== undefined) a.reply.token = 'a token';
    this.#check('Auth/Authenticate', { name, password }, answers);
    return tokens.includes(undefined) ? undefined : tokens;
  }

  close() {
    for (const t of this.targets) t.close();
  }
}

/** Reports truncate each request to this many characters. The seed reproduces the full request. */
const shownMax = 600;
const shown = (message) =>
  `${JSON.stringify(message, (_, v) => (v?.type === 'Buffer' ? Buffer.from(v.data).toString('latin1').slice(0, 60) : v))}`.slice(
    0,
    shownMax,
  );

let failed = false;
let smallProgram;
const first = Number(values.seed);
for (let seed = first; seed < first + Number(values.runs) && !failed; seed++) {
  for (const [kind, run] of Object.entries(kinds)) {
    if (values.only !== undefined && values.only !== kind) continue;
    const rng = new Rng(seed * 31 + kind.length);
    const flags = kind === 'data' && rng.chance(0.3) ? ['--max-txn-ops=4'] : [];
    if (kind in members) smallProgram ??= await makeSmallProgram();
    const servers = await Promise.all([
      startServer('etcd', flags),
      kind in members
        ? RestartingCluster.start({ members: members[kind], program: smallProgram, rng: new Rng(seed) })
        : startServer('tsetcd', flags),
    ]);
    const pair = new Pair(servers);
    try {
      if (!(kind in members)) await pair.learnIds();
      await run(pair, rng, kind === 'session' ? Math.ceil(Number(values.steps) / 4) : Number(values.steps));
    } catch (error) {
      console.log(error.stack);
      pair.reports++;
    } finally {
      pair.close();
      await Promise.all(servers.map((s) => s.remove()));
    }
    console.log(`seed ${seed} ${kind}: ${pair.calls} calls, ${pair.reports} differences`);
    failed ||= pair.reports > 0;
  }
}
if (smallProgram !== undefined) removeSmallProgram(smallProgram);
process.exit(failed ? 1 : 0);
