/** Builds the startup flags for a member that was added to a running cluster. */

/** A placeholder that the user replaces with the member's name. */
const namePlaceholder = 'NAME';

export interface NamedMember {
  readonly id: string;
  /** Empty for a member that has not started yet. */
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export function formatNewMemberFlags({ id, peerUrls }: NamedMember, members: readonly NamedMember[]): string {
  const initial = members.flatMap((m) =>
    m.peerUrls.map((url) => `${m.id === id ? namePlaceholder : m.name || m.id}=${url}`),
  );
  return `--name ${namePlaceholder} --initial-advertise-peer-urls '${peerUrls.join(',')}' --initial-cluster '${initial.join(',')}' --initial-cluster-state existing`;
}
