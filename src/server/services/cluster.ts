/** The Cluster service: lists, adds, removes, updates and promotes members. */
import type { Member, MemberListResponse } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { dataFilesMissingStatus, errors, type Status } from '../../api/status.ts';
import { mustExist } from '../../base/invariant.ts';
import type { MemberChangeCallback } from '../consensus/facade.ts';
import type { UnaryCall } from '../../wire/call.ts';
import type { FailableCall } from './call-authorizer.ts';
import { failCallOnError, type ServiceContext } from './context.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { findMemberUrlRefusal, normalizeMemberUrl } from '../../base/text/member-url.ts';

const memberChangeInvariant = 'a change that was made tells the members';

export function registerClusterService(context: ServiceContext): void {
  const { member } = context;
  /** A stalled member would make the change and then time out. It only forwards a promotion, which works. */
  const admitsChange = (call: FailableCall): boolean => {
    if (member.stall.state !== 'none') context.fail(call, member.stallRefusal);
    return member.stall.state === 'none';
  };
  context.unary(Cluster.memberList, (call) => {
    const reply = (): void =>
      call.reply({ header: context.headerMessage(0), members: member.cluster.members().map(toWireMember) });
    if (!call.request.linearizable) return reply();
    member.linearizableRead((error) => {
      if (error !== undefined) context.fail(call, error);
      else reply();
    });
  });
  context.unary(
    Cluster.memberAdd,
    (call) => {
      if (!admitsChange(call)) return;
      member.addMember(normalizePeerUrls(call.request.peerURLs) ?? [], call.request.isLearner, (error, result) => {
        if (error !== undefined) return call.fail(memberErrorStatus(error));
        const { member: added, members } = mustExist(result, memberChangeInvariant);
        call.reply({
          header: context.headerMessage(0),
          member: added && toWireMember(added),
          members: members.map(toWireMember),
        });
      });
    },
    // Check the URLs before the permissions, as etcd does.
    {
      check: (call) =>
        failCallOnError(
          call,
          normalizePeerUrls(call.request.peerURLs) === undefined ? errors.memberBadURLs : undefined,
        ),
    },
  );
  context.unary(Cluster.memberRemove, (call) => {
    if (admitsChange(call)) member.removeMember(call.request.ID, listReply(context, call));
  });
  context.unary(Cluster.memberUpdate, (call) => {
    if (admitsChange(call)) member.updateMember(call.request.ID, call.request.peerURLs, listReply(context, call));
  });
  context.unary(Cluster.memberPromote, (call) => {
    // An only voter without its files must stay the only one, or it would stop serving logins and reads.
    if (member.stallRefusal === dataFilesMissingStatus) call.fail(dataFilesMissingStatus);
    else member.promoteMember(call.request.ID, listReply(context, call));
  });
}

type ListCall = Pick<UnaryCall<never, MemberListResponse>, 'reply' | 'fail'>;

function listReply(context: ServiceContext, call: ListCall): MemberChangeCallback {
  return (error, result) => {
    if (error !== undefined) return call.fail(memberErrorStatus(error));
    call.reply({
      header: context.headerMessage(0),
      members: mustExist(result, memberChangeInvariant).members.map(toWireMember),
    });
  };
}

/** etcd has a code for "not enough started members", but sends it as Unknown. */
function memberErrorStatus(error: Status): Status {
  return error === errors.memberNotEnoughStarted ? errors.memberNotEnoughStartedUnknown : error;
}

export function toWireMember(m: ClusterMember): Member {
  return { ID: m.id, name: m.name, peerURLs: [...m.peerUrls], clientURLs: [...m.clientUrls], isLearner: m.isLearner };
}

/** Checks, normalizes and sorts the peer URLs of a new member, as etcd does. Undefined if one is refused or there is none. */
export function normalizePeerUrls(urls: readonly string[]): string[] | undefined {
  // Unlike etcd, accept a socket whose path is not valid in a URL, since members can use it.
  const isAccepted = (url: string): boolean =>
    findMemberUrlRefusal(url) === undefined || /^unixs?:\/\/[^\x00-\x1f\x7f]+$/.test(url);
  const normalized = urls.map(normalizeMemberUrl);
  return normalized.length > 0 && normalized.every(isAccepted) ? normalized.sort() : undefined;
}
