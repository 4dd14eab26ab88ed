/** The content of JSON and YAML files: values as they were written, with line numbers. */
import { quoteExcerpt, invalidInputError } from './input-text.ts';
import { mapReportingAll } from './input-errors.ts';

/**
 * A value: text (also for numbers and booleans, as they were written), `null`, bytes, a list or a
 * map.
 */
export type DocumentTree = string | null | Uint8Array | readonly DocumentTree[] | DocumentMap;

/** Maximum nesting depth; key-value pairs need three levels. */
export const documentDepthMax = 100;

export interface DocumentField {
  readonly name: string;
  readonly value: DocumentTree;
  readonly line: number;
}

/** A map with its names in order, without duplicates. */
export class DocumentMap {
  readonly line: number;
  readonly #fields = new Map<string, DocumentField>();

  constructor(line: number) {
    this.line = line;
  }

  /** @throws OperationError for a name that is repeated with another value, since one of them would be lost */
  add(field: DocumentField, file: string): void {
    const before = this.#fields.get(field.name);
    if (typeof field.value === 'string' && before?.value === field.value) return;
    if (before !== undefined)
      throw invalidInputError(
        `${file}:${field.line}: key ${quoteExcerpt(field.name)} is already defined in line ${before.line}`,
        'duplicateKeyInInput',
      );
    this.#fields.set(field.name, field);
  }

  /**
   * Every reader that picks fields from a map must call this, since a misspelt or misplaced field may hold data.
   * @param what  names the map in messages
   * @throws OperationError
   */
  refuseUnknownFields(known: readonly string[], what: string, file: string): void {
    mapReportingAll(this.all, ({ name, line }) => {
      if (!known.includes(name))
        throw invalidInputError(
          `${file}:${line}: unknown field ${quoteExcerpt(name)} in ${what}: check its spelling and indentation`,
          'unknownField',
        );
    });
  }

  /** Returns undefined if there is no such field. */
  get(name: string): DocumentTree | undefined {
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

  get all(): DocumentField[] {
    return [...this.#fields.values()];
  }
}

/** Whether it is a list. `Array.isArray` does not narrow the type of read-only arrays. */
export const isDocumentList = (tree: DocumentTree | undefined): tree is readonly DocumentTree[] => Array.isArray(tree);
