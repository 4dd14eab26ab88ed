/**
 * Decides which connection settings apply to a command. A flag or variable overrides the same setting of a context, or
 * of the enclosing `shell`, and the alternatives to that setting. All other saved settings remain.
 */

export type SettingSource = 'flag' | 'variable' | 'context';

export interface Setting {
  /** The value as it was typed. */
  readonly value: string;
  readonly source: SettingSource;
}

/** Settings by the names of their flags. */
export type Settings = ReadonlyMap<string, Setting>;

export interface MergedSettings {
  readonly settings: Settings;
  /** Whether all saved settings were ignored, because the given ones select a cluster. */
  readonly isBypassed: boolean;
  /** The names of the given settings that changed or displaced a saved one. */
  readonly overrides: readonly string[];
}

export const clusterSettings: readonly string[] = ['endpoints', 'discovery-srv'];
export const passwordSettings = ['password', 'password-file', 'password-command'] as const;
export const loginSettings: readonly string[] = ['user', 'auth-jwt-token', ...passwordSettings];

/**
 * @param isDefault  the saved settings are those of the current context, which the command did not name. They are then
 * ignored if the command selects a cluster, so that a password is not sent to another cluster
 */
export function mergeConnectionSettings({
  given,
  saved,
  isDefault,
}: {
  readonly given: Settings;
  readonly saved: Settings;
  readonly isDefault: boolean;
}): MergedSettings {
  const isBypassed = isDefault && clusterSettings.some((name) => given.has(name));
  const settings = new Map([...saved, ...given]);
  const overrides = new Set<string>();
  for (const [name, { value }] of given) {
    const displaced =
      isBypassed && clusterSettings.includes(name) ? [...saved.keys()] : alternativesTo(name, value, saved);
    for (const other of displaced) if (!given.has(other) && settings.delete(other)) overrides.add(name);
    if (saved.has(name) && saved.get(name)?.value !== value) overrides.add(name);
  }
  return { settings, isBypassed, overrides: [...overrides] };
}

/** The saved settings that cannot be combined with a given one. */
function alternativesTo(name: string, value: string, saved: Settings): readonly string[] {
  const savedUser = saved.get('user')?.value;
  if (clusterSettings.includes(name)) return clusterSettings;
  if (passwordSettings.some((setting) => setting === name))
    return savedUser?.includes(':') === true ? loginSettings : passwordSettings;
  if (name === 'auth-jwt-token') return loginSettings;
  // One user's password is never sent for another user.
  if (name === 'user') return savedUser === undefined || savedUser === value ? ['auth-jwt-token'] : loginSettings;
  return [];
}
