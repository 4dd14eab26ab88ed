// @module-tag long
// Both transports, a command, the gateway and the proxy meet the accidents of `dial-table.ts` beside etcd's Go client.
// TSETCD_FULL=1 runs every row on Node and the compiled executable, and prints the times.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { referenceProgram, scratch } from '../../support/member.ts';
import { dialAccidents } from './dial-table.ts';
import { clients, judge } from './dial-trial.ts';
import { bundleScenario, hasNamespaces, isFull, prepareBuilds, runScenario } from './namespaces.ts';

const [etcd, goWriter] = ['etcd', 'writer'].map((name) => referenceProgram(name));
const hasTools = ['nft', 'haproxy'].every((tool) => spawnSync(tool, ['-v']).status === 0);
/** How much later than etcd's client ours may recover, ms. The short form shares its machine with other tests. */
const marginMs = isFull ? 2000 : 15_000;

// The rows mostly wait.
vi.setConfig({ maxConcurrency: isFull ? 6 : 3 });

const sample = [
  ['a dropped SYN that stays dropped', 'http'],
  ['HAProxy with a frozen member', 'https'],
  ['a handshake of 3 s', 'http'],
  ['rotating answers, and a lost query', 'http'],
  ['a silent search domain, and another cluster in the next one', 'http'],
  ['another cluster at the former address, and failing name servers', 'http'],
];
const allRows = Object.entries(dialAccidents).flatMap(([row, { hasTlsForm }]) =>
  (hasTlsForm ? ['http', 'https'] : ['http']).map((scheme) => [row, scheme]),
);

describe.runIf(hasNamespaces && hasTools && etcd && goWriter)('while connecting', () => {
  const temp = scratch();
  const libraryWriter = join(import.meta.dirname, 'dial-writer.cjs');
  let scenario;
  let builds;

  beforeAll(async () => {
    scenario = await bundleScenario('dial-scenario.ts', temp.dir);
    builds = prepareBuilds(temp.dir);
  }, 1_200_000);

  it.concurrent.for(isFull ? allRows : sample)(
    'clients recover from %s, with %s',
    { timeout: 900_000 },
    async ([row, scheme]) => {
      const { isStricterThanEtcd } = dialAccidents[row];
      for (const [name, build] of Object.entries(builds)) {
        const programs = { ...build, server: [etcd], goWriter, libraryWriter };
        const outcome = await runScenario(scenario, { row, scheme, programs, waitsForJudge: isFull });
        const { recoveredMs, strayed, problems, logs } = outcome;
        const times = [judge, ...clients].map((client) => `${client} ${recoveredMs[client] ?? 'never'}`).join(', ');
        const summary = `${row}, ${scheme}, ${name}: ${times}; at the other cluster: [${strayed}]`;
        if (isFull) process.stderr.write(`${summary}\n`);
        const late = clients.filter((client) => !(recoveredMs[client] <= (recoveredMs[judge] ?? Infinity) + marginMs));
        const mayStray = strayed.includes(judge) && !isStricterThanEtcd;
        const wrong = clients.filter((client) => strayed.includes(client) && !mayStray);
        expect({ late, wrong, problems }, `${summary}\n${logs.slice(-4000)}`).toEqual({
          late: [],
          wrong: [],
          problems: [],
        });
      }
    },
  );
});
