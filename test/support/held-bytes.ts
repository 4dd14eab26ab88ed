// Measures what a value keeps in memory without depending on the garbage collector.

/** The total size of the distinct buffers behind all bytes in a tree of objects, arrays and maps. */
export function countHeldBytes(value: unknown): number {
  const buffers = new Set<ArrayBufferLike>();
  const visit = (part: unknown): void => {
    if (ArrayBuffer.isView(part)) buffers.add(part.buffer);
    else if (part instanceof Map) part.forEach(visit);
    else if (typeof part === 'object' && part !== null) Object.values(part).forEach(visit);
  };
  visit(value);
  return [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
}
