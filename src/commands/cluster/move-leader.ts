import { Maintenance } from '../../api/gen/methods.ts';
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { RpcError } from '../../api/status.ts';
import { badArgsError } from '../process/exit.ts';
import { rpcErrorToCommandError } from '../cli/errors/rpc-failure.ts';
import { defineCommand } from '../cli/spec.ts';
import { responseWithMessage } from '../printers/response-kinds.ts';
import { resolveMemberArgument } from './member-argument.ts';
import { createEndpointClient } from './each-endpoint.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';

export const moveLeaderCommand = defineCommand({
  name: 'move-leader',
  args: '<member>',
  group: 'Cluster maintenance commands',
  summary: 'Transfer leadership to another member',
  permission: 'root',
  about: [
    'Transfers leadership to another voting member, given by name or ID; when invoked as etcdctl, only by ID. The current leader must be one of the given endpoints.',
  ],
  examples: [
    { command: 'move-leader m2', about: 'to the member with this name', tsetcdOnly: true },
    {
      command: 'move-leader 91bc3c398fb3c146 --endpoints=a:2379,b:2379,c:2379',
      about: 'finding the leader among three',
    },
  ],
  complete: ['members'],
  async run(inv) {
    const text = inv.onlyArg('move-leader command needs 1 argument');
    const target = await resolveMemberArgument(inv, text, badArgsError);
    inv.readEnvironment();
    const { endpoints } = await inv.clientOptions();
    await inv.client();
    const options = { timeoutMs: inv.commandTimeoutMs };
    let firstFailure: Error | undefined;
    for (const endpoint of endpoints) {
      const client = await createEndpointClient(inv, endpoint);
      let status: StatusResponse | undefined;
      try {
        status = await client.call(Maintenance.status, {}, options);
        if (status.header?.memberId !== status.leader) continue;
        const response = await client.call(Maintenance.moveLeader, { targetID: target }, options);
        const words = `Leadership transferred from ${formatUnpaddedHexId(status.leader)} to ${formatUnpaddedHexId(target)}`;
        inv.print('moveLeader', responseWithMessage(words, response, 'MoveLeaderResponse'));
        return;
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        // Leadership is often moved while a member is down, so try the other endpoints. etcdctl
        // stops at the first one that fails.
        if (status !== undefined || !inv.isTsetcd) throw rpcErrorToCommandError(error);
        firstFailure ??= rpcErrorToCommandError(error);
      }
    }
    if (firstFailure !== undefined) throw firstFailure;
    throw badArgsError(`no leader endpoint given at [${endpoints.join(' ')}]`);
  },
});
