/** Shares one password among the connections of a command, and reloads it when the cluster refuses it. */

/** @param refused  the password that the cluster has just refused */
export type PasswordSource = (refused?: string) => Promise<string>;

/**
 * A password that is refused at its first use is wrong, not outdated, so it is not reloaded: the
 * command may ask the user to unlock a store. A failure is never cached.
 */
export function cachePassword(
  load: () => Promise<string>,
  { canReload }: { readonly canReload: boolean },
): PasswordSource {
  let cached: Promise<string> | undefined;
  let useCount = 0;
  return async (refused) => {
    const used = (cached ??= load());
    let password: string;
    try {
      password = await used;
    } catch (error) {
      if (cached === used) cached = undefined;
      throw error;
    }
    if (refused === undefined) useCount++;
    if (refused !== password || !canReload) return password;
    if (cached === used && useCount > 1) {
      useCount = 1;
      // A pipe can be read only once, and a secret store may be down. Then the refusal stands.
      cached = load().catch(() => password);
    }
    return cached ?? password;
  };
}
