/** Reads JSON files: numbers stay as they were written, and repeated names are refused. */
import { quoteExcerpt, invalidInputError } from './input-text.ts';
import { documentDepthMax, DocumentMap, type DocumentTree } from './document-tree.ts';
import { OperationError } from '../../base/operation-error.ts';
import { JsonReader, type JsonBuilder } from '../../decode/json-reader.ts';
import { InputErrors } from './input-errors.ts';

/** The text breaks JSON's grammar, as opposed to a limit or a rule about its content. */
export class JsonSyntaxError extends OperationError {}

export interface JsonTreeWithLine {
  readonly tree: DocumentTree;
  /** The line in which the value begins. */
  readonly line: number;
}

/**
 * The values of a text, in order. There may be several, as `jq` prints them, or none.
 * @param line  the line number at which the text begins.
 * @param onValue  called for each value, and may throw
 * @throws OperationError
 */
export function parseJsonTrees(text: string, file: string, line = 1, onValue?: () => void): JsonTreeWithLine[] {
  const errors = new InputErrors();
  const count = <T>(value: T): T => {
    onValue?.();
    return value;
  };
  const builder: JsonBuilder<DocumentTree, DocumentMap> = {
    depthMax: documentDepthMax,
    string: count,
    literal: (value) => count(value === 'null' ? null : value),
    list: count,
    object: (at) => count(new DocumentMap(at)),
    addField: (to, field) => errors.attempt(() => to.add(field, file)),
    excerpt: quoteExcerpt,
    syntaxError: (cause, at) =>
      new JsonSyntaxError('invalidInput', `${file}:${at}: invalid JSON: ${cause}`, { reason: 'invalidJson' }),
    limitError: (cause, at) => invalidInputError(`${file}:${at}: ${cause}`),
  };
  const values = new JsonReader(text, builder, line).all();
  errors.throwIfAny();
  return values;
}
