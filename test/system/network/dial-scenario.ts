// Runs one row of `dial-table.ts`, and prints its outcome. dial.test.ts starts it in namespaces of its own.
import { dialAccidents } from './dial-table.ts';
import { DialTrial } from './dial-trial.ts';
import { TestNetwork } from './test-network.ts';

const { row, scheme, programs, waitsForJudge } = JSON.parse(process.argv[2]);
const trial = new DialTrial(await TestNetwork.create(programs, scheme), programs);
await dialAccidents[row].run(trial);
await trial.finish(waitsForJudge);
// This is PID 1, so all other processes end with it.
process.stdout.write(JSON.stringify(trial.outcome), () => process.exit(0));
