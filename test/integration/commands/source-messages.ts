// Extracts the texts of a source file, with a placeholder for whatever is computed at run time.
import ts from 'typescript';

/** Stands for one computed word, or a part of one. */
const word = '§';
/** Stands for any number of computed flags. */
export const moreFlags = '¶';

const isText = (node: ts.Node): boolean =>
  ts.isStringLiteralLike(node) ||
  ts.isTemplateExpression(node) ||
  (ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.PlusToken);

/** The initializer of a constant in an enclosing block. */
function findConstant(name: ts.Identifier): ts.Expression | undefined {
  for (let scope = name.parent; scope !== undefined; scope = scope.parent) {
    if (!ts.isBlock(scope) && !ts.isSourceFile(scope)) continue;
    const declarations = scope.statements.filter(ts.isVariableStatement).flatMap((s) => s.declarationList.declarations);
    const found = declarations.find((d) => d.name.getText() === name.text && d.end < name.pos);
    if (found !== undefined) return found.initializer;
  }
  return undefined;
}

/** The command of a call to a function that adds the program's name and the connection flags. */
function renderCall(node: ts.Node): string | undefined {
  if (!ts.isCallExpression(node)) return undefined;
  const [first, name, , flags] = node.arguments;
  const callee = node.expression.getText();
  if (/^c\.command(At)?$/.test(callee)) return `tsetcd ${render(first!)}`;
  if (callee !== 'formatFollowUpCommand') return undefined;
  const listed = flags !== undefined && ts.isArrayLiteralExpression(flags) ? flags.elements : [];
  return ['tsetcd', render(name!), word, ...listed.map((flag) => (isText(flag) ? render(flag) : ''))].join(' ');
}

function render(node: ts.Node): string {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (ts.isTemplateExpression(node))
    return node.head.text + node.templateSpans.map((span) => render(span.expression) + span.literal.text).join('');
  if (ts.isBinaryExpression(node) && isText(node)) return render(node.left) + render(node.right);
  if (ts.isParenthesizedExpression(node)) return render(node.expression);
  if (ts.isConditionalExpression(node)) return render(node.whenTrue) || render(node.whenFalse);
  const constant = ts.isIdentifier(node) ? findConstant(node) : undefined;
  if (constant !== undefined && (isText(constant) || ts.isConditionalExpression(constant))) return render(constant);
  if (/^(\w+\.)?(program|programName|program\.name)$/.test(node.getText())) return 'tsetcd';
  return renderCall(node) ?? (/^flags?$/.test(node.getText()) ? moreFlags : word);
}

export function listMessages(source: string, fileName = 'source.ts'): string[] {
  const messages: string[] = [];
  const visit = (node: ts.Node): void => {
    const isPart = ts.isBinaryExpression(node.parent) && isText(node.parent);
    if ((isText(node) && !isPart) || renderCall(node) !== undefined) messages.push(render(node));
    ts.forEachChild(node, visit);
  };
  ts.forEachChild(ts.createSourceFile(fileName, source, ts.ScriptTarget.Latest, true), visit);
  return messages;
}
