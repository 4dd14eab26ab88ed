// Workloads in which one request, or a group of watchers, gives a member a large amount of work at once.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { etcdctl, last, tool } from './loads.mjs';
import { top } from './members.mjs';

const fill = (members, keys) => tool('load', [...members.toolFlags, 'fill', '-keys', String(keys)]);
/** Returns the highest raft term among the members. An increase shows that an election took place. */
async function term(members) {
  const { out } = await etcdctl(members, 'endpoint', 'status', '-w', 'json');
  return Math.max(...JSON.parse(out).map((member) => member.Status.raftTerm));
}

/** Opens many watchers of one key on one stream, each one event behind, and measures the time until all catch up. */
async function watchersBehind(members, watchers) {
  const { out } = await tool('load', [...members.toolFlags, 'watchers-behind', '-total', String(watchers)]);
  return { seconds: last(/seconds ([\d.]+)/, out) };
}

/** Returns this file's workloads by name. `count` scales an operation count down for quick runs. */
export const muchAtOnce = (count) => ({
  // Deletes 300,000 keys with a single request.
  'delete-many': {
    members: 3,
    once: true,
    async run(m) {
      await fill(m, count(300_000));
      const before = await term(m);
      const begun = performance.now();
      await etcdctl(m, 'del', '', '--from-key', '--command-timeout=60s');
      const seconds = (performance.now() - begun) / 1000;
      return { seconds, elections: (await term(m)) - before };
    },
  },
  // Reads 1,000,000 keys in a single response, five times.
  'one-answer': {
    once: true,
    async run(m) {
      await fill(m, count(1_000_000));
      const { out } = await tool('load', [...m.toolFlags, 'bigrange', '-keys', String(count(1_000_000))]);
      return { seconds: last(/median ([\d.]+)/, out) };
    },
  },
  'watchers-behind': { warm: (m) => watchersBehind(m, count(50_000)), run: (m) => watchersBehind(m, count(100_000)) },
  // Measures the CPU and wall-clock time of a start that rebuilds the index. `--keys 10000000` uses ten times the
  // default number of keys.
  'index-rebuild': {
    bare: true,
    once: true,
    only: 'tsetcd',
    async run(m, { keys }) {
      const place = mkdtempSync(join(m.dir, 'rebuild-'));
      // The bundle must be in dist/ to find its worker scripts.
      const outfile = join(top, 'dist/index-rebuild.mjs');
      try {
        await build({
          entryPoints: [join(top, 'test/bench/index-rebuild.ts')],
          outfile,
          bundle: true,
          platform: 'node',
          format: 'esm',
        });
        return JSON.parse(execFileSync(process.execPath, [outfile, String(keys), place]).toString());
      } finally {
        rmSync(place, { recursive: true });
        rmSync(outfile, { force: true });
      }
    },
  },
});
