/** Bootstraps a new cluster: computes the IDs and initial entries, which are the same on every member (rule D-11). */
import {
  BootstrapError,
  type BootstrapResult,
  type BootstrapOptions,
  emptyLogBootstrapState,
} from './bootstrap-options.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import { ConfChangeType, type Entry, EntryType, type HardState, type MemberId } from '../../raft/types.ts';
import type { ServerConfig } from '../config/config.ts';
import { computeClusterId as makeClusterId, computeMemberId as makeMemberId } from '../membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../membership/member-json.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import type { WAL } from '../wal/wal.ts';
import { findInitialClusterProblem } from './initial-cluster.ts';
import type { PeerUrlComparer } from './url-comparer.ts';

/**
 * Whether a new member can start with this configuration: the initial cluster must contain its name
 * and URLs. @throws BootstrapError
 */
export async function checkInitialCluster(config: ServerConfig, urls: PeerUrlComparer): Promise<void> {
  const { name, initialCluster: cluster, discovery, initialAdvertisePeerUrls, initialClusterState } = config;
  // Skip the comparison with the advertised URLs in two cases. With SRV discovery, URLs were already compared by
  // address and may be spelled differently. A joining member's URLs were set when it was added.
  const isKnown = discovery?.kind === 'srv' || initialClusterState === 'existing';
  const advertised = isKnown ? (cluster.get(name) ?? []) : initialAdvertisePeerUrls;
  const problem = await findInitialClusterProblem({ name, cluster, advertised }, urls);
  if (problem !== undefined) throw new BootstrapError(problem);
}

export interface NewClusterState {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly entries: Entry[];
  readonly hardState: HardState;
}

/**
 * Computes ids and first entries of a new cluster. They are the same on each member, whichever
 * starts first.
 */
export async function computeNewClusterState({ config, urls }: BootstrapOptions): Promise<NewClusterState> {
  await checkInitialCluster(config, urls);
  const members: ClusterMember[] = [...config.initialCluster].map(([name, peerUrls]) => ({
    id: makeMemberId({ peerUrls, clusterToken: config.initialClusterToken }),
    peerUrls: [...peerUrls].sort(),
    isLearner: false,
    name,
    clientUrls: [],
  }));
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  const own = members.find((m) => m.name === config.name);
  invariant(own !== undefined, 'the member is part of its cluster');
  const entries = members.map((m, i): Entry => {
    const change = {
      id: 0n,
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: m.id,
      context: utf8Bytes(formatMemberJson(m)),
    };
    return { Type: EntryType.EntryConfChange, Term: 1, Index: i + 1, Data: ConfChangeCodec.encode(change) };
  });
  return {
    memberId: own.id,
    clusterId: makeClusterId(members.map((m) => m.id)),
    entries,
    hardState: { term: 1, vote: 0n, commit: entries.length },
  };
}

interface NewClusterInputs {
  readonly first: NewClusterState;
  /** The other members, if they already have data. This member then gets its raft log from them. */
  readonly others: readonly ClusterMember[];
  readonly wal: WAL;
  readonly snapshotter: Snapshotter;
}

/**
 * Writes the initial log of a new cluster's member. Resolves when the entries are synced, before any message is sent
 * (rule D-11).
 */
export async function bootstrapNewCluster(
  options: BootstrapOptions,
  { first, others, wal, snapshotter }: NewClusterInputs,
): Promise<BootstrapResult> {
  const { memberId, clusterId, hardState, entries } = first;
  const empty = emptyLogBootstrapState(options, wal, snapshotter);
  if (others.length > 0) {
    options.log.info('the other members already have data; this member will replicate it from them', {
      'local-member-id': memberId,
    });
    return { ...empty, memberId, clusterId, remotes: others };
  }
  // The last argument (`alone`) tells the WAL that the member has nothing else to do during this write.
  await new Promise<void>((resolve) => wal.save(entries, hardState, true, resolve, true));
  return { ...empty, memberId, clusterId, remotes: [], raftInitial: { ...empty.raftInitial, hardState, entries } };
}
