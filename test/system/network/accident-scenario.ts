// Runs one row of the table, and prints its outcome. accidents.test.ts starts it in namespaces of its own.
import { accidents, Trial } from './accident-table.ts';
import { TestNetwork } from './test-network.ts';

const { row, scheme, programs, checksTools } = JSON.parse(process.argv[2]);
const trial = new Trial(await TestNetwork.create(programs, scheme), checksTools);
await accidents[row](trial).catch((error: Error) => {
  trial.required[`the row ends without ${error.stack}`] = false;
});
trial.noteExits();
const { survived, required, exited, network } = trial;
for (const m of network.machines) if (m.child !== undefined) console.error(`${m.name}: ${m.log.slice(-1500)}`);
// This is PID 1, so all other processes end with it.
process.stdout.write(JSON.stringify({ survived, required, exited: [...exited] }), () => process.exit(0));
