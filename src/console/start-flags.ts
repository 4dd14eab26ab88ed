/** Builds the startup flags for a member that was added to a running cluster. */

/** A placeholder that the user replaces with the member's name. */
const namePlaceholder = 'NAME';

export interface NamedMember {
  readonly id: string;
  /** Empty for a member that has not started yet. */
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** A member listens only at an IP address or `localhost`, so another host name becomes a placeholder. */
const toListenUrl = (url: string): string =>
  url.replace(/^(https?:\/\/)(?!\[|(?:localhost|[\d.]+):)[^:]+/, '$1IP_ADDRESS');

export function formatNewMemberFlags({ id, peerUrls }: NamedMember, members: readonly NamedMember[]): string {
  const initial = members.flatMap((m) =>
    m.peerUrls.map((url) => `${m.id === id ? namePlaceholder : m.name || m.id}=${url}`),
  );
  return [
    `--name ${namePlaceholder} --listen-client-urls CLIENT_URL --advertise-client-urls CLIENT_URL`,
    `--listen-peer-urls ${quote(peerUrls.map(toListenUrl))} --initial-advertise-peer-urls ${quote(peerUrls)}`,
    `--initial-cluster ${quote(initial)} --initial-cluster-state existing`,
  ].join(' ');
}

const quote = (list: readonly string[]): string => `'${list.join(',').replaceAll("'", String.raw`'\''`)}'`;
