// Times one bash script with etcdctl, and with the function of `shell --bash`, including its start. The compiled build
// needs `npm run compile`.
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { bin, commandFor, top } from '../members.mjs';

/** Three writes and two reads in each pass. At its end, the script saves the CPU time of its children and its helper. */
const script = String.raw`
  if [[ $1 == */etcdctl ]]; then kv() { "$ETCDCTL" "$@"; }; else eval "$("$@" shell --bash kv || echo exit 1)"; fi
  for ((i = 0; i < CALLS; i += 5)); do
    kv put "app/$i" "value $i"
    value=$(kv get "app/$i" --print-value-only)
    kv put app/last "$value"
    kv get app/ --prefix
    kv del "app/$i"
  done
  times >times
  cat /proc/"$_tsetcd_kv_pid"/task/*/schedstat >helper 2>/dev/null || true`;

async function runScript(words, { cwd, env }) {
  const beganMs = performance.now();
  // With a socket as its input, bash would read ~/.bashrc.
  const { stdout } = await promisify(execFile)('bash', ['--norc', '-ec', script, 'bash', ...words], { cwd, env });
  const ms = performance.now() - beganMs;
  const sum = (file, pattern, toMs) =>
    [...readFileSync(join(cwd, file), 'utf8').matchAll(pattern)].reduce((total, match) => total + toMs(match), 0);
  const shellMs = sum('times', /(\d+)m([\d.]+)s/g, ([, minutes, seconds]) => minutes * 60_000 + seconds * 1000);
  return { stdout, ms, cpuMs: shellMs + sum('helper', /^\d+/gm, ([ns]) => ns / 1e6) };
}

function createWorkload(calls, hasPassword) {
  let round = 0;
  return {
    only: 'etcd',
    tls: hasPassword,
    once: calls > 200,
    async run(members) {
      const etcdctl = join(bin, 'etcdctl');
      const compiled = join(top, 'packages/compiled/tsetcd');
      const programs = {
        etcdctl: [etcdctl],
        node: commandFor(),
        ...(existsSync(compiled) && { compiled: [compiled] }),
      };
      const { dir, endpoints } = members;
      const env = { PATH: process.env.PATH, HOME: dir, ETCDCTL: etcdctl, CALLS: calls, ETCDCTL_ENDPOINTS: endpoints };
      if (hasPassword) {
        env.ETCDCTL_CACERT = join(dir, 'pki/ca.crt');
        for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
          await promisify(execFile)(etcdctl, line.split(' '), { env });
        env.ETCDCTL_USER = 'root:secret';
      }
      const metrics = {};
      const outputs = new Set();
      const turns = Object.entries(programs);
      for (const [name, words] of round++ % 2 === 0 ? turns : turns.toReversed()) {
        const { stdout, ms, cpuMs } = await runScript(words, { cwd: dir, env });
        outputs.add(stdout);
        Object.assign(metrics, { [`${name} ms`]: ms, [`${name} CPU ms`]: cpuMs });
      }
      if (outputs.size > 1) throw new Error("the function's output differs from etcdctl's");
      for (const name of Object.keys(programs).slice(1))
        metrics[`${name} speed`] = metrics['etcdctl ms'] / metrics[`${name} ms`];
      return metrics;
    },
  };
}

export const scriptWorkloads = Object.fromEntries(
  [20, 200, 2000].flatMap((calls) => [
    [`scripts-${calls}`, createWorkload(calls, false)],
    [`scripts-${calls}-password`, createWorkload(calls, true)],
  ]),
);
