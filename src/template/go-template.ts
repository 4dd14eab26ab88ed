/**
 * Go templates as in `kubectl -o go-template`: fields, variables, `if`, `with`, `range`, pipelines,
 * and the functions of `template-functions.ts`. Nested templates, `break` and methods are not
 * supported; lists and objects are printed as JSON. Never executes any part of the user's text.
 */
import { describePosition, ExpressionScanner } from './scanner.ts';
import type { JsonTree } from '../decode/json-text.ts';
import { type FieldValue, orDefault, orMissing, orStoredText, readField } from './decoded-fields.ts';
import {
  argumentCounts,
  compareStrings,
  indexValue,
  templateFunctions,
  type TemplateFunctions,
} from './template-functions.ts';
import { formatTemplateValue, isTemplateTruthy, shorten, templateError, type TemplateValue } from './template-value.ts';
import { checkArguments, comparingFunctions, missingFieldError } from './strict-checks.ts';
import type { OutputTemplate } from './output-template.ts';
import { OperationError } from '../base/operation-error.ts';

interface Operand {
  /**
   * The value to which `fields` are applied: `.` or a variable (named with its `$`), a literal, a function call, or a
   * pipeline in parentheses.
   */
  readonly of: { readonly name: string } | { readonly literal: TemplateValue } | { readonly call: string } | Pipeline;
  readonly fields: readonly string[];
}
interface Pipeline {
  readonly commands: readonly (readonly Operand[])[];
}
interface Action extends Pipeline {
  readonly kind: 'print' | 'if' | 'with' | 'range';
  /** The variables to which the pipeline's value is assigned. `declares` is true if they are new (`:=`). */
  readonly variables: readonly string[];
  readonly declares: boolean;
  /** Quotes the action and says where it is, for errors. */
  readonly locate: () => string;
  readonly body: readonly Node[];
  readonly otherwise: readonly Node[];
}
type Node = string | Action;

export interface TemplateOptions {
  /** Makes it an error to read a missing field, to print a missing value, or to compare values of different types. */
  readonly strict: boolean;
  /** Functions besides the usual ones. */
  readonly functions: TemplateFunctions;
}

/** Longest template in characters, and deepest nesting of blocks and parentheses. */
const lengthMax = 64 * 1024;
const depthMax = 50;

class Parser extends ExpressionScanner {
  #trimNext = false;
  /** Whether the template uses any variable. If it does, key-value pairs cannot be printed one by one. */
  usesVariables = false;
  readonly #functions: readonly string[];
  readonly #isStrict: boolean;
  /** The variables that may hold a missing value. */
  readonly #optional = new Set<string>();

  constructor(text: string, { functions, strict }: TemplateOptions) {
    super('template', text);
    // `Evaluation` has the first three itself.
    this.#functions = ['and', 'or', 'index', ...Object.keys(functions)];
    this.#isStrict = strict;
  }

  /** Parses nodes until it reaches the end of the template, an `{{end}}` or an `{{else …}}`. */
  nodes(depth = 0): Node[] {
    if (depth > depthMax) this.fail('blocks are nested too deeply');
    const nodes: Node[] = [];
    for (;;) {
      const start = this.text.indexOf('{{', this.at);
      let text = this.text.slice(this.at, start < 0 ? undefined : start);
      if (this.#trimNext) text = text.replace(/^[ \t\r\n]+/, '');
      this.at = start < 0 ? this.text.length : start + 2;
      const trims = this.take(/-(?=\s)/y) !== undefined;
      if (trims) text = text.replace(/(?<![ \t\r\n])[ \t\r\n]+$/, '');
      if (text !== '') nodes.push(text);
      if (start < 0) return depth === 0 ? nodes : this.fail('{{end}} is missing');
      if (this.take(/\s*\/\*[^]*?\*\//y) !== undefined) {
        this.#close();
        continue;
      }
      if (this.take(/\s*(?:end|else)\b/y) !== undefined) {
        if (depth === 0) this.fail('{{end}} or {{else}} without a block');
        return nodes;
      }
      nodes.push(this.#action(depth));
    }
  }

  #close(): void {
    const end = this.take(/\s+-\}\}|\s*\}\}/y) ?? this.fail('}} is missing');
    this.#trimNext = end.includes('-');
  }

  #action(depth: number): Action {
    const { at } = this;
    const kind = (this.take(/\s*(if|with|range)\b/y) ?? 'print') as Action['kind'];
    const variables: string[] = [];
    const names = this.take(/\s*(\$\w+(?:\s*,\s*\$\w+)?\s*:?=)(?!=)/y);
    if (names !== undefined) variables.push(...(names.match(/\$\w+/g) ?? []));
    this.usesVariables ||= names !== undefined;
    if (variables.length > 1 && kind !== 'range') this.fail('only range sets two variables');
    const pipeline = this.#pipeline(depth);
    const source = this.text.slice(at, this.at);
    const locate = (): string =>
      `{{${shorten(source.trim().replace(/\s+/g, ' '))}}} at ${describePosition(this.text, at)}`;
    const head = { kind, locate, variables, declares: names?.includes(':') === true, ...pipeline };
    if (this.#mayBeMissing({ of: head, fields: [] })) for (const name of variables) this.#optional.add(name);
    this.#close();
    if (kind === 'print') return { ...head, body: [], otherwise: [] };
    const body = this.nodes(depth + 1);
    // The position is just after the keyword that ended the body.
    if (this.text.startsWith('end', this.at - 3)) {
      this.#close();
      return { ...head, body, otherwise: [] };
    }
    if (/^\s+(?:if|with)\b/.test(this.text.slice(this.at, this.at + 100)))
      return { ...head, body, otherwise: [this.#action(depth + 1)] };
    this.#close();
    const otherwise = this.nodes(depth + 1);
    if (!this.text.startsWith('end', this.at - 3)) this.fail('{{end}} is missing');
    this.#close();
    return { ...head, body, otherwise };
  }

  #pipeline(depth: number): Pipeline {
    if (depth > depthMax) this.fail('parentheses are nested too deeply');
    const commands: Operand[][] = [];
    do {
      const operands: Operand[] = [];
      for (let o = this.#operand(depth); o !== undefined; o = this.#operand(depth)) {
        // Otherwise `1.`, `.a-1` and `.list.0` would be read as several arguments.
        if (/[\w.-]/.test(this.text.charAt(this.at))) this.fail('an unexpected character');
        operands.push(o);
      }
      const [first] = operands;
      if (first === undefined) this.fail('a value is missing');
      if (!('call' in first.of) && (operands.length > 1 || commands.length > 0)) this.fail('a function is missing');
      for (const argument of operands.slice(1)) this.#checkCall([argument]);
      this.#checkCall(operands, commands.at(-1));
      commands.push(operands);
    } while (this.take(/\s*\|/y) !== undefined);
    return { commands };
  }

  /** Checks the number of arguments, and rejects the forms that mean something else in confd and Helm. */
  #checkCall([first, ...args]: readonly Operand[], piped?: readonly Operand[]): void {
    if (first === undefined || !('call' in first.of)) return;
    const name = first.of.call;
    const count = args.length + (piped === undefined ? 0 : 1);
    const [min, max] = argumentCounts[name] ?? [0, Infinity];
    if (count < min || count > max)
      this.fail(`too ${count < min ? 'few' : 'many'} arguments for ${name} (a call inside another needs parentheses)`);
    const subject = args[0] ?? piped?.[0];
    if (name === 'exists' && count === 1 && !this.#mayBeMissing(subject) && !subject?.fields.length)
      this.fail('exists takes an object and a field (to test for a key, use getv KEY "")');
    if (name === 'replace' && count === 3 && piped !== undefined && isHelmReplace(args))
      this.fail(pipedTextErrors.replace);
  }

  #mayBeMissing(operand: Operand | undefined): boolean {
    if (operand === undefined || 'literal' in operand.of) return false;
    if (operand.fields.length > 0) return !this.#isStrict;
    if ('name' in operand.of) return !this.#isStrict || this.#optional.has(operand.of.name);
    return 'call' in operand.of ? operand.of.call === 'index' : this.#mayBeMissing(operand.of.commands.at(-1)?.[0]);
  }

  #number(text: string): number | bigint {
    if (text.includes('.')) return Number(text);
    const digits = text.replace('-', '');
    // As in Go, a leading zero means octal. Go rejects 08 and 09, which can only be decimal.
    const value = BigInt(digits.replace(/^0(?=[0-7]+$)/, '0o')) * (digits === text ? 1n : -1n);
    return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  }

  #fields(): string[] {
    const fields: string[] = [];
    for (
      let name = this.take(/\.([\p{L}_][\p{L}\p{N}_]*)/uy);
      name !== undefined;
      name = this.take(/\.([\p{L}_][\p{L}\p{N}_]*)/uy)
    )
      fields.push(name);
    return fields;
  }

  #operand(depth: number): Operand | undefined {
    this.take(/\s+(?!-\}\})/y);
    if (this.take(/\(/y) !== undefined) {
      const of = this.#pipeline(depth + 1);
      if (this.take(/\s*\)/y) === undefined) this.fail(') is missing');
      return { of, fields: this.#fields() };
    }
    const quoted = this.take(/"(?:[^"\\\n]|\\.)*"|`[^`]*`/y);
    if (quoted !== undefined)
      return {
        of: { literal: quoted.startsWith('`') ? quoted.slice(1, -1).replaceAll('\r', '') : this.#unquoted(quoted) },
        fields: [],
      };
    const number = this.take(/-?\d+(?:\.\d+)?/y);
    if (number !== undefined) return { of: { literal: this.#number(number) }, fields: [] };
    const variable = this.take(/\$\w*/y);
    if (variable !== undefined) {
      this.usesVariables = true;
      return { of: { name: variable }, fields: this.#fields() };
    }
    if (this.text[this.at] === '.') {
      const fields = this.#fields();
      if (fields.length === 0) this.at++;
      return { of: { name: '.' }, fields };
    }
    const word = this.take(/\w+/y);
    if (word === undefined) return undefined;
    if (['true', 'false', 'nil'].includes(word))
      return { of: { literal: word === 'nil' ? null : word === 'true' }, fields: [] };
    if (!this.#functions.includes(word))
      this.fail(`there is no function ${word}: give one of ${this.#functions.join(', ')}`, 'unknownTemplateFunction');
    return { of: { call: word }, fields: [] };
  }

  #unquoted(text: string): string {
    try {
      return JSON.parse(text) as string;
    } catch {
      return this.fail('an invalid string literal');
    }
  }
}

class Evaluation {
  /** The stack of variables in scope, newest last. A block's variables are removed when the block ends. */
  readonly #variables: { readonly name: string; value: FieldValue }[];
  readonly #options: TemplateOptions;

  constructor(root: JsonTree, options: TemplateOptions) {
    this.#options = options;
    this.#variables = [{ name: '$', value: root }];
  }

  text(nodes: readonly Node[], dot: TemplateValue): string {
    const outer = this.#variables.length;
    let out = '';
    for (const node of nodes) out += typeof node === 'string' ? node : this.#run(node, dot);
    this.#variables.length = outer;
    return out;
  }

  #run(action: Action, dot: TemplateValue): string {
    const outer = this.#variables.length;
    const found = this.#evaluateHead(action, dot);
    const value = orMissing(found);
    const { kind, variables, body, otherwise } = action;
    const [first = '', second] = variables;
    if (kind === 'print') return first === '' ? formatTemplateValue(orDefault(found)) : '';
    let out = '';
    if (!isTemplateTruthy(value)) out = this.text(otherwise, dot);
    else if (kind !== 'range') out = this.text(body, kind === 'with' ? value : dot);
    else
      for (const [key, item] of itemsOf(value)) {
        if (second !== undefined) this.#set(first, key, false);
        if (first !== '') this.#set(second ?? first, item, false);
        out += this.text(body, item);
      }
    this.#variables.length = outer;
    return out;
  }

  /** Evaluates an action's pipeline, and sets its variables. @throws OperationError with the action's position */
  #evaluateHead(action: Action, dot: TemplateValue): FieldValue {
    const { kind, variables, declares } = action;
    try {
      let value = this.#value(action, dot);
      // An empty list is stored as an empty value.
      if (kind === 'range' && value === '') value = [];
      if (kind === 'range' && typeof (orMissing(value) ?? null) !== 'object')
        throw templateError(`range iterates over lists and objects, not over a ${typeof value}`);
      if (kind === 'print' && variables.length === 0 && this.#options.strict)
        checkArguments('print', [orDefault(value)]);
      for (const name of variables) this.#set(name, value, declares);
      return value;
    } catch (error) {
      throw error instanceof OperationError
        ? templateError(`--template: ${error.message}, in ${action.locate()}`)
        : error;
    }
  }

  #set(name: string, value: FieldValue, declares: boolean): void {
    if (declares) this.#variables.push({ name, value });
    else this.#variable(name).value = value;
  }

  #variable(name: string): { value: FieldValue } {
    const found = this.#variables.findLast((v) => v.name === name);
    if (found === undefined) throw templateError(`there is no variable ${name}`);
    return found;
  }

  #value({ commands }: Pipeline, dot: TemplateValue): FieldValue {
    let piped: readonly FieldValue[] = [];
    for (const [first, ...others] of commands) {
      if (first === undefined) continue;
      const value = 'call' in first.of ? this.#call(first.of.call, others, piped, dot) : this.#operand(first, dot);
      piped = [value];
    }
    return piped[0];
  }

  #call(name: string, operands: readonly Operand[], piped: readonly FieldValue[], dot: TemplateValue): FieldValue {
    if (piped.length > 0) checkPipedCall(name, operands);
    const args: FieldValue[] = [];
    for (const operand of operands) {
      const value = this.#operand(operand, dot);
      // As in Go, `and` and `or` stop at the argument that decides, so that it can guard the later ones.
      if (name === (isTemplateTruthy(orMissing(value)) ? 'or' : 'and')) return value;
      args.push(value);
    }
    args.push(...piped);
    // These return an argument or a part of it, which may be an omitted field.
    if (name === 'and' || name === 'or') return args.at(-1);
    if (name === 'index') return args.slice(1).map(orDefault).reduce<FieldValue>(indexValue, args[0]);
    const values = resolveArguments(name, args);
    if (this.#options.strict) checkArguments(name, values);
    return this.#options.functions[name]?.(values);
  }

  #operand({ of, fields }: Operand, dot: TemplateValue): FieldValue {
    let value: FieldValue;
    if ('literal' in of) value = of.literal;
    else if ('commands' in of) value = this.#value(of, dot);
    else if ('call' in of) value = this.#call(of.call, [], [], dot);
    else value = of.name === '.' ? dot : this.#variable(of.name).value;
    for (const name of fields) {
      const parent = value;
      value = readField(parent, name);
      if (value === undefined && this.#options.strict) throw missingFieldError(orDefault(parent), name);
    }
    return value;
  }
}

/** What a function gets for an omitted protobuf field, and for a value that was guessed to be YAML. */
function resolveArguments(name: string, args: readonly FieldValue[]): TemplateValue[] {
  const compares = comparingFunctions.has(name);
  // A comparison with nil tests for existence too.
  if (name === 'exists' || name === 'not' || (compares && args.includes(null))) return args.map(orMissing);
  const values = args.map(orDefault);
  return compares && values.some((v) => typeof v === 'string') ? values.map(orStoredText) : values;
}

const findLiteralText = (operand: Operand | undefined): string | undefined =>
  operand !== undefined && 'literal' in operand.of ? formatTemplateValue(operand.of.literal) : undefined;

/** Whether the two arguments before a piped value mean OLD NEW, and not a text and a placeholder in it. */
function isHelmReplace(args: readonly Operand[]): boolean {
  const [text, old] = args.map(findLiteralText);
  return text !== undefined && !(old !== undefined && /[^\s\-_./]/.test(old) && text.includes(old));
}

const pipedTextErrors = {
  replace: 'replace takes TEXT OLD NEW, so the text cannot come from a pipe',
  split: 'split takes TEXT SEPARATOR, so the text cannot come from a pipe',
};

/** Rejects further forms of Helm, but only when they are evaluated: a branch that is not taken may contain them. */
function checkPipedCall(name: string, args: readonly Operand[]): void {
  if (name !== 'split' && name !== 'replace') return;
  const [text, old] = args.map(findLiteralText);
  if (text === undefined) return;
  // As in `split ","` and `replace "https" "http"`.
  const isHelmForm =
    name === 'split'
      ? /^[^\p{L}\p{N}]*$/u.test(text)
      : args.length === 2 && /^[a-z]+$/.test(text) && old === text.slice(0, -1);
  if (isHelmForm) throw templateError(pipedTextErrors[name]);
}

function itemsOf(v: TemplateValue): readonly (readonly [JsonTree, JsonTree])[] {
  if (v instanceof Map) return [...(v as ReadonlyMap<string, JsonTree>)].sort(([a], [b]) => compareStrings(a, b));
  return (v as readonly JsonTree[]).map((item, i) => [i, item]);
}

/** @throws OperationError for an invalid template */
export function compileGoTemplate(
  text: string,
  { strict = false, functions }: Partial<TemplateOptions> = {},
): OutputTemplate {
  if (text.length > lengthMax) throw new OperationError('usage', '--template: the template is too long');
  const options = { strict, functions: { ...templateFunctions, ...functions } };
  const parser = new Parser(text, options);
  const nodes = parser.nodes();
  return {
    whole: (root) => new Evaluation(root, options).text(nodes, root),
    pairs: parser.usesVariables ? undefined : perKeyValueRenderer(nodes, options),
  };
}

/**
 * If the template has a single range over `.kvs` and does not use `.kvs` elsewhere, each key-value pair can be printed
 * as soon as it is read.
 */
function perKeyValueRenderer(nodes: readonly Node[], options: TemplateOptions): OutputTemplate['pairs'] {
  const collectFields = (node: Node): readonly string[] => {
    const [[operand, ...more] = [], ...commands] = typeof node === 'string' ? [] : node.commands;
    return operand === undefined || !('name' in operand.of) || more.length > 0 || commands.length > 0
      ? []
      : operand.fields;
  };
  const position = nodes.findIndex(
    (node) => typeof node !== 'string' && node.kind === 'range' && collectFields(node).join('.') === 'kvs',
  );
  const range = nodes[position];
  if (range === undefined || typeof range === 'string' || range.otherwise.length > 0) return undefined;
  const ofHead = (node: Node): boolean =>
    typeof node === 'string' ||
    (node.kind === 'print' && ['header', 'count', 'more'].includes(collectFields(node)[0] ?? ''));
  if (!nodes.every((node) => node === range || ofHead(node))) return undefined;
  return {
    before: (head) => new Evaluation(head, options).text(nodes.slice(0, position), head),
    pair: (kv, head) => new Evaluation(head, options).text(range.body, kv),
    between: '',
    after: (head) => new Evaluation(head, options).text(nodes.slice(position + 1), head),
  };
}
