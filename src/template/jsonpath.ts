/**
 * JSONPath as in kubectl: text with expressions in braces, `{range …}{end}`, `{"\n"}`, and filters
 * with one comparison. Never executes any part of the user's text.
 */
import { ExpressionScanner } from './scanner.ts';
import type { JsonTree } from '../decode/json-text.ts';
import { type FieldValue, orDefault, orMissing, readField } from './decoded-fields.ts';
import { compareJsonTrees, type OutputTemplate, formatJsonTree } from './output-template.ts';
import { OperationError } from '../base/operation-error.ts';
import { bytesToArgument } from '../base/text/quote.ts';

type Step =
  | { readonly kind: 'fields'; readonly names: readonly string[] }
  | {
      readonly kind: 'slice';
      readonly from?: number | undefined;
      readonly to?: number | undefined;
      readonly by: number;
    }
  | { readonly kind: 'indexes'; readonly at: readonly number[] }
  | { readonly kind: 'all' | 'deep' }
  | {
      readonly kind: 'filter';
      readonly left: Operand;
      readonly operator?: string | undefined;
      readonly right?: Operand | undefined;
    };

interface Path {
  /** Whether the path starts at the root of the response rather than at the current item of the range. */
  readonly absolute: boolean;
  readonly steps: readonly Step[];
}
type Operand = Path | { readonly literal: JsonTree };
type JsonPathNode = string | Path | { readonly range: Path; readonly body: readonly JsonPathNode[] };

/** Longest expression in characters, and deepest nesting of ranges. */
const lengthMax = 64 * 1024;
const depthMax = 50;

const controlEscapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

/** Resolves Go's escapes, in which `\xHH` and `\OOO` are bytes. Any other character after a backslash stands for itself. */
function unescapeString(text: string): string {
  return text.replace(
    /((?:\\x[\da-fA-F]{2}|\\[0-3][0-7]{2})+)|\\(u[\da-fA-F]{4}|U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})|\\([^])/g,
    (_all, bytes: string | undefined, code: string | undefined, char: string) => {
      if (code !== undefined) return String.fromCodePoint(Number.parseInt(code.slice(1), 16));
      if (bytes === undefined) return controlEscapes[char] ?? char;
      const numbers = bytes.split('\\').slice(1);
      return bytesToArgument(Buffer.from(numbers.map((n) => Number(n.startsWith('x') ? `0${n}` : `0o${n}`))));
    },
  );
}

class Parser extends ExpressionScanner {
  /** Whether any path in the expression begins with `$`. If so, key-value pairs cannot be printed one by one. */
  usesRoot = false;

  constructor(text: string) {
    super('jsonpath', text);
  }

  #expect(pattern: RegExp, name: string): string {
    return this.take(pattern) ?? this.fail(`${name} is missing`);
  }

  /** Parses up to the end of the text or the range. */
  parseNodes(depth = 0): JsonPathNode[] {
    if (depth > depthMax) this.fail('ranges are nested too deeply');
    const nodes: JsonPathNode[] = [];
    while (this.at < this.text.length) {
      const text = this.take(/[^{]+/y);
      if (text !== undefined) nodes.push(text);
      if (this.take(/\{\s*/y) === undefined) continue;
      if (this.take(/end\s*\}/y) !== undefined) return depth > 0 ? nodes : this.fail('{end} without {range}');
      if (this.take(/range\s+/y) !== undefined) {
        const range = this.#path();
        this.#expect(/\s*\}/y, '}');
        nodes.push({ range, body: this.parseNodes(depth + 1) });
        continue;
      }
      const quoted = this.#quoted();
      nodes.push(quoted ?? this.#path());
      this.#expect(/\s*\}/y, '}');
    }
    return depth === 0 ? nodes : this.fail('{end} is missing');
  }

  #quoted(): string | undefined {
    const text = this.take(/"(?:[^"\\]|\\[^])*"|'(?:[^'\\]|\\[^])*'/y);
    return text === undefined ? undefined : unescapeString(text.slice(1, -1));
  }

  #path(depth = 0): Path {
    const start = this.take(/[$@]/y);
    this.usesRoot ||= start === '$';
    const steps: Step[] = [];
    for (;;) {
      if (this.take(/\.\./y) !== undefined) {
        steps.push({ kind: 'deep' });
        if (this.take(/\*/y) !== undefined) steps.push({ kind: 'all' });
        else if (this.text[this.at] !== '[') steps.push(this.#field());
      } else if (this.take(/\.\*/y) !== undefined) steps.push({ kind: 'all' });
      else if (this.take(/\.(?=\[)/y) !== undefined) continue;
      else if (this.take(/\.(?![\s})]|$)/y) !== undefined) steps.push(this.#field());
      else if (this.take(/\[\s*/y) !== undefined) steps.push(this.#subscript(depth));
      else if (start !== undefined || steps.length > 0 || this.take(/\./y) !== undefined)
        return { absolute: start === '$', steps };
      else this.fail('expected a path such as .kvs[*].key');
    }
  }

  #field(): Step {
    const name = this.#expect(/(?:[^\s.,[\]{}()$@=<>!\\]|\\[^])+/y, 'a name');
    return { kind: 'fields', names: [name.replace(/\\([^])/g, '$1')] };
  }

  #subscript(depth: number): Step {
    let step: Step;
    if (this.take(/\*/y) !== undefined) step = { kind: 'all' };
    else if (this.take(/\?\s*\(\s*/y) !== undefined) {
      const left = this.#operand(depth + 1);
      const operator = this.take(/\s*([=!]=|[<>]=?)\s*/y);
      step = { kind: 'filter', left, operator, right: operator === undefined ? undefined : this.#operand(depth + 1) };
      this.#expect(/\s*\)/y, ') of the filter');
    } else {
      const names: string[] = [];
      for (let name = this.#quoted(); name !== undefined; name = this.take(/\s*,\s*/y) && this.#quoted())
        names.push(name);
      step = names.length > 0 ? { kind: 'fields', names } : this.#numbers();
    }
    this.#expect(/\s*\]/y, ']');
    return step;
  }

  #numbers(): Step {
    const number = (text: string | undefined): number | undefined =>
      text === undefined || text === '' ? undefined : Number(text);
    const text = this.#expect(/-?\d*(?:\s*[:,]\s*-?\d*)*/y, 'a number, a name in quotes, * or a filter').replace(
      /\s/g,
      '',
    );
    if (!text.includes(':')) {
      if (!/^-?\d+(,-?\d+)*$/.test(text)) this.fail('a number, a name in quotes, * or a filter is missing');
      return { kind: 'indexes', at: text.split(',').map(Number) };
    }
    const [from, to, by = 1, ...more] = text.split(':').map(number);
    if (more.length > 0 || text.includes(',') || by < 1) this.fail('a slice is [from:to] or [from:to:step]');
    return { kind: 'slice', from, to, by };
  }

  #operand(depth: number): Operand {
    if (depth > depthMax) this.fail('filters are nested too deeply');
    const quoted = this.#quoted();
    if (quoted !== undefined) return { literal: quoted };
    const word = this.take(/(-?\d+(?:\.\d+)?|true|false|null)(?=[\s)=!<>])/y);
    if (word === undefined) return this.#path(depth);
    return { literal: /^-?\d{16,}$/.test(word) ? BigInt(word) : (JSON.parse(word) as JsonTree) };
  }
}

const isMap = (v: JsonTree): v is ReadonlyMap<string, JsonTree> => v instanceof Map;
const isList = (v: JsonTree): v is readonly JsonTree[] => Array.isArray(v);
const childrenOf = (v: JsonTree): readonly JsonTree[] => (isMap(v) ? [...v.values()] : isList(v) ? v : []);

/**
 * Looks up a field by its whole name, dots included. If there is no such field, treats the dots as separators of a
 * nested path, as kubectl does.
 */
function findField(v: FieldValue, name: string): readonly FieldValue[] {
  const found = readField(v, name);
  if (found !== undefined) return [found];
  const dot = name.indexOf('.');
  const inner = dot < 0 ? undefined : readField(v, name.slice(0, dot));
  return inner === undefined ? [] : findField(inner, name.slice(dot + 1));
}

function* walkDescendants(v: JsonTree): Generator<JsonTree, void> {
  yield v;
  for (const child of childrenOf(v)) yield* walkDescendants(child);
}

class Evaluation {
  readonly #root: JsonTree;

  constructor(root: JsonTree) {
    this.#root = root;
  }

  /** @param resolve  says what an omitted protobuf field at the end of the path counts as */
  valuesOf({ absolute, steps }: Path, current: JsonTree, resolve = orDefault): readonly JsonTree[] {
    let values: readonly FieldValue[] = [absolute ? this.#root : current];
    for (const step of steps) {
      const before = values;
      // With several field names, results are ordered by name first, then by item.
      if (step.kind === 'fields') values = step.names.flatMap((name) => before.flatMap((v) => findField(v, name)));
      else values = before.flatMap((v) => this.#step(step, orMissing(v) ?? null));
    }
    return values.map(resolve).filter((v) => v !== undefined);
  }

  #step(step: Exclude<Step, { readonly kind: 'fields' }>, v: JsonTree): readonly JsonTree[] {
    switch (step.kind) {
      case 'all':
        return childrenOf(v);
      case 'deep':
        return [...walkDescendants(v)];
      case 'indexes':
        return isList(v) ? step.at.map((at) => v.at(at)).filter((item) => item !== undefined) : [];
      case 'slice':
        return isList(v) ? v.slice(step.from, step.to).filter((_, i) => i % step.by === 0) : [];
      case 'filter':
        return (isList(v) ? v : childrenOf(v)).filter((item) => this.#holds(step, item));
    }
  }

  #holds({ left, operator, right }: Extract<Step, { readonly kind: 'filter' }>, item: JsonTree): boolean {
    // A comparison with null tests for existence too.
    const testsExistence = right === undefined || [left, right].some((o) => 'literal' in o && o.literal === null);
    const values = (o: Operand): readonly JsonTree[] =>
      'literal' in o ? [o.literal] : this.valuesOf(o, item, testsExistence ? orMissing : orDefault);
    if (operator === undefined || right === undefined) return values(left).length > 0;
    const others = values(right);
    return values(left).some((a) => others.some((b) => compareJsonTrees(a, operator, b)));
  }

  text(nodes: readonly JsonPathNode[], current: JsonTree): string {
    let out = '';
    for (const node of nodes) {
      if (typeof node === 'string') out += node;
      else if ('range' in node)
        for (const item of this.valuesOf(node.range, current, orMissing)) out += this.text(node.body, item);
      else out += this.valuesOf(node, current).map(formatJsonTree).join(' ');
    }
    return out;
  }
}

/** @throws OperationError for an invalid expression */
export function compileJsonPath(expression: string): OutputTemplate {
  if (expression.length > lengthMax) throw new OperationError('usage', '--jsonpath: the expression is too long');
  // A single path needs no braces.
  const parser = new Parser(/^\s*[.$[][^{]*$/.test(expression) ? `{${expression.trim()}}` : expression);
  const nodes = parser.parseNodes();
  return {
    whole: (root) => new Evaluation(root).text(nodes, root),
    pairs: parser.usesRoot ? undefined : perKeyValueRenderer(nodes),
  };
}

/**
 * If the expression is a path through `.kvs[*]` or a single range over it, each key can be printed
 * as soon as it is read.
 */
function perKeyValueRenderer(nodes: readonly JsonPathNode[]): OutputTemplate['pairs'] {
  const steps = (node: JsonPathNode): readonly Step[] =>
    typeof node === 'string' ? [] : 'range' in node ? node.range.steps : node.steps;
  const firstName = (node: JsonPathNode): string | undefined => {
    const [first] = steps(node);
    return first?.kind === 'fields' && first.names.length === 1 ? first.names[0] : undefined;
  };
  const position = nodes.findIndex((node) => firstName(node) === 'kvs');
  const node = nodes[position];
  const ofHead = (other: JsonPathNode): boolean =>
    typeof other === 'string' || ['header', 'count', 'more'].includes(firstName(other) ?? '');
  if (node === undefined || typeof node === 'string' || !nodes.every((other) => other === node || ofHead(other)))
    return undefined;
  if (!['all', 'filter'].includes(steps(node)[1]?.kind ?? '')) return undefined;
  if (steps(node).some((step) => step.kind === 'fields' && step.names.length > 1)) return undefined;
  // Apply the path to a list that contains only this pair.
  const path = { absolute: false, steps: steps(node).slice(1) };
  const isRange = 'range' in node;
  return {
    before: (head) => new Evaluation(head).text(nodes.slice(0, position), head),
    pair: (kv, head) => {
      const evaluation = new Evaluation(head);
      if (isRange) return evaluation.text([{ range: path, body: node.body }], [kv]);
      const values = evaluation.valuesOf(path, [kv]);
      return values.length === 0 ? undefined : values.map(formatJsonTree).join(' ');
    },
    between: isRange ? '' : ' ',
    after: (head) => new Evaluation(head).text(nodes.slice(position + 1), head),
  };
}
