/** Names the types of values, for errors about mistakes in the calling program. */

/** The built-in type of a value, such as `Object`, `Map` or `Promise`. Unlike `instanceof`, this works across realms. */
export const typeTag = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

/** Names the type of a value for a message. The value itself may be a secret. */
export function describeType(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  const tag = typeof value === 'object' ? typeTag(value) : typeof value;
  if (tag === 'Promise') return 'a promise that was not awaited';
  const name = tag === 'Object' || tag === 'Array' ? tag.toLowerCase() : tag;
  return `${/^[aeio]/i.test(name) ? 'an' : 'a'} ${name}`;
}
