/** Shares one password among the connections of a command, and reloads it when the cluster rejects it. */

/** @param refused  the password that the cluster has just refused */
export type PasswordSource = (refused?: string) => Promise<string>;

/**
 * Caches the password that `load` returns, and reloads it when the cluster rejects it. A password that is rejected on
 * first use is not reloaded: it is wrong rather than outdated, and loading may prompt the user to unlock a password
 * store. An error from `load` is never cached.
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
      // Reloading may fail, since a pipe can be read only once and a secret store may be down. In that case keep the
      // rejected password, so that the login fails.
      cached = load().catch(() => password);
    }
    return cached ?? password;
  };
}
