/**
 * The headers by which members identify themselves, and the check whether they may talk to each
 * other.
 */
import { compareMinorVersions } from '../../base/version.ts';
import type { MemberId } from '../../raft/types.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import { decodeEscapes } from '../../base/text/go-url.ts';

/** The oldest cluster version that this server supports. */
export const minClusterVersion = '3.0.0';

export interface LocalMemberIdentity {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly serverVersion: string;
  /** The advertised peer URLs. */
  readonly peerUrls: () => readonly string[];
}

/** Headers for every request to a peer. */
export function peerIdentityHeaders(own: LocalMemberIdentity): Record<string, string> {
  return {
    'X-Server-From': formatIdAsHex(own.memberId),
    'X-Server-Version': own.serverVersion,
    'X-Min-Cluster-Version': minClusterVersion,
    'X-Etcd-Cluster-ID': formatIdAsHex(own.clusterId),
    'X-PeerURLs': own.peerUrls().map(encodeUrlForHeader).join(','),
  };
}

/** Percent-encodes what a header cannot carry: control characters, and those beyond Latin-1. */
const encodeUrlForHeader = (url: string): string =>
  url
    .trim()
    .replace(/[^\x20-\x7e\xa0-\xff]+/g, (run) => Buffer.from(run).toString('hex').toUpperCase().replace(/../g, '%$&'));

/** Reads `X-PeerURLs`; undefined if it has anything but URLs. */
export function parsePeerUrlsHeader(header: string): string[] | undefined {
  const urls = header.split(',').map((url) => decodeEscapes(url, /(%[89a-f][0-9a-f])+/gi));
  return urls.every((url) => /^(https?|unixs?):\/\/\S+$/i.test(url)) ? urls : undefined;
}

export const incompatibleVersionMessage = 'incompatible version';
export const clusterIdMismatchMessage = 'cluster ID mismatch';

/** Returns the reason to refuse a peer's request with HTTP status 412; undefined if the request is accepted. */
export function checkPeerCompatibility(
  own: LocalMemberIdentity,
  headers: ReadonlyMap<string, string>,
): string | undefined {
  const server = headers.get('x-server-version') ?? '2.0.0';
  const least = headers.get('x-min-cluster-version') ?? '2.0.0';
  if (compareMajorMinorStrings(server, minClusterVersion) < 0 || compareMajorMinorStrings(least, own.serverVersion) > 0)
    return incompatibleVersionMessage;
  if (headers.get('x-etcd-cluster-id') !== formatIdAsHex(own.clusterId)) return clusterIdMismatchMessage;
  return undefined;
}

/** Whether a server supports streams, as all do from 2.1 on. A missing version means no. */
export function versionSupportsStreams(version: string | undefined): boolean {
  return version !== undefined && compareMajorMinorStrings(version, '2.1.0') >= 0;
}

/** Compares only major and minor. Text that is not a version counts as 0.0. */
export function compareMajorMinorStrings(a: string, b: string): number {
  const known = (version: string): string => (/^\d{1,6}\.\d{1,6}\./.test(version) ? version : '0.0');
  return compareMinorVersions(known(a), known(b));
}

/** A member id in a path or header: hex of at most 64 bits. */
export function parseHexMemberId(text: string): MemberId | undefined {
  return /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}
