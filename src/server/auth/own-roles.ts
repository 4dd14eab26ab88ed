/** Chooses the role that should get a permission which one user lacks. */

export interface OwnRole {
  readonly name: string;
  /** Everyone who has the role. Empty for a user without a role: `name` is then one that no role has. */
  readonly users: readonly string[];
}

/** For each of these users that exists, the role that it shares with the fewest others. */
export function findOwnRoles(
  usernames: Iterable<string>,
  users: ReadonlyMap<string, { readonly roles: readonly string[] }>,
  roles: { has(name: string): boolean },
): Map<string, OwnRole> {
  const holders = new Map<string, string[]>();
  for (const [name, user] of users)
    for (const role of user.roles) holders.getOrInsertComputed(role, () => []).push(name);
  const found = new Map<string, OwnRole>();
  for (const name of usernames) {
    const own = users.get(name)?.roles.map((role) => ({ name: role, users: holders.get(role) ?? [] }));
    if (own === undefined) continue;
    // Among equally shared roles, the one with the user's name comes first.
    const rank = (role: OwnRole): number => 2 * role.users.length - Number(role.name === name);
    found.set(name, own.sort((a, b) => rank(a) - rank(b))[0] ?? { name: nameNewRole(name, roles), users: [] });
  }
  return found;
}

/** An existing role may grant much more, or may have been revoked from this user on purpose. */
function nameNewRole(user: string, roles: { has(name: string): boolean }): string {
  let name = `only-${user}`;
  for (let n = 2; roles.has(name); n++) name = `only-${user}-${n}`;
  return name;
}
