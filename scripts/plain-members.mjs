// Private members of a bundle as ordinary properties. Until V8 has optimised a function it finds `this.#name` by a key that it has to look up itself, and each
// object of a class with private methods takes a call into the runtime: a member's first requests took a good part of their time for that.
import { createRequire } from 'node:module';

/**
 * The same program with `#name` as a property that no other class has. What the compiler has checked does not need the check at run time.
 * @param {string} text a bundled script
 */
export function withPlainMembers(text) {
  const ts = createRequire(import.meta.url)('typescript');
  const file = ts.createSourceFile('bundle.js', text, ts.ScriptTarget.Latest, true, ts.ScriptKind.JS);
  const parts = [];
  let copied = 0;
  let classes = 0;
  /** Of the classes around a place, innermost last: their private names and what these become. */
  const scopes = [];
  const replace = (node, by) => {
    const start = node.getStart(file);
    // `async#name` needs no space between them.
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
