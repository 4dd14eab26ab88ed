// Tests granting and revoking marker leases. A backup leaves one in the cluster, so that the next backup can recognize
// the same history. Other leases must stay untouched.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import {
  hasQuotaForMarkerLease,
  grantMarker,
  revokeMarkerLeases,
} from '../../../../src/backup/lineage/marker-leases.ts';
import { markerLeaseTtlSeconds } from '../../../../src/backup/lineage/containment-proof.ts';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../../src/commands/cli/flags/globals.ts';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { createEndpointClient } from '../../../../src/commands/cluster/each-endpoint.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { ScriptedMember } from '../../commands/scripted-member.ts';
import { clusterAccess } from '../../../../src/commands/cluster/engine-access.ts';

let member: ScriptedMember;
let revoked: bigint[];
beforeEach(async () => {
  revoked = [];
  member = (await ScriptedMember.start()).on(Lease.leaseRevoke, ({ ID }) => {
    revoked.push(ID);
    return {};
  });
});
afterEach(() => member.close());

function invocation(...endpoints: readonly string[]): CommandInvocation {
  const flags = new ParsedFlags(allGlobalFlags);
  // A test that waits for an unreachable endpoint never finishes.
  flags.parse([`--endpoints=${endpoints.join(',')}`, '--command-timeout=1h']);
  return new CommandInvocation(
    { name: 'tsetcd', root: clientRootCommand, globals: allGlobalFlags, env: {} },
    { spec: clientRootCommand, parents: [] },
    flags,
  );
}

async function leave(term: number): Promise<boolean> {
  const client = await createEndpointClient(invocation(member.endpoint), member.endpoint);
  return grantMarker(client, 9n, term, 5000).finally(() => client.close());
}

it("a marker lease is revoked unless it was granted in the snapshot's raft term", async () => {
  const granted: unknown[] = [];
  member.on(Lease.leaseGrant, ({ ID, TTL }) => {
    granted.push([ID, TTL]);
    return { header: { raftTerm: 4 } };
  });
  expect(await leave(4)).toBe(true);
  expect(revoked).toEqual([]);
  expect(await leave(3)).toBe(false);
  expect(revoked).toEqual([9n]);
  expect(granted).toEqual([
    [9n, markerLeaseTtlSeconds],
    [9n, markerLeaseTtlSeconds],
  ]);
});

it('granting a marker lease returns false instead of throwing when the member has no space', async () => {
  member.on(Lease.leaseGrant, () => {
    throw new RpcError(errors.noSpace);
  });
  await expect(leave(4)).resolves.toBe(false);
});

it('hasQuotaForMarkerLease is false when the database is near or over its quota', () => {
  const room = (dbSize: number, dbSizeQuota: number): boolean => hasQuotaForMarkerLease({ dbSize, dbSizeQuota });
  expect([room(2e9 - 1000, 2e9), room(3e9, 2e9), room(1e9, 2e9)]).toEqual([false, false, true]);
  // A quota of -1 means no limit, and 0 means that the server's version does not report one.
  expect([room(3e9, -1), room(3e9, 0)]).toEqual([true, true]);
});

it('revoking marker leases skips leases that have keys or a different TTL', async () => {
  member.on(Lease.leaseTimeToLive, ({ ID }) => ({
    ID,
    grantedTTL: ID === 3n ? 60 : markerLeaseTtlSeconds,
    keys: ID === 2n ? [utf8Bytes('service/a')] : [],
  }));
  const away = await ScriptedMember.start();
  await away.close();
  await revokeMarkerLeases(clusterAccess(invocation(away.endpoint, member.endpoint)), [1n, 2n, 3n, 4n]);
  expect(revoked).toEqual([1n, 4n]);
});
