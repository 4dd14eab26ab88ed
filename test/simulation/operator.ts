/** A simulated operator who adds, promotes and removes members, moves the leader and defragments, one at a time. */
import { Cluster as ClusterRpc, Maintenance } from '../../src/api/gen/methods.ts';
import { Code } from '../../src/api/status.ts';
import { Caller } from './clients.ts';
import type { Cluster } from './cluster.ts';
import type { Machine } from './machine.ts';
import type { ClusterMember } from '../../src/server/membership/member-json.ts';

/** The maximum number of machines, including removed ones. It is small because link ids encode machine numbers. */
const machinesMax = 10;
const membersMax = 5;
const retryMs = 400;
/** The operator gives up adding a machine after this many attempts. */
const attemptsMax = 40;

/** The fields that the member lists of the client API and the peer API have in common. */
interface Listed {
  readonly name: string;
  readonly peerURLs: readonly string[];
}

export class Operator {
  readonly #cluster: Cluster;
  readonly #caller: Caller;
  #busy = false;
  #stopped = false;
  /** Whether a removal request had an unknown outcome. */
  #unsureRemoval = false;
  /** The number of machines that are waiting to join or to be permanently removed. */
  #joining = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#caller = new Caller(cluster, 30);
  }

  /** Stops starting new changes. Changes in progress still complete. */
  stop(): void {
    this.#stopped = true;
  }

  get isIdle(): boolean {
    return this.#joining === 0;
  }

  /**
   * Whether a request is in progress. No member may be wiped meanwhile: during a removal, that would lose the quorum.
   */
  get isBusy(): boolean {
    return this.#busy;
  }

  act(dice: number): void {
    if (this.#busy || this.#stopped) return;
    const machine = this.#cluster.leader();
    const server = machine?.process?.server;
    if (machine === undefined || server === undefined) return;
    this.#busy = true;
    const done = (): void => {
      this.#busy = false;
    };
    const members = server.member.cluster.members();
    const learners = members.filter((m) => m.isLearner);
    const some = members[(dice >>> 8) % Math.max(1, members.length)];
    if ((dice >>> 16) % 4 === 0) return this.#addAgain(dice, done);
    switch (dice % 6) {
      case 0:
      case 1:
        if (members.length < membersMax && this.#cluster.machines.length < machinesMax)
          this.#add((dice >>> 4) % 3 !== 0, done);
        else if (some !== undefined) this.#remove(some.id, done);
        else done();
        return;
      case 2:
        if (learners[0] !== undefined) this.#promote(learners[0].id, done);
        else this.#defragment(machine, done);
        return;
      case 3:
        if (some !== undefined && members.length > 1) this.#remove(some.id, done);
        else done();
        return;
      case 4:
        if (some !== undefined && !some.isLearner) {
          this.#caller.call(machine, Maintenance.moveLeader, { targetID: some.id }, done);
        } else done();
        return;
      default: {
        const live = this.#cluster.live;
        this.#defragment(live[(dice >>> 8) % live.length] as Machine, done);
      }
    }
  }

  /** Returns `--initial-cluster` for a machine that rejoins with its old id. */
  clusterOf(via: Machine, machine: Machine): string {
    return clusterText(this.#cluster, machine, listedOf(via.process?.server?.member.cluster.members()));
  }

  /** Removes a member that has lost its data, retrying until that succeeds. */
  replace(machine: Machine, id: bigint): void {
    machine.waiting = true;
    this.#joining++;
    const ask = (): void => {
      const via = this.#caller.machine();
      const again = (): void => void this.#cluster.world.after(retryMs, ask);
      if (via === undefined) return again();
      this.#caller.call(via, ClusterRpc.memberRemove, { ID: id }, (answer) => {
        const gone = 'ok' in answer || answer.error?.status.code === Code.NotFound;
        if (!gone) return again();
        this.#cluster.counts.memberChanges++;
        this.#cluster.removed(machine);
        this.#joining--;
      });
    };
    ask();
  }

  /** Asks one member to remove another. */
  removeThrough(via: Machine, id: bigint, done: (removed: boolean) => void): void {
    this.#caller.call(via, ClusterRpc.memberRemove, { ID: id }, (answer) => {
      if ('ok' in answer) this.#hasGone(id);
      done('ok' in answer);
    });
  }

  #hasGone(id: bigint): void {
    this.#cluster.counts.memberChanges++;
    this.#switchOff(id);
  }

  /**
   * Powers off a removed member that has not stopped by itself. It first waits until no peer lists the member, since
   * such a peer may need the removed member's vote after a power loss.
   */
  #switchOff(id: bigint): void {
    this.#cluster.world.after(3000, () => {
      const gone = this.#cluster.machineOf(id);
      if (gone === undefined) return;
      const others = this.#cluster.live.filter((m) => m !== gone);
      if (others.some((m) => m.process?.server?.member.cluster.member(id) !== undefined)) this.#switchOff(id);
      else this.#cluster.removed(gone);
    });
  }

  /** Adds an existing peer URL again. The change must be rejected when it is applied. */
  #addAgain(dice: number, done: () => void): void {
    const machine = this.#caller.machine();
    // Skip this check after a removal with an unknown outcome, which could still be applied and free the URL.
    if (machine === undefined || this.#unsureRemoval) return done();
    this.#caller.call(machine, ClusterRpc.memberList, { linearizable: true }, (list) => {
      if (!('ok' in list)) return done();
      const { members } = list.ok;
      const { peerURLs } = members[(dice >>> 8) % members.length] as Listed;
      this.#caller.call(
        machine,
        ClusterRpc.memberAdd,
        { peerURLs: [...peerURLs], isLearner: (dice >>> 20) % 2 === 0 },
        (answer) => {
          // The addition may succeed if the URL's owner was removed meanwhile, so check only for duplicates.
          const owners =
            'ok' in answer
              ? answer.ok.members.filter((m) => m.peerURLs.some((url) => peerURLs.includes(url))).length
              : 0;
          if (owners > 1) this.#cluster.world.fail(`the address ${peerURLs.join(',')} was added twice`);
          if ('error' in answer && answer.error?.message.includes('exists') === true)
            this.#cluster.counts.refusedChanges++;
          done();
        },
      );
    });
  }

  #defragment(machine: Machine, done: () => void): void {
    this.#caller.call(machine, Maintenance.defragment, {}, done);
  }

  #promote(id: bigint, done: () => void): void {
    const machine = this.#caller.machine();
    if (machine === undefined) return done();
    this.#caller.call(machine, ClusterRpc.memberPromote, { ID: id }, (answer) => {
      if ('ok' in answer) this.#cluster.counts.memberChanges++;
      done();
    });
  }

  /**
   * Removes a member, unless it is one of only two voters. That removal is unsafe during other faults, so
   * `ExclusiveFaults.removeAllButOne` tests it separately. With three voters, the remaining two are still a quorum.
   */
  #remove(id: bigint, done: () => void): void {
    const machine = this.#caller.machine();
    if (machine === undefined) return done();
    this.#caller.call(machine, ClusterRpc.memberList, { linearizable: true }, (list) => {
      if (!('ok' in list)) return done();
      const voters = list.ok.members.filter((m) => !m.isLearner);
      if (voters.length === 2 && voters.some((m) => m.ID === id)) return done();
      this.#caller.call(machine, ClusterRpc.memberRemove, { ID: id }, (answer) => {
        if ('ok' in answer) this.#hasGone(id);
        else if (answer.error === undefined || answer.error.unsent !== true) this.#unsureRemoval = true;
        done();
      });
    });
  }

  #add(asLearner: boolean, done: () => void): void {
    const machine = this.#cluster.addMachine();
    machine.joining = true;
    machine.waiting = true;
    this.#joining++;
    let attempts = 0;
    /** Whether a MemberAdd response was lost, so that the member may have been added. */
    let unsure = false;
    const finish = (): void => {
      this.#joining--;
      done();
    };
    const later = (fn: () => void): void => {
      if (++attempts > attemptsMax) {
        // Stop retrying. The cluster continues without this machine.
        this.#cluster.giveUp(machine);
        finish();
      } else this.#cluster.world.after(retryMs, fn);
    };
    const start = (members: readonly Listed[]): void => {
      machine.initialCluster = clusterText(this.#cluster, machine, members);
      machine.waiting = false;
      machine.start();
      finish();
    };
    // Ask the peer port: after a second voter is added, there is no quorum to serve clients until that voter runs.
    const look = (via: Machine): void => {
      this.#caller.peerMembers(via, (members) => {
        const listed = listedOf(members);
        if (listed.some((m) => m.peerURLs.includes(machine.url))) start(listed);
        else later(ask);
      });
    };
    const ask = (): void => {
      const via = this.#caller.machine();
      if (via === undefined || via === machine || via.waiting) return later(ask);
      // The member list shows whether an earlier attempt succeeded.
      this.#caller.call(via, ClusterRpc.memberList, { linearizable: true }, (answer) => {
        if (!('ok' in answer)) {
          if (unsure) look(via);
          else later(ask);
          return;
        }
        if (answer.ok.members.some((m) => m.peerURLs.includes(machine.url))) return start(answer.ok.members);
        this.#caller.call(via, ClusterRpc.memberAdd, { peerURLs: [machine.url], isLearner: asLearner }, (added) => {
          if ('error' in added)
            this.#cluster.world.trace?.(`adding ${machine.name}: ${added.error?.message ?? 'no answer'}`);
          if ('ok' in added) {
            this.#cluster.counts.memberChanges++;
            start(added.ok.members);
          } else if (
            added.error?.status.code === Code.FailedPrecondition ||
            added.error?.message.includes('unhealthy') === true
          ) {
            // The refusal is legitimate, so give up on this machine.
            attempts = attemptsMax;
            later(ask);
          } else {
            unsure = true;
            later(ask);
          }
        });
      });
    };
    ask();
  }

  /** Retries a join that failed because the membership changed, with the current member list. */
  retryJoin(machine: Machine): void {
    const via = this.#caller.machine();
    const again = (): void => void this.#cluster.world.after(retryMs, () => this.retryJoin(machine));
    if (machine.retired || machine.process !== undefined) return;
    if (via === undefined || this.#cluster.live.every((m) => m.process?.channel === undefined)) {
      // No member is serving, perhaps for lack of this machine's vote. Start anyway, since peer ports still list the
      // members.
      machine.start();
      return;
    }
    // Use one member's local list, since the cluster may have no quorum without this machine.
    this.#caller.peerMembers(via, (members) => {
      if (machine.retired || machine.process !== undefined) return;
      if (members === undefined) return again();
      const listed = listedOf(members);
      if (listed.some((m) => m.peerURLs.includes(machine.url))) {
        machine.initialCluster = clusterText(this.#cluster, machine, listed);
        machine.start();
        return;
      }
      this.#caller.call(via, ClusterRpc.memberList, { linearizable: true }, (sure) => {
        if (machine.retired || machine.process !== undefined) return;
        // The member was removed before it ever started.
        if ('ok' in sure && !sure.ok.members.some((m) => m.peerURLs.includes(machine.url)))
          this.#cluster.giveUp(machine);
        else again();
      });
    });
  }
}

function listedOf(members: readonly ClusterMember[] | undefined): Listed[] {
  return (members ?? []).map((m) => ({ name: m.name, peerURLs: m.peerUrls }));
}

function clusterText(cluster: Cluster, own: Machine, members: readonly Listed[]): string {
  return members
    .flatMap((m) =>
      m.peerURLs.map(
        (url) => `${url === own.url ? own.name : (cluster.machines.find((x) => x.url === url)?.name ?? m.name)}=${url}`,
      ),
    )
    .join(',');
}
