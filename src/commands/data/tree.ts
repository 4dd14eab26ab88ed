/** The content of JSON and YAML files: values as they were written, with line numbers. */
import { excerpt, invalidInput } from './input-text.ts';

/**
 * A value: text (also for numbers and booleans, as they were written), `null`, bytes, a list or a
 * map.
 */
export type Tree = string | null | Uint8Array | readonly Tree[] | Fields;

/** Deepest accepted nesting; pairs need three levels. */
export const depthMax = 100;

export interface Field {
  readonly name: string;
  readonly value: Tree;
  readonly line: number;
}

/** A map with its names in order, without duplicates. */
export class Fields {
  readonly line: number;
  readonly #fields = new Map<string, Field>();

  constructor(line: number) {
    this.line = line;
  }

  /** @throws CommandError for a repeated name, since one of the values would be lost */
  add(field: Field, file: string): void {
    const before = this.#fields.get(field.name);
    if (before !== undefined) throw invalidInput(`${file}:${field.line}: key ${excerpt(field.name)} stands in line ${before.line} already`);
    this.#fields.set(field.name, field);
  }

  /** Undefined where there is none. */
  get(name: string): Tree | undefined {
    return this.#fields.get(name)?.value;
  }

  has(name: string): boolean {
    return this.#fields.has(name);
  }

  get size(): number {
    return this.#fields.size;
  }

  get names(): string[] {
    return [...this.#fields.keys()];
  }

  get all(): Field[] {
    return [...this.#fields.values()];
  }
}

/** Whether it is a list. `Array.isArray` does not narrow the type of read-only arrays. */
export const isList = (tree: Tree | undefined): tree is readonly Tree[] => Array.isArray(tree);
