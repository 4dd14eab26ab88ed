/** Performs administrative operations on members and data. The page has already asked for confirmation. */
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { Cluster, KV, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { findMemberUrlRefusal } from '../../base/text/member-url.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import type { Client } from '../../client/client.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from '../access.ts';
import { BadRequest, idToHex, parseHexIdField } from '../bytes.ts';
import type { ConsoleResponse } from '../protocol.ts';
import { formatNewMemberFlags } from '../start-flags.ts';
import { connectToMember } from './cluster.ts';
import { revokeLeaseIfUnchanged } from './leases.ts';
import { requireUintField, type ConsoleRequest } from './request.ts';
import { handleCheckOperation, parsePeerUrls } from './operation-checks.ts';
import { freeSpace } from './space.ts';
import { fetchCurrentMembers } from '../../client/health/member-list.ts';

/** Timeout of slow operations (defragmentation, physical compaction), ms. */
const slowMs = 10 * 60_000;
const soon = { timeoutMs: clusterCallTimeoutMs };

/** The member with this id, and a client of it. @throws BadRequest, RpcError */
export async function connectToMemberById(
  access: ClusterAccess,
  text: unknown,
): Promise<{ readonly name: string; readonly client: Client }> {
  const id = parseHexIdField(text, 'the member');
  const member = (await fetchCurrentMembers(access.client, { timeoutMs: clusterCallTimeoutMs })).find(
    (m) => m.ID === id,
  );
  if (member === undefined) throw new BadRequest(`there is no member ${idToHex(id)}`);
  if (member.clientURLs.length === 0) throw new BadRequest(`the member ${idToHex(id)} has not started yet`);
  try {
    return {
      name: member.name,
      client: (await connectToMember(access, member, { timeoutMs: clusterCallTimeoutMs })).client,
    };
  } catch (error) {
    // Mark the error as unsent, since only the status call failed and the operation itself was never attempted.
    throw error instanceof RpcError ? new RpcError(error.status, { cause: error.cause, unsent: true }) : error;
  }
}

export async function handleAdminOperation({
  access,
  clock,
  params,
}: ConsoleRequest<'operate'>): Promise<ConsoleResponse<'operate'>> {
  const { client } = access;
  const slow = { timeoutMs: slowMs };
  const { refusal, mayForce } = await handleCheckOperation({ access, clock, params });
  if (refusal !== undefined && !(mayForce === true && params.force === true))
    throw new BadRequest(`nothing was done: ${refusal}`);
  switch (params.what) {
    case 'move-leader': {
      const { leader } = await client.status(soon);
      const from = await connectToMemberById(access, idToHex(leader));
      await from.client.call(Maintenance.moveLeader, { targetID: parseHexIdField(params.member, 'the member') }, soon);
      return { text: '' };
    }
    case 'defragment':
      await (await connectToMemberById(access, params.member)).client.call(Maintenance.defragment, {}, slow);
      return { text: '' };
    case 'compact':
      await compact(client, requireUintField(params.revision, 'the revision'));
      return { text: '' };
    case 'free-space': {
      const problems = await freeSpace(access, slow);
      await disarm(client, AlarmType.NOSPACE);
      return { text: problems.join('\n') };
    }
    case 'disarm':
      await disarm(client, params.alarm === 'corrupt' ? AlarmType.CORRUPT : AlarmType.NOSPACE);
      return { text: '' };
    case 'add-member': {
      const peerURLs = parsePeerUrls(params.peerUrls);
      const invalid = peerURLs.map(findMemberUrlRefusal).find((text) => text !== undefined);
      if (invalid !== undefined)
        throw new BadRequest(
          `nothing was done: a peer URL needs a scheme, a host and a port, such as http://10.0.0.4:2380 (${invalid})`,
        );
      const { member, members } = await client.call(Cluster.memberAdd, { peerURLs, isLearner: params.learner }, soon);
      const lines = members.map(({ ID, name, peerURLs: peerUrls }) => ({ id: idToHex(ID), name, peerUrls }));
      return { text: formatNewMemberFlags({ id: idToHex(member?.ID ?? 0n), name: '', peerUrls: peerURLs }, lines) };
    }
    case 'promote-member':
      await client.call(Cluster.memberPromote, { ID: parseHexIdField(params.member, 'the member') }, soon);
      return { text: '' };
    case 'remove-member':
      await client.call(Cluster.memberRemove, { ID: parseHexIdField(params.member, 'the member') }, soon);
      return { text: '' };
    case 'revoke-lease':
      await revokeLeaseIfUnchanged(access, params);
      return { text: '' };
    default:
      throw new BadRequest('there is no such operation');
  }
}

async function compact(client: Client, revision: number): Promise<void> {
  try {
    await client.call(KV.compact, { revision, physical: true }, { timeoutMs: slowMs });
  } catch (error) {
    if (findEtcdErrorName(error) !== 'compacted') throw error;
    throw new BadRequest(
      `nothing was done: the history up to revision ${revision} is already compacted. Choose a later revision, or defragment the members to shrink their files`,
    );
  }
}

async function disarm(client: Client, alarm: AlarmType): Promise<void> {
  const { alarms } = await client.call(Maintenance.alarm, { action: AlarmAction.GET, alarm }, soon);
  for (const { memberID } of alarms.filter((a) => a.alarm === alarm))
    await client.call(Maintenance.alarm, { action: AlarmAction.DEACTIVATE, alarm, memberID }, soon);
}
