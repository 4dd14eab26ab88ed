/** Typed access to the values of flags. */
import type { RawServerOptions } from './options.ts';
import { configFileOnlySettings, serverFlagTable } from './flag-table.ts';

export interface FlagAccessors {
  text(name: string): string;
  number(name: string): number;
  bool(name: string): boolean;
  list(name: string): readonly string[];
  given(name: string): boolean;
}

const knownNames = new Set([...serverFlagTable, ...configFileOnlySettings].map(({ name }) => name));

/** A misspelt name would otherwise read as undefined. @throws TypeError */
function checkName(name: string): string {
  if (!knownNames.has(name)) throw new TypeError(`no server flag ${name}`);
  return name;
}

export function typedFlagValues(options: RawServerOptions): FlagAccessors {
  return {
    text: (name: string): string => options.values.get(checkName(name)) as string,
    number: (name: string): number => options.values.get(checkName(name)) as number,
    bool: (name: string): boolean => options.values.get(checkName(name)) as boolean,
    list: (name: string): readonly string[] => options.values.get(checkName(name)) as readonly string[],
    given: (name: string): boolean => options.given.has(checkName(name)),
  };
}
