/**
 * Makes `instanceof` work across copies of the same class. A program may `import` one part of the package and `require`
 * another, and a test runner may reload it for each file. Call this in a static block.
 */
export function enableCrossCopyInstanceof(type: { readonly prototype: object }, name: string): void {
  const mark = Symbol.for(`tsetcd.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, other: unknown): boolean {
      // Subclasses inherit this method. For them, fall back to the standard `instanceof` check.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, other);
      return typeof other === 'object' && other !== null && mark in other;
    },
  });
}
