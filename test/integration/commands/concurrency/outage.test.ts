// Tests that waiting commands survive a cluster outage.
import { expect, it, onTestFinished } from 'vitest';
import { startCluster } from '../../../../src/testing/index.ts';
import { runCli, startCli } from '../../../support/command-line.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { until } from '../../../support/wait.mjs';

it.each([
  ['lock l --timeout=1s -- echo ran', 'deadline exceeded'],
  ['lock l --timeout=1s --user=a:b --dial-timeout=1h -- echo ran', 'deadline exceeded'],
  ['lock l --try --command-timeout=100ms -- echo ran', 'deadline exceeded'],
  ['wait k --for=1s --command-timeout=1h', 'deadline exceeded'],
  ['wait k --command-timeout=100ms', 'deadline exceeded'],
  ['watch k --for=1s', 'no member accepted the watch'],
])('%s exits with status 1 if no member answers', async (line, message) => {
  const result = await runCli([`--endpoints=${unreachableEndpoint}`, ...line.split(' ')]);
  expect(result).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(message) });
});

it('wait outlasts the command timeout and a failed login while the cluster is starting', async () => {
  const cluster = await startCluster({ members: 1, listen: true });
  onTestFinished(() => cluster.close());
  await cluster.client.put('ready', '');
  await cluster.stop('m1');
  const waiting = startCli([
    `--endpoints=${cluster.endpoints.join()}`,
    ...'wait ready --for=1m --user=a:b --dial-timeout=100ms --command-timeout=500ms'.split(' '),
  ]);
  await until('the notice', () => waiting.stderr.includes('still waiting'));
  await cluster.start('m1');
  expect(await waiting.done).toMatchObject({ code: 0 });
});
