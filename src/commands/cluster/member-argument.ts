/** Finds the member that an argument names. etcdctl takes only an ID in hexadecimal; tsetcd also takes a name. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { OperationError } from '../../base/operation-error.ts';
import { mapNumberParseError, parseUint64 } from '../../base/text/go-numbers.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { quote } from '../../base/text/quote.ts';
import { isGrpcProxyMemberList } from '../../client/health/member-list.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { badArgsError, type CommandError } from '../process/exit.ts';

/**
 * @param invalidId  makes etcdctl's error for a text that is not an ID
 * @returns an ID. One that no member has is left for the cluster to refuse
 * @throws CommandError if the text fits several members, or is neither a name nor an ID
 */
export async function resolveMemberArgument(
  inv: CommandInvocation,
  text: string,
  invalidId: (why: string) => CommandError,
): Promise<bigint> {
  if (!inv.isTsetcd) return mapNumberParseError(() => parseUint64(text, 16), invalidId);
  const id = /^0*[\da-f]{1,16}$/i.test(text) ? BigInt(`0x${text}`) : undefined;
  await inv.client();
  // A serializable list needs no quorum. An ID also works without a list.
  const { members } = await inv.call(Cluster.memberList, { linearizable: false }).catch((error: unknown) => {
    if (id === undefined || !(error instanceof OperationError)) throw error;
    return { members: [] as readonly Member[] };
  });
  const isProxy = isGrpcProxyMemberList(members);
  const matches = isProxy ? [] : members.filter((m) => m.ID === id || (text !== '' && m.name === text));
  if (matches.length > 1)
    throw badArgsError(
      `${quote(text)} fits several members: ${describeMembers(matches)}. Give the ID, with a leading 0 if it is also a name`,
      'ambiguousMemberName',
    );
  const found = matches[0]?.ID ?? id;
  if (found !== undefined) return found;
  const known = isProxy ? 'a gRPC proxy hides the names: give the ID' : `the members are ${describeMembers(members)}`;
  throw badArgsError(`no member has the name or ID ${quote(text)}; ${known}`, 'unknownMember');
}

const describeMembers = (members: readonly Member[]): string =>
  members.map(({ ID, name }) => `${formatUnpaddedHexId(ID)} (${name === '' ? 'not started' : quote(name)})`).join(', ');
