// @module-tag long
// Member processes meet the accidents of `accident-table.ts` on a real network, and must survive what etcd survives.
// TSETCD_FULL=1 runs every row beside etcd, on Node and the compiled executable.
import { beforeAll, describe, expect, it } from 'vitest';
import { referenceProgram, scratch } from '../../support/member.ts';
import { accidents } from './accident-table.ts';
import { bundleScenario, hasNamespaces, isFull, prepareBuilds, runScenario } from './namespaces.ts';
import type { Programs } from './test-network.ts';

const etcd = referenceProgram('etcd');

const sample = [
  ['a learner with a mistyped address or port', 'http'],
  ['an update to a name with an en dash', 'https'],
  ['a lost route', 'http'],
  ['a first name server that answers SERVFAIL', 'https'],
];
const rows = isFull ? Object.keys(accidents).flatMap((row) => ['http', 'https'].map((s) => [row, s])) : sample;

describe.runIf(hasNamespaces && etcd !== undefined)('on a real network', () => {
  const temp = scratch();
  let scenario: string;
  let builds: Record<string, Programs>;

  beforeAll(async () => {
    scenario = await bundleScenario('accident-scenario.ts', temp.dir);
    builds = prepareBuilds(temp.dir);
  }, 1_200_000);

  const runRow = (row: string, scheme: string, programs: Programs, checksTools: boolean) =>
    runScenario(scenario, { row, scheme, programs, checksTools });

  const listKeys = (outcome: object, wanted: boolean): string[] =>
    Object.entries(outcome).flatMap(([what, isMet]) => (isMet === wanted ? what : []));

  it.concurrent.for(rows)('members survive %s, with %s', { timeout: 2_400_000 }, async ([row, scheme]) => {
    let reference;
    const askEtcd = () => (reference ??= runRow(row, scheme, { ...Object.values(builds)[0], server: [etcd] }, false));
    for (const [name, programs] of Object.entries(builds)) {
      const { survived, required, exited, logs } = await runRow(row, scheme, programs, true);
      expect({ name, exited, missed: listKeys(required, false) }, logs).toEqual({ name, exited: [], missed: [] });
      if (!isFull && listKeys(survived, false).length === 0) continue;
      const theirs = await askEtcd();
      const lost = listKeys(theirs.survived, true).filter((what) => survived[what] !== true);
      expect({ name, lost }, logs).toEqual({ name, lost: [] });
      const [here, there] = [survived, theirs.survived].map((outcome) => listKeys(outcome, false).join('; '));
      if (here !== '' || there !== '' || theirs.exited.length > 0)
        process.stderr.write(
          `${row}, ${scheme}: ${name} fails [${here}], etcd fails [${there}] and loses [${theirs.exited}]\n`,
        );
    }
  });
});
