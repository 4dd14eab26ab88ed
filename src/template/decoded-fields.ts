/** What templates and JSONPath know about decoded values beyond their JSON: protobuf's defaults, and YAML's stored text. */
import type { JsonTree } from '../decode/json-text.ts';
import { templateMarks } from '../decode/template-marks.ts';

const defaults = new WeakMap<object, ReadonlyMap<string, JsonTree>>();
const emptyMessages = new WeakMap<object, JsonTree>();
const storedTexts = new WeakMap<object, string>();

/** A field that protobuf left out. It prints and compares as its default, but is false, and does not exist. */
export class OmittedField {
  /** Undefined if there is nothing to print. */
  readonly value: JsonTree | undefined;
  /** The object in which further fields are looked up. */
  readonly message: JsonTree | undefined;

  constructor(value: JsonTree | undefined, message?: JsonTree) {
    this.value = value;
    this.message = message;
  }
}

export type FieldValue = JsonTree | OmittedField | undefined;

export const orDefault = (v: FieldValue): JsonTree | undefined => (v instanceof OmittedField ? v.value : v);
export const orMissing = (v: FieldValue): JsonTree | undefined => (v instanceof OmittedField ? undefined : v);

export function readField(parent: FieldValue, name: string): FieldValue {
  const object = parent instanceof OmittedField ? parent.message : parent;
  if (!(object instanceof Map)) return undefined;
  const found = (object as ReadonlyMap<string, JsonTree>).get(name);
  if (name === 'value' && emptyMessages.has(object)) return new OmittedField(found, emptyMessages.get(object));
  const fallback = found === undefined || found === null ? defaults.get(object)?.get(name) : undefined;
  return fallback === undefined ? found : new OmittedField(fallback);
}

/** The stored text, for a whole value that was guessed to be YAML. Any other value is returned unchanged. */
export function orStoredText<T>(v: T): T | string {
  return (typeof v === 'object' && v !== null ? storedTexts.get(v) : undefined) ?? v;
}

/** Removes the fields of `templateMarks`, and remembers what they say. Changes the maps of `tree`. */
export function resolveTemplateMarks(tree: JsonTree): JsonTree {
  if (Array.isArray(tree)) return tree.map(resolveTemplateMarks);
  if (!(tree instanceof Map)) return tree;
  const fields = tree as Map<string, JsonTree>;
  const guessed = fields.get(templateMarks.guessedYaml);
  if (Array.isArray(guessed)) {
    const [text, content] = guessed as [string, JsonTree];
    // An empty document or a single scalar stays its value, since conditions and comparisons depend on that.
    if (typeof content === 'object' && content !== null) storedTexts.set(content, text);
    return content;
  }
  let omitted: Map<string, JsonTree> | undefined;
  for (const [name, item] of fields) {
    const resolved = resolveTemplateMarks(item);
    if (name === templateMarks.defaults && resolved instanceof Map) defaults.set(fields, resolved);
    else if (name === templateMarks.emptyMessage) emptyMessages.set(fields, resolved);
    else if (name.startsWith(templateMarks.omittedField)) {
      (omitted ??= new Map()).set(name.slice(templateMarks.omittedField.length), resolved);
      fields.delete(name);
    } else fields.set(name, resolved);
  }
  if (omitted !== undefined) defaults.set(fields, omitted);
  fields.delete(templateMarks.defaults);
  fields.delete(templateMarks.emptyMessage);
  return fields;
}
