/**
 * `tsetcd server --check-config`: shows the configuration that results from a command line, the
 * environment or a config file, without starting anything.
 */
import { formatDuration } from '../../base/duration.ts';
import { findDefaultRouteAddress } from '../../host/default-host.ts';
import { readMemoryLimitBytes } from '../../host/memory-limit.ts';
import { buildServerConfig } from '../../server/config/build-config.ts';
import {
  flagEnvVarName,
  configFileOnlySettings,
  type ServerFlagDef,
  serverFlagTable,
} from '../../server/config/flag-table.ts';
import { formatServerFlagValue, type ServerFlagValue } from '../../server/config/flag-values.ts';
import type { RawServerOptions } from '../../server/config/options.ts';

/** Explains the configuration as text. @throws ConfigError when a member would not start */
export function explainConfig(options: RawServerOptions, given: { readonly argv: readonly string[] }): string {
  const { remarks } = buildServerConfig(options, findDefaultRouteAddress, readMemoryLimitBytes());
  const lines: string[] = [];
  const flags = serverFlagTable.filter((f) =>
    given.argv.some((a) => a.replace(/^--?/, '').split('=', 1)[0] === f.name && a.startsWith('-')),
  );
  if (options.configFile !== undefined) {
    lines.push(`Configuration read from ${options.configFile}.`);
    const { ignored = [] } = options;
    if (ignored.length > 0) lines.push(`Ignored, because a configuration file is used: ${ignored.join(', ')}.`);
  } else lines.push('From flags and the environment; there is no config file.');
  const settings =
    options.configFile === undefined
      ? serverFlagTable
      : [...serverFlagTable, ...configFileOnlySettings].filter((f) => f.key !== undefined);
  const set = settings.filter((f) => options.given.has(f.name) && f.section !== 'Meta');
  lines.push('', set.length === 0 ? 'All settings have their default values.' : 'Set:');
  for (const flag of set) {
    const value = options.values.get(flag.name);
    const { shown, note = '' } = formatSetting(flag, value, options.configFile !== undefined);
    const from =
      options.configFile !== undefined ? flag.key : flags.includes(flag) ? `--${flag.name}` : flagEnvVarName(flag.name);
    lines.push(`  ${flag.name} = ${shown}  (${from}; default ${JSON.stringify(flag.value)}${note})`);
  }
  const warnings = remarks.filter((r) => r.level === 'warn' && !('ignored' in r.fields));
  if (warnings.length > 0)
    lines.push(
      '',
      'Warnings:',
      ...warnings.map(({ message, fields }) => {
        const details = Object.entries(fields).filter(([name, v]) => name !== 'event' && typeof v === 'string');
        return `  ${[message, ...details.map(([, v]) => v)].join(': ')}`;
      }),
    );
  lines.push('', 'The configuration is valid.', '');
  return lines.join('\n');
}

/**
 * Formats a value for scripts, which read `shown`. A duration is its bare milliseconds there, and `note` has the unit.
 * The exception is `scrub-interval` in a file: copied back, its bare number would make the scrub run without a pause.
 */
function formatSetting(
  { name, kind }: ServerFlagDef,
  value: ServerFlagValue | undefined,
  isFromFile: boolean,
): { readonly shown: string; readonly note?: string } {
  if (name.endsWith('password')) return { shown: '***' };
  const shown = value === undefined ? '' : formatServerFlagValue(value);
  if (kind !== 'duration' || typeof value !== 'number') return { shown };
  const usual = formatDuration(value);
  const withUnit = value === 0 || usual === `${value}ms` ? `${value} ms` : `${value} ms, or ${usual}`;
  return isFromFile && name === 'scrub-interval' ? { shown: withUnit } : { shown, note: `; set to ${withUnit}` };
}
