/** Starts clusters of the etcd releases that `scripts/reference.mjs` installs. */
import { join } from 'node:path';
import { atFileEnd } from '../../../support/teardown.ts';
import { freePorts, MemberProcess, referenceBin, scratch } from '../../../support/member.ts';
import { waitForStableLeader } from '../../../support/net/stable-leader.ts';

/** The executable name of each release. Plain `etcd` is 3.7, the version that tsetcd reimplements. */
export const releases = ['etcd-3.4', 'etcd-3.5', 'etcd-3.6', 'etcd'] as const;

// etcd 3.4 checks passwords while it applies entries, so slow logins would stall a busy member.
const fixedArgs = ['--pre-vote', '--bcrypt-cost=4'];

export interface ReleaseCluster {
  readonly members: readonly MemberProcess[];
  readonly endpoints: string[];
  remove(): Promise<void>;
}

/** @param electionTimeoutMs  a longer stall starts an election; the default suits tests that kill members */
export async function startRelease(release: string, size: number, electionTimeoutMs = 300): Promise<ReleaseCluster> {
  const timing = [`--heartbeat-interval=${electionTimeoutMs / 10}`, `--election-timeout=${electionTimeoutMs}`];
  const args = [...timing, ...fixedArgs];
  const temp = scratch();
  const ports = await freePorts(2 * size);
  const own = Array.from({ length: size }, (_, i) => ({
    name: `m${i}`,
    clientPort: ports[2 * i] ?? 0,
    peerPort: ports[2 * i + 1] ?? 0,
  }));
  const initialCluster = own.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join(',');
  const command = [join(referenceBin, release)];
  const members = own.map(
    (options) =>
      new MemberProcess({ ...options, command, args, initialCluster, dataDir: join(temp.dir, options.name) }),
  );
  const remove = atFileEnd(async () => {
    await Promise.all(members.map((member) => member.stop('SIGKILL')));
    temp.remove();
  });
  for (const member of members) member.spawn();
  for (const member of members) await member.ready();
  const endpoints = members.map(({ endpoint }) => endpoint);
  await waitForStableLeader(endpoints);
  return { members, endpoints, remove };
}
