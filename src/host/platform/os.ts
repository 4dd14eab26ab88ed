/** The operating system that this process runs on. Only `src/host` may check it. */
export const isWindows = process.platform === 'win32';
export const isLinux = process.platform === 'linux';

/** The value of an environment variable. Windows ignores the case of names, but a copy of `process.env` does not. */
export function getEnv(env: NodeJS.ProcessEnv, name: string): string | undefined {
  if (!isWindows) return env[name];
  return env[name] ?? Object.entries(env).find(([key]) => key.toUpperCase() === name.toUpperCase())?.[1];
}
