/**
 * Waits until a new cluster has a stable leader. A member reports healthy earlier: others may still follow an older
 * term, or lack the entry with which a member publishes its name and client URLs.
 */
import { connect, rpc, type Client } from '../../../src/client/index.ts';
import type { Member } from '../../../src/server/consensus/member.ts';
import { until } from '../wait.mjs';

/** What one member knows about its cluster. */
interface MemberView {
  readonly leader: bigint;
  readonly term: number;
  readonly isEveryMemberPublished: boolean;
}

function isStable(views: readonly MemberView[]): boolean {
  const [{ leader, term }] = views;
  return leader !== 0n && views.every((v) => v.leader === leader && v.term === term && v.isEveryMemberPublished);
}

/** `endpoints` are those of all members, and must need neither TLS nor a login. */
export async function waitForStableLeader(endpoints: readonly string[]): Promise<void> {
  // A single member reports healthy only once it leads and has applied its publication.
  if (endpoints.length === 1) return;
  const clients = endpoints.map((endpoint) => connect({ endpoints: [endpoint] }));
  try {
    await until('a stable leader', async () => isStable(await Promise.all(clients.map(fetchView))), 60_000);
  } finally {
    for (const client of clients) client.close();
  }
}

async function fetchView(client: Client): Promise<MemberView> {
  const options = { timeoutMs: 30_000 };
  // Neither call is linearizable, so both show the member's own state, and succeed during an election.
  const { members } = await client.call(rpc.Cluster.memberList, {}, options);
  const { leader, raftTerm } = await client.status(options);
  return { leader, term: raftTerm, isEveryMemberPublished: members.every((m) => m.clientURLs.length > 0) };
}

/** Like `waitForStableLeader`, for members that run in this process. */
export async function waitForStableLeaderInProcess(members: readonly Member[]): Promise<void> {
  const readView = ({ leader, raftTerm, cluster }: Member): MemberView => ({
    leader,
    term: raftTerm,
    isEveryMemberPublished: cluster.members().every((m) => m.clientUrls.length > 0),
  });
  await until('a stable leader', () => isStable(members.map(readView)));
}
