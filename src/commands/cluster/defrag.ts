import { Maintenance } from '../../api/gen/methods.ts';
import { Code, RpcError } from '../../api/status.ts';
import { ExitCode } from '../process/exit.ts';
import { reportUnreachableEndpoint } from '../cli/errors/explain-error.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { startProgressIndicator } from '../cli/terminal/progress.ts';
import { defineCommand } from '../cli/spec.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { parseEndpoint } from '../../client/options.ts';
import { formatDuration } from '../../base/duration.ts';
import { rejectEmptyEndpoint, createEndpointClient, resolveTargetEndpoints } from './each-endpoint.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';

export const defragCommand = defineCommand({
  name: 'defrag',
  args: '',
  group: 'Cluster maintenance commands',
  summary: 'Defragment the database to release unused space',
  longWork: {
    afterInterrupt:
      'The current member continues to defragment. When it responds again, run the command for the remaining members.',
  },
  permission: 'root',
  about: [
    'Rewrites the database of each endpoint in turn, and returns the space freed by compaction to the file system.',
    'etcd members do not respond while they defragment, so the command waits for each one without a timeout. If you set --command-timeout and it expires, the remaining members are skipped.',
  ],
  examples: [
    { command: 'defrag', about: 'the given endpoints' },
    { command: 'defrag --cluster', about: 'all members, one after the other' },
  ],
  flags: [{ name: 'cluster', type: 'bool', usage: 'use the client URLs of all members instead of --endpoints' }],
  async run(inv) {
    let failures = 0;
    const endpoints = await resolveTargetEndpoints(inv);
    // By default, wait for each member without a timeout. A member keeps defragmenting after a call times out, and
    // starting on the next member meanwhile could cost an etcd cluster its quorum. When invoked as etcdctl, keep
    // etcdctl's timeout despite that risk.
    const waits = inv.isTsetcd;
    const timeoutMs = waits && !inv.flags.given('command-timeout') ? undefined : inv.commandTimeoutMs;
    // Log in first, so that a failed login stops the command before any member is defragmented.
    await inv.client();
    for (const [i, endpoint] of endpoints.entries()) {
      const client = await createEndpointClient(inv, endpoint);
      const meter = await startProgressIndicator(inv, `defrag ${endpoint}`);
      const size = async (): Promise<number> =>
        (await client.call(Maintenance.status, {}, { timeoutMs: inv.commandTimeoutMs })).dbSize;
      const began = performance.now();
      let [hasBegun, isUnfinished] = [false, false];
      try {
        rejectEmptyEndpoint(inv, endpoint);
        // This status call also checks, with the normal timeout, that the member responds at all.
        const before = waits ? await size() : 0;
        if (meter.shown) meter.say(`defrag ${endpoint}: ${humanBytes(before)}`);
        hasBegun = true;
        await client.call(Maintenance.defragment, {}, { timeoutMs });
        const after = meter.shown ? await size() : 0;
        meter.end();
        if (meter.shown) writeStderr(`${endpoint}: ${humanBytes(before)} before, ${humanBytes(after)} now\n`);
        writeStdout(
          `Finished defragmenting etcd member[${endpoint}]. took ${formatDuration(performance.now() - began)}\n`,
        );
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        failures++;
        meter.end();
        writeStderr(
          `Failed to defragment etcd member[${endpoint}]. took ${formatDuration(performance.now() - began)}. (${formatRpcError(error)})\n`,
        );
        if (waits && hasBegun && error.code === Code.Unavailable)
          // The connection broke, perhaps because of a proxy's idle timeout. If the member does not answer a status
          // call either, assume that it is still defragmenting.
          isUnfinished = await size().then(
            () => false,
            () => true,
          );
        else
          isUnfinished =
            waits && error.code === Code.DeadlineExceeded && (hasBegun || (await isMemberRunning(inv, endpoint)));
        if (!isUnfinished) reportUnreachableEndpoint(error, inv, endpoint);
      }
      client.close();
      if (isUnfinished) {
        const left = endpoints.slice(i + 1).map((e) => `; nothing was done at ${e}`);
        const why = hasBegun
          ? 'the member may still be defragmenting'
          : 'the member is running, and may still be busy with an earlier defrag';
        writeStderr(`hint: ${why}, and etcd does not respond until that finishes${left.join('')}\n`);
        break;
      }
    }
    return failures === 0 ? 0 : ExitCode.Error;
  },
});

/** Whether a member that does not answer calls is running. etcd serves its metrics even while it defragments. */
async function isMemberRunning(inv: CommandInvocation, endpoint: string): Promise<boolean> {
  if (endpoint === '') return false;
  const { probeHttp } = await import('../../client/health/endpoint-probe.ts');
  const client = await inv.clientOptions();
  const { code } = await probeHttp(parseEndpoint(endpoint, client.tls !== undefined), '/metrics', {
    client,
    probeTimeoutMs: inv.commandTimeoutMs,
  });
  return code === 200;
}
