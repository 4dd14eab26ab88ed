import { join } from 'node:path';

/** The user's XDG folder for settings, or for caches. Undefined without a home directory. */
export function xdgUserDirectory(env: NodeJS.ProcessEnv, kind: 'CONFIG' | 'CACHE'): string | undefined {
  const given = env[`XDG_${kind}_HOME`];
  // The specification says to ignore relative paths.
  if (given?.startsWith('/') === true) return join(given, 'tsetcd');
  const home = env['HOME'];
  return home === undefined || home === '' ? undefined : join(home, kind === 'CONFIG' ? '.config' : '.cache', 'tsetcd');
}
