/** Typed access to the values of flags. */
import type { RawServerOptions } from './options.ts';

export interface FlagAccessors {
  text(name: string): string;
  number(name: string): number;
  bool(name: string): boolean;
  list(name: string): readonly string[];
  given(name: string): boolean;
}

export function typedFlagValues(options: RawServerOptions): FlagAccessors {
  return {
    text: (name: string): string => options.values.get(name) as string,
    number: (name: string): number => options.values.get(name) as number,
    bool: (name: string): boolean => options.values.get(name) as boolean,
    list: (name: string): readonly string[] => options.values.get(name) as readonly string[],
    given: (name: string): boolean => options.given.has(name),
  };
}
