// Tests setting global flags through `ETCDCTL_*` environment variables.
import { expect, it } from 'vitest';
import {
  applyEnvironmentToFlags,
  checkUnknownVariables,
  envVariableForFlag,
} from '../../../../../src/commands/cli/flags/environment.ts';
import { ParsedFlags } from '../../../../../src/commands/cli/flags/flags.ts';
import type { FlagSpec } from '../../../../../src/commands/cli/spec.ts';
import { CommandError, ExitCode } from '../../../../../src/commands/process/exit.ts';

const specs: readonly FlagSpec[] = [
  { name: 'endpoints', type: 'strings', default: 'a', usage: '' },
  { name: 'dial-timeout', type: 'duration', default: '2s', usage: '' },
  { name: 'hex', type: 'bool', usage: '' },
];

it('envVariableForFlag maps a flag name to its ETCDCTL_ variable', () => {
  expect(specs.map((s) => envVariableForFlag(s.name))).toEqual([
    'ETCDCTL_ENDPOINTS',
    'ETCDCTL_DIAL_TIMEOUT',
    'ETCDCTL_HEX',
  ]);
});

function read(env: NodeJS.ProcessEnv, ...words: string[]): { flags: ParsedFlags; warned: unknown[]; error: unknown } {
  const flags = new ParsedFlags(specs);
  flags.parse(words);
  const warned: unknown[] = [];
  const warn = (line: string): void => {
    const { level, msg, ...fields } = JSON.parse(line) as Record<string, unknown>;
    warned.push([level, msg, fields['environment-variable']]);
  };
  try {
    applyEnvironmentToFlags(flags, specs, env, warn);
    checkUnknownVariables(flags, specs, env, warn, false);
    return { flags, warned, error: undefined };
  } catch (error) {
    return { flags, warned, error };
  }
}

it('ETCDCTL_ variables fill in unset flags, and empty or invalid values are ignored', () => {
  const { flags, warned, error } = read({ ETCDCTL_ENDPOINTS: 'b,c', ETCDCTL_DIAL_TIMEOUT: 'soon', ETCDCTL_HEX: '' });
  expect([
    flags.strings('endpoints'),
    flags.duration('dial-timeout'),
    flags.given('dial-timeout'),
    flags.given('hex'),
  ]).toEqual([['b', 'c'], 2000, false, false]);
  expect([warned, error]).toEqual([[], undefined]);
});

it('setting both a flag and its ETCDCTL_ variable is an error, even if the variable is empty', () => {
  for (const value of ['true', '']) {
    const { warned, error } = read({ ETCDCTL_HEX: value }, '--hex');
    expect(error).toEqual(new CommandError(ExitCode.Error, ''));
    expect(warned).toEqual([
      [
        'fatal',
        'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
        'ETCDCTL_HEX',
      ],
    ]);
  }
});

it('unknown ETCDCTL_ variables cause a warning, except those of the watch command', () => {
  const env = {
    ETCDCTL_NOPE: '1',
    ETCDCTL_WATCH_KEY: 'k',
    ETCDCTL_WATCH_RANGE_END: 'l',
    ETCD_NAME: 'm',
    ETCDCTL_HEX: 'true',
  };
  const { flags, warned } = read(env);
  expect(flags.bool('hex')).toBe(true);
  expect(warned).toEqual([['warn', 'unrecognized environment variable', 'ETCDCTL_NOPE=1']]);
});
