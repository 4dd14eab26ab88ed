// Replays recorded command lines in process, and compares our output with that of etcd's tools. Covers the scenarios
// that run one command at a time.
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { PasswordWorker } from '../../../src/host/password-worker.ts';
import { startMember } from '../../../src/server/embed.ts';
import { loadAreas, runsInProcess } from './corpus.ts';
import { ScenarioRun, type Programs } from './scenario.ts';
import { runCli } from '../../support/command-line.ts';

/** @param merged  runs the command lines as `tsetcd`; otherwise as `etcdctl` and `etcdutl` */
const programs = (merged: boolean): Programs => ({
  control: [],
  util: [],
  server: [],
  merged,
  inProcess: {
    async start(flags) {
      const values: Record<string, string> = {};
      const rest = [...flags];
      for (let flag = rest.shift()?.slice(2); flag !== undefined; flag = rest.shift()?.slice(2)) {
        const [, given = flag, value = rest.shift() ?? ''] = /^([^=]+)=(.*)$/.exec(flag) ?? [];
        values[given] = value;
      }
      const { name, 'data-dir': _inMemory, ...others } = values;
      const member = await startMember({ name, listen: others['listen-client-urls'], flags: others });
      return () => member.close();
    },
    async run(tool, args, { stdin, ...options }) {
      const { code, out, err } = await runCli(merged && tool === 'util' ? ['util', ...args] : args, {
        program: merged && tool !== 'etcdctl' ? 'tsetcd' : tool === 'util' ? 'etcdutl' : 'etcdctl',
        ...options,
        ...(stdin === undefined ? {} : { stdin }),
      });
      return { exit: code ?? -1, stdout: out, stderr: err };
    },
  },
});

// Mock bcrypt, which is slow and needs a worker thread from the built program.
const passwords = new Map<string, string>();
beforeAll(() => {
  vi.spyOn(PasswordWorker.prototype, 'hash').mockImplementation((password, _cost, done) => {
    passwords.set(`$2a$04$${password}`, password);
    done(undefined, `$2a$04$${password}`);
  });
  vi.spyOn(PasswordWorker.prototype, 'compare').mockImplementation((password, hash, done) =>
    done(undefined, passwords.get(hash) === password),
  );
});
afterAll(() => {
  vi.restoreAllMocks();
});

for (const { area, scenarios } of loadAreas()) {
  const some = scenarios.filter(runsInProcess).map((s) => [s.name, s] as const);
  if (some.length > 0)
    it.each(some)(`the CLI matches etcd's recorded output for ${area}: %s`, async (_name, scenario) => {
      for (const merged of [true, false]) {
        const run = new ScenarioRun(programs(merged), scenario, { settleMs: 0, certificates: () => ({}) });
        expect(await run.run(), merged ? 'as tsetcd' : 'as etcdctl').toEqual([]);
      }
    });
}
