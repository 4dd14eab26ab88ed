/** System file locations and path syntax. */
import { isAbsolute, join } from 'node:path';
import { getEnv, isLinux, isWindows } from './os.ts';

export const hostsFilePath = isWindows
  ? join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'drivers', 'etc', 'hosts')
  : '/etc/hosts';

/**
 * The path of the resolver configuration. Undefined on Windows, which has no such file, and on macOS, where the file
 * does not reflect the whole configuration.
 */
export const resolvConfPath = isLinux ? '/etc/resolv.conf' : undefined;

/** Whether this path is the null device. `/dev/null` is accepted on every system. */
export function isNullDevice(path: string): boolean {
  return path === '/dev/null' || (isWindows && path.toUpperCase() === 'NUL');
}

const userDirectories = {
  config: { xdg: 'XDG_CONFIG_HOME', windows: 'APPDATA', inHome: '.config' },
  cache: { xdg: 'XDG_CACHE_HOME', windows: 'LOCALAPPDATA', inHome: '.cache' },
  state: { xdg: 'XDG_STATE_HOME', windows: 'LOCALAPPDATA', inHome: '.local/state' },
} as const;

/** This program's directory for the user's settings, caches or history. Undefined without a home directory. */
export function userDirectory(env: NodeJS.ProcessEnv, kind: keyof typeof userDirectories): string | undefined {
  const { xdg, windows, inHome } = userDirectories[kind];
  // The XDG specification says to ignore relative paths. APPDATA comes before HOME, which only Git Bash sets, so that
  // all shells of Windows use the same directory.
  const base = [env[xdg], isWindows ? getEnv(env, windows) : undefined].find((dir) => isAbsolute(dir ?? ''));
  if (base !== undefined) return join(base, 'tsetcd');
  const home = env['HOME'];
  return home === undefined || home === '' ? undefined : join(home, inHome, 'tsetcd');
}
