// Single requests and watchers that make a member work a lot at once.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { etcdctl, last, tool } from './loads.mjs';
import { top } from './members.mjs';

const fill = (members, keys) => tool('load', [...members.toolFlags, 'fill', '-keys', String(keys)]);
/** Grows with each election. */
async function term(members) {
  const { out } = await etcdctl(members, 'endpoint', 'status', '-w', 'json');
  return Math.max(...JSON.parse(out).map((member) => member.Status.raftTerm));
}

/** So many watchers of one key on one stream, each of which has missed one event: until all have it. */
async function watchersBehind(members, watchers) {
  const { out } = await tool('load', [...members.toolFlags, 'watchers-behind', '-total', String(watchers)]);
  return { seconds: last(/seconds ([\d.]+)/, out) };
}

/** Workloads by name, as in workloads.mjs. `count` makes a number smaller for a quick run. */
export const muchAtOnce = (count) => ({
  // One request that deletes 300,000 keys.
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
  // One answer with 1,000,000 keys, and five in all.
  'one-answer': {
    once: true,
    async run(m) {
      await fill(m, count(1_000_000));
      const { out } = await tool('load', [...m.toolFlags, 'bigrange', '-keys', String(count(1_000_000))]);
      return { seconds: last(/median ([\d.]+)/, out) };
    },
  },
  'watchers-behind': { warm: (m) => watchersBehind(m, count(50_000)), run: (m) => watchersBehind(m, count(100_000)) },
  // A start that has to build the index again, by CPU time and by the clock. `--keys 10000000` for ten times as many.
  'index-rebuild': {
    bare: true,
    once: true,
    only: 'tsetcd',
    async run(m, { keys }) {
      const place = mkdtempSync(join(m.dir, 'rebuild-'));
      // Beside the workers that it starts.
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
