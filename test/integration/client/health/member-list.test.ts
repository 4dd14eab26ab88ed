// Tests which endpoint is asked for the member list when the first one fails.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { refetchMembersIfPartitioned, fetchMemberList } from '../../../../src/client/health/member-list.ts';
import { checkCluster } from '../../../../src/client/health/cluster-check.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { ScriptedMember } from '../../commands/scripted-member.ts';
import { mentioning } from '../../../support/error-reason.ts';

let first: ScriptedMember;
let second: ScriptedMember;
beforeEach(async () => {
  [first, second] = [await ScriptedMember.start(), await ScriptedMember.start()];
  second.on(Cluster.memberList, () => ({ header: { clusterId: 7n }, members: [{ ID: 2n, name: 'm2' }] }));
});
afterEach(async () => void (await Promise.all([first.close(), second.close()])));
const list = (): ReturnType<typeof fetchMemberList> =>
  fetchMemberList({ connect: connectHttp2, endpoints: [first.endpoint, second.endpoint] }, 20_000);

it('listing members falls back to the next endpoint when the first hangs', async () => {
  first.hold(Cluster.memberList);
  const { members, clusterId } = await list();
  expect([members.map((m) => m.name), clusterId]).toEqual([['m2'], 7n]);
});

it('listing members falls back to the next endpoint when the first returns an error', async () => {
  first.on(Cluster.memberList, () => {
    throw new RpcError(errors.invalidAuthToken);
  });
  expect((await list()).members.map((m) => m.name)).toEqual(['m2']);
});

it("listing members throws the first endpoint's error when all endpoints fail", async () => {
  const refuse = (error: typeof errors.invalidAuthToken) => () => {
    throw new RpcError(error);
  };
  first.on(Cluster.memberList, refuse(errors.invalidAuthToken));
  second.on(Cluster.memberList, refuse(errors.permissionDenied));
  await expect(list()).rejects.toThrow(errors.invalidAuthToken.message);
});

it('members are listed again from an endpoint with a leader when another has none', async () => {
  const visit = (endpoint: string, leader: bigint) => ({
    endpoint,
    status: { ...Maintenance.status.response.decode(new Uint8Array()), leader },
  });
  const now = async (leader: bigint, clusterId = 7n) => {
    const visits = [visit(first.endpoint, leader), visit(second.endpoint, 2n)];
    return (
      await refetchMembersIfPartitioned(
        { connect: connectHttp2, endpoints: [first.endpoint] },
        clusterId,
        visits,
        20_000,
      )
    )?.members.map((m) => m.name);
  };
  expect(await now(0n)).toEqual(['m2']);
  expect(await now(2n)).toBeUndefined();
  // An endpoint of another cluster is ignored, since it would list the wrong members.
  expect(await now(0n, 8n)).toBeUndefined();
});

it('checkCluster fails with FailedPrecondition when the endpoint is a gRPC proxy', async () => {
  first.on(Cluster.memberList, () => ({ members: [{ ID: 0n, name: 'proxy', clientURLs: [first.url] }] }));
  await expect(checkCluster({ connect: connectHttp2, endpoints: [first.endpoint] })).rejects.toMatchObject({
    code: 9,
    message: mentioning('gRPC proxy'),
  });
});
