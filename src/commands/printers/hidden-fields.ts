/**
 * Responses omit fields that are zero or empty, but a Go template would print such a field as `<no value>`. Templates
 * therefore get them as hidden fields: they can be read by name, and are left out when an object is printed or iterated.
 */
import type { JsonTree } from '../../decode/json-text.ts';

/** Precedes the name of a hidden field in JSON text. Unicode reserves this character for internal use. */
export const hiddenFieldMark = '\ufdd0';

/** Whether an output format needs hidden fields. A template that tests for missing fields must not find them. */
export const needsHiddenFields = (format: string): boolean =>
  /^(go-)?template=/.test(format) && !/\{\{([^{}]*[\s(|])?(exists|nil)[\s)}]/.test(format);

class MapWithHiddenFields extends Map<string, JsonTree> {
  readonly hidden = new Map<string, JsonTree>();

  override get(name: string): JsonTree | undefined {
    return this.hidden.get(name) ?? super.get(name);
  }
}

export function hideMarkedFields(tree: JsonTree): JsonTree {
  if (Array.isArray(tree)) return tree.map(hideMarkedFields);
  if (!(tree instanceof Map)) return tree;
  const fields = new MapWithHiddenFields();
  for (const [name, value] of tree as ReadonlyMap<string, JsonTree>)
    if (name.startsWith(hiddenFieldMark)) fields.hidden.set(name.slice(hiddenFieldMark.length), value);
    else fields.set(name, hideMarkedFields(value));
  return fields;
}
