// Times each chore of the scripting guide beside the shortest correct bash script for etcdctl, alone and with four
// callers. Scripts parse with bash's builtins, so that only the client's processes count. The compiled build needs
// `npm run compile`.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { library } from '../loads.mjs';
import { bin, commandFor, top } from '../members.mjs';

/**
 * `ctl` is the client, `$p` a prefix that all callers share, `$me` the caller's own, and `$i` the number of its call.
 * `prepare` runs untimed for each call. `check` tells whether the calls, `n` by each caller, have done their work.
 */
const chores = {
  default: {
    etcdctl: String.raw`ctl txn <<<$'version("'$me$i$'") = "0"\n\nput '$me$i$' fast\n\n'`,
    tsetcd: 'ctl put $me$i fast --if-absent --conflict-exit-code 0',
    check: ({ values, calls }) => values.length === calls,
  },
  swap: {
    seed: (callers) => callers.map((me) => [`${me}live`, '0']),
    etcdctl: String.raw`[[ $(ctl txn <<<$'value("'$me$'live") = "'$((i - 1))$'"\n\nput '$me$'live '$i$'\n\n') == SUCCESS* ]]`,
    tsetcd: 'ctl put "$me"live $i --if-value $((i - 1))',
    check: ({ values, n }) => values.every((value) => value === `${n}`),
  },
  counter: {
    weight: 2,
    etcdctl: String.raw`
      while :; do
        pair=$(ctl get $p -w fields) revision=0 next=1
        if [[ $pair =~ ModRevision\"\ :\ ([0-9]+).*Value\"\ :\ \"([0-9]+) ]]; then
          revision=${'${BASH_REMATCH[1]}'} next=$((BASH_REMATCH[2] + 1))
        fi
        result=$(ctl txn <<<$'mod("'$p'") = "'$revision$'"\n\nput '$p' '$next$'\n\n')
        [[ $result != SUCCESS* ]] || break
      done`,
    tsetcd: 'ctl put $p --add 1',
    check: ({ values, calls }) => values[0] === `${calls}`,
  },
  wait: {
    seed: (_, prefix) => ['a', 'b', 'c'].map((name) => [prefix + name, '']),
    etcdctl: String.raw`until [[ $(ctl get $p --prefix --count-only -w fields) =~ Count\"\ :\ ([0-9]+) ]] && ((BASH_REMATCH[1] >= 3)); do sleep 1; done`,
    tsetcd: 'ctl wait $p --prefix --min-keys 3 --for 1m',
  },
  health: {
    etcdctl: 'until ctl endpoint health; do sleep 1; done',
    tsetcd: 'ctl endpoint health --wait 1m',
  },
  // All callers try each job, so with four of them, one runs it and three skip it.
  once: {
    etcdctl: String.raw`ctl lock $p$i -- bash -ec '
      last=$(ctl get $0 --print-value-only)
      ((EPOCHSECONDS - last < 3240)) || { /bin/true; ctl put $0 $EPOCHSECONDS; }' $p$i.last-run`,
    tsetcd: 'ctl lock $p$i --once-per 1h -- /bin/true',
    check: ({ values, n }) => values.length === n,
  },
  // The review is not timed. For etcdctl, it has produced a transaction with a guard for each key.
  apply: {
    prepare: {
      etcdctl: String.raw`printf 'mod("%s") = "0"\n\nput %s db\n\n\n' $me$i $me$i >$file`,
      tsetcd: String.raw`echo "$me$i: db" >$file.yaml; ctl apply -f $file.yaml --dry-run -w 'jsonpath={.plan}' >$file`,
    },
    etcdctl: '[[ $(ctl txn <$file) == SUCCESS* ]]',
    tsetcd: 'ctl apply -f $file.yaml --if-plan "$(<$file)"',
    check: ({ values, calls }) => values.length === calls,
  },
};

const quoteWords = (words) => words.map((word) => `'${word.replaceAll("'", String.raw`'\''`)}'`).join(' ');

/** Returns the time of all calls divided by their number, ms. */
async function measureMs({ members, client, name, words, chore, callerCount, calls, prefix }) {
  const dialect = name === 'etcdctl' ? name : 'tsetcd';
  const n = Math.ceil(calls / callerCount);
  const callers = Array.from({ length: callerCount }, (_, i) => `${prefix}${i}/`);
  const cwd = join(members.dir, prefix);
  mkdirSync(cwd, { recursive: true });
  const runCallers = (body) =>
    Promise.all(
      callers.map((me, caller) => {
        const script = `ctl() { ${quoteWords(words)} "$@"; }; export -f ctl
          for ((i = 1; i <= ${n}; i++)); do file=${caller}-$i\n${body}\ndone`;
        const env = { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: members.endpoints, p: prefix, me };
        // With a socket as its input, bash would read ~/.bashrc.
        return promisify(execFile)('bash', ['--norc', '-ec', script], { cwd, env, timeout: 600_000 });
      }),
    );
  for (const [key, value] of chore.seed?.(callers, prefix) ?? []) await client.put(key, value);
  if (chore.prepare !== undefined) await runCallers(chore.prepare[dialect]);
  const beganMs = performance.now();
  await runCallers(chore[dialect]);
  const ms = (performance.now() - beganMs) / (n * callerCount);
  const values = (await client.get(prefix, { prefix: true })).kvs.map(({ value }) => Buffer.from(value).toString());
  if (chore.check?.({ values, n, calls: n * callerCount }) === false) throw new Error(`${prefix} has wrong results`);
  return ms;
}

export const choresWorkload = (count) => ({
  only: 'tsetcd',
  async run(members) {
    const compiled = join(top, 'packages/compiled/tsetcd');
    const programs = { etcdctl: [join(bin, 'etcdctl')], node: commandFor() };
    if (existsSync(compiled)) programs.compiled = [compiled];
    const client = library().connect({ endpoints: members.endpoints.split(',') });
    const metrics = {};
    try {
      for (const [title, chore] of Object.entries(chores))
        for (const callerCount of [1, 4]) {
          const label = `${title} x${callerCount}`;
          const calls = count(40) * (chore.weight ?? 1);
          for (const [name, words] of Object.entries(programs)) {
            const prefix = `${title}-${callerCount}-${name}/`;
            const options = { members, client, name, words, chore, callerCount, calls, prefix };
            metrics[`${label} ${name} ms`] = await measureMs(options);
          }
          metrics[`${label} compiled ratio`] = metrics[`${label} compiled ms`] / metrics[`${label} etcdctl ms`];
        }
      return metrics;
    } finally {
      client.close();
    }
  },
});
