/** Checks peer URLs before anything is sent, with etcd's messages. */
import { describeUnusablePeerUrls, findMemberUrlRefusal, normalizeMemberUrl } from '../../base/text/member-url.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';

/** @throws CommandError for a peer URL that etcd refuses */
export function checkPeerUrls(list: readonly string[]): string[] {
  for (const url of list) {
    const refusal = findMemberUrlRefusal(url);
    if (refusal !== undefined) throw new CommandError(ExitCode.Error, refusal);
  }
  return list.map(normalizeMemberUrl).sort();
}

/** Warns of peer URLs that the cluster accepts, although no member can connect to them. */
export function warnOfUnusablePeerUrls(urls: readonly string[]): void {
  for (const problem of describeUnusablePeerUrls(urls)) writeStderr(`Warning: the peer URL ${problem}\n`);
}
