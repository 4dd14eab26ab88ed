// Finds the reasons that a command's own source files can report.
import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import ts from 'typescript';
import { repoRoot } from '../../support/member.ts';

const reasonPattern = /^[a-z]+([A-Z0-9][a-z0-9]*)*$/;

/** The texts that an expression can have, if it is a literal or a choice between literals. */
function listLiterals(node: ts.Node | undefined): string[] {
  if (node === undefined) return [];
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse].flatMap(listLiterals);
  return ts.isStringLiteral(node) ? [node.text] : [];
}

const parse = (file: string): ts.SourceFile =>
  ts.createSourceFile(file, readFileSync(join(repoRoot, file), 'utf8'), ts.ScriptTarget.Latest, true);

function listNodes(node: ts.Node, nodes: ts.Node[] = []): ts.Node[] {
  nodes.push(node);
  ts.forEachChild(node, (child) => void listNodes(child, nodes));
  return nodes;
}

/** The files and those that they load, within the directories that `isFollowed` accepts. */
function loadWithImports(files: readonly string[], isFollowed: (file: string) => boolean): ts.SourceFile[] {
  const queue = new Set(files);
  return Array.from(queue.values(), (file) => {
    const source = parse(file);
    const code = source.text.replace(/^import type [^;]*;/gm, '');
    for (const [, path = ''] of code.matchAll(/(?:from |import\()'(\.[^']*\.ts)'/g)) {
      const next = relative(repoRoot, join(repoRoot, dirname(file), path)).replaceAll('\\', '/');
      if (isFollowed(next)) queue.add(next);
    }
    return source;
  });
}

/** A reason is the value of a property `reason`, or an argument for a parameter of that name. */
export function findReasons(files: readonly string[], isFollowed: (file: string) => boolean): Set<string> {
  const nodes = loadWithImports(files, isFollowed).flatMap((source) => listNodes(source));
  const positions = new Map<string, Set<number>>();
  for (const node of nodes.filter(ts.isParameter).filter(({ name }) => name.getText() === 'reason')) {
    const { parent } = node;
    const name = (parent.name ?? parent.parent.name)?.getText() ?? '';
    positions.getOrInsert(name, new Set()).add(parent.parameters.indexOf(node));
  }
  const listAt = (node: ts.Node): string[] => {
    if (ts.isPropertyAssignment(node) && node.name.getText() === 'reason') return listLiterals(node.initializer);
    if (!ts.isCallExpression(node) && !ts.isNewExpression(node)) return [];
    const callee = node.expression.getText().replace(/.*\./s, '');
    return [...(positions.get(callee) ?? [])].flatMap((at) => listLiterals(node.arguments?.[at]));
  };
  return new Set(nodes.flatMap(listAt).filter((text) => reasonPattern.test(text)));
}
