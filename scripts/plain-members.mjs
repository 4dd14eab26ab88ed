// Rewrites a bundle's private class members as ordinary properties, for speed. Until V8 has optimised a function, each
// `this.#name` needs a keyed lookup, and creating an object with private methods needs a call into the runtime. These
// costs were a large part of the latency of a member's first requests.
import { createRequire } from 'node:module';

/**
 * Returns the script with each `#name` replaced by a property name unique to its class. TypeScript has already checked
 * privacy, so no run-time check is needed.
 * @param {string} text a bundled script
 */
export function withPlainMembers(text) {
  const ts = createRequire(import.meta.url)('typescript');
  const file = ts.createSourceFile('bundle.js', text, ts.ScriptTarget.Latest, true, ts.ScriptKind.JS);
  const parts = [];
  let copied = 0;
  let classes = 0;
  /** For each enclosing class, innermost last: its private names and their replacements. */
  const scopes = [];
  const replace = (node, by) => {
    const start = node.getStart(file);
    // Minified code may have `async#name`, where the new name needs a space before it.
    parts.push(text.slice(copied, start), /[\w$]/.test(text[start - 1]) ? ` ${by}` : by);
    copied = node.end;
  };
  const visit = (node) => {
    if (ts.isClassLike(node)) {
      const number = ++classes;
      const names = node.members
        .map((m) => m.name)
        .filter((name) => name !== undefined && ts.isPrivateIdentifier(name));
      scopes.push(new Map(names.map((name) => [name.text, `$${name.text.slice(1)}_${number}`])));
      ts.forEachChild(node, visit);
      scopes.pop();
    } else if (ts.isPrivateIdentifier(node)) {
      const name = scopes.findLast((names) => names.has(node.text)).get(node.text);
      replace(node, ts.isBinaryExpression(node.parent) ? `'${name}'` : name);
    } else ts.forEachChild(node, visit);
  };
  ts.forEachChild(file, visit);
  return parts.join('') + text.slice(copied);
}
