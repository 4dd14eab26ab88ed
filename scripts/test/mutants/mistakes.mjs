// Finds plausible mutations in the syntax tree of a source file. Each one replaces a single span of text.
import ts from 'typescript';

const K = ts.SyntaxKind;

/** The replacement for each operator. Swaps that would affect only speed or types are omitted. */
const operators = new Map([
  [K.LessThanToken, '<='],
  [K.LessThanEqualsToken, '<'],
  [K.GreaterThanToken, '>='],
  [K.GreaterThanEqualsToken, '>'],
  [K.EqualsEqualsEqualsToken, '!=='],
  [K.ExclamationEqualsEqualsToken, '==='],
  [K.AmpersandAmpersandToken, '||'],
  [K.BarBarToken, '&&'],
  [K.PlusToken, '-'],
  [K.MinusToken, '+'],
  [K.AsteriskToken, '/'],
  [K.SlashToken, '*'],
  [K.AmpersandToken, '|'],
  [K.BarToken, '&'],
  [K.PlusEqualsToken, '-='],
  [K.MinusEqualsToken, '+='],
  [K.BarBarEqualsToken, '='],
  [K.AmpersandAmpersandEqualsToken, '='],
]);

/** Calls that only log, count or assert. Removing them changes no behaviour that a test should check. */
const tellsOnly =
  /^(invariant|must|failpoint\w*|console\.\w+|(this\.)?(#?\w+\.)*#?(log|logger)\.\w+|.*\b(metrics?|stats|spans?)\b.*\.\w+|.*\.(inc|observe|gauges?|counters?|histograms?))$/i;

/** Functions whose argument order does not matter. */
const symmetric = new Set(['equalBytes', 'either']);

const isOne = (node) => /^-?1$/.test(node.getText());
/** Matches a sort comparator such as `a < b ? -1 : 1`, in which only the signs matter, and not the order of ties. */
const isComparison = (node) => ts.isConditionalExpression(node) && isOne(node.whenTrue) && isOne(node.whenFalse);

/** @returns {{ start: number, end: number, text: string, kind: string }[]} in the order of the file */
export function mistakesIn(path, text) {
  const file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  const found = [];
  const put = (node, replacement, kind) =>
    found.push({ start: node.getStart(file), end: node.getEnd(), text: replacement, kind });
  const textOf = (node) => node.getText(file);
  const inFunction = (node) => {
    for (let n = node.parent; n !== undefined; n = n.parent) if (ts.isFunctionLike(n)) return true;
    return false;
  };

  /** Whether a statement or a whole block affects only logs and metrics. */
  const onlyTells = (node) => {
    if (ts.isBlock(node)) return node.statements.every(onlyTells);
    if (ts.isIfStatement(node)) return node.elseStatement === undefined && onlyTells(node.thenStatement);
    return (
      ts.isExpressionStatement(node) &&
      ts.isCallExpression(node.expression) &&
      tellsOnly.test(textOf(node.expression.expression))
    );
  };

  const visit = (node) => {
    // Skip types, logging and assertions, which do not affect behaviour.
    if (
      ts.isTypeNode(node) ||
      ts.isInterfaceDeclaration(node) ||
      ts.isTypeAliasDeclaration(node) ||
      ts.isImportDeclaration(node)
    )
      return;
    if (ts.isCallExpression(node) && tellsOnly.test(textOf(node.expression))) return;
    if (ts.isStatement(node) && !ts.isBlock(node) && onlyTells(node)) return;
    if (ts.isThrowStatement(node)) return;
    if (isOne(node) && isComparison(node.parent)) return;

    if (ts.isBinaryExpression(node)) {
      const other = operators.get(node.operatorToken.kind);
      const isText = [node.left, node.right].some((n) => ts.isStringLiteralLike(n) || ts.isTemplateExpression(n));
      const isBorder = other === '<=' || other === '>=';
      if (
        other !== undefined &&
        !(node.operatorToken.kind === K.PlusToken && isText) &&
        !(isBorder && isComparison(node.parent))
      )
        put(node.operatorToken, other, 'operator');
    } else if (ts.isIfStatement(node)) put(node.expression, `!(${textOf(node.expression)})`, 'condition');
    else if (ts.isConditionalExpression(node)) put(node.condition, `!(${textOf(node.condition)})`, 'condition');
    else if (ts.isExpressionStatement(node) && !ts.isAwaitExpression(node.expression)) {
      const call = ts.isCallExpression(node.expression) ? textOf(node.expression.expression) : '';
      if (call !== 'super' && !/\b(stats|metrics)\b/.test(textOf(node.expression))) put(node, ';', 'statement');
    } else if (ts.isReturnStatement(node) && node.expression === undefined) put(node, ';', 'statement');
    else if (ts.isContinueStatement(node) || ts.isBreakStatement(node)) put(node, ';', 'statement');
    else if (ts.isNumericLiteral(node) && inFunction(node) && !ts.isPropertyAssignment(node.parent))
      put(node, node.text === '0' ? '1' : String(Number(node.text) + 1), 'constant');
    else if (node.kind === K.TrueKeyword) put(node, 'false', 'constant');
    else if (node.kind === K.FalseKeyword) put(node, 'true', 'constant');

    if (ts.isCallExpression(node)) {
      const callee = textOf(node.expression);
      if (callee === 'Math.min') put(node.expression, 'Math.max', 'operator');
      else if (callee === 'Math.max') put(node.expression, 'Math.min', 'operator');
      else if (node.arguments.length >= 2 && !symmetric.has(callee)) {
        const [a, b] = node.arguments;
        if (textOf(a) !== textOf(b) && !ts.isFunctionLike(a) && !ts.isFunctionLike(b))
          found.push({
            start: a.getStart(file),
            end: b.getEnd(),
            text: `${textOf(b)}, ${textOf(a)}`,
            kind: 'arguments',
          });
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  return found;
}

/** Checks whether a mutated file still compiles. One TypeScript program is reused, so only the change is rechecked. */
export class Compiler {
  #service;
  #changed = new Map();

  constructor(top, files) {
    const config = ts.readConfigFile(`${top}/tsconfig.json`, ts.sys.readFile);
    const { options } = ts.parseJsonConfigFileContent(config.config, ts.sys, top);
    this.#service = ts.createLanguageService({
      getScriptFileNames: () => files,
      getScriptVersion: (f) => String(this.#changed.get(f)?.version ?? 0),
      getScriptSnapshot: (f) => {
        const text = this.#changed.get(f)?.text ?? ts.sys.readFile(f);
        return text === undefined ? undefined : ts.ScriptSnapshot.fromString(text);
      },
      getCurrentDirectory: () => top,
      getCompilationSettings: () => options,
      getDefaultLibFileName: (o) => ts.getDefaultLibFilePath(o),
      fileExists: ts.sys.fileExists,
      readFile: ts.sys.readFile,
      readDirectory: ts.sys.readDirectory,
      directoryExists: ts.sys.directoryExists,
      getDirectories: ts.sys.getDirectories,
    });
  }

  compiles(path, text) {
    const version = (this.#changed.get(path)?.version ?? 0) + 1;
    this.#changed.set(path, { version, text });
    const good =
      this.#service.getSyntacticDiagnostics(path).length === 0 &&
      this.#service.getSemanticDiagnostics(path).length === 0;
    this.#changed.set(path, { version: version + 1, text: undefined });
    return good;
  }
}
