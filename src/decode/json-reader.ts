/**
 * A JSON parser that, unlike `JSON.parse`, keeps line numbers, all digits and the order of fields,
 * and names the cause of an error. As in editors' settings files, comments and trailing commas are
 * allowed: they have only one possible meaning.
 */

/** Maximum number of values in one text, since all are held in memory. It is below the size limit of a `Map`. */
const valuesMax = 16_000_000;
const word = /[^\s,:[\]{}/#"]+/y;
const literal = /^(?:true|false|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;
const blanks = /\s*/y;
/** Matches the characters of a JSON string that need no escaping. */
const plain = /[^"\\\0-\x1f]*/y;
const escape = /\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;

/** Builds the parsed values and the error objects. */
export interface JsonBuilder<Value, Fields extends Value> {
  readonly depthMax: number;
  string(text: string): Value;
  /** A number, `true`, `false` or `null`, as it was written. */
  literal(text: string): Value;
  list(items: Value[]): Value;
  object(line: number): Fields;
  addField(to: Fields, field: { readonly name: string; readonly value: Value; readonly line: number }): void;
  /** Quotes an excerpt of the text for an error message. */
  excerpt(text: string): string;
  syntaxError(cause: string, line: number): Error;
  limitError(cause: string, line: number): Error;
}

export class JsonReader<Value, Fields extends Value> {
  readonly #text: string;
  readonly #builder: JsonBuilder<Value, Fields>;
  #at = 0;
  #line: number;
  #nextLine: number;
  #values = 0;

  constructor(text: string, builder: JsonBuilder<Value, Fields>, line = 1) {
    this.#text = text;
    this.#builder = builder;
    this.#line = line;
    this.#nextLine = text.indexOf('\n');
  }

  /** Parses all top-level values in the text. Returns each with the number of the line in which it begins. */
  all(): { tree: Value; line: number }[] {
    const values: { tree: Value; line: number }[] = [];
    while (this.#peek() !== '') values.push({ line: this.#line, tree: this.#tree(0) });
    return values;
  }

  #invalid(cause: string): Error {
    return this.#builder.syntaxError(cause, this.#line);
  }

  #unexpected(expected: string): Error {
    const next = this.#text.charAt(this.#at);
    if (next === '') return this.#invalid(`the text ends where ${expected} is expected`);
    if (/['“”„‘’«»]/.test(next)) return this.#invalid(`${next} is not a JSON quote: use straight double quotes (")`);
    const [found = ''] = this.#text.slice(this.#at, this.#at + 100).split(/[\r\n]/);
    return this.#invalid(`expected ${expected}, found ${this.#builder.excerpt(found)}`);
  }

  /** The length of the match at the current position; 0 without one. */
  #lengthOf(pattern: RegExp): number {
    pattern.lastIndex = this.#at;
    return pattern.test(this.#text) ? pattern.lastIndex - this.#at : 0;
  }

  /** Skips whitespace and comments. Returns the next character; empty at the end. */
  #peek(): string {
    for (;;) {
      this.#at += this.#lengthOf(blanks);
      while (this.#nextLine >= 0 && this.#nextLine < this.#at) {
        this.#line++;
        this.#nextLine = this.#text.indexOf('\n', this.#nextLine + 1);
      }
      const next = this.#text.charAt(this.#at);
      if (next !== '#' && next !== '/') return next;
      if (next === '#' || this.#text.startsWith('//', this.#at))
        this.#at = this.#nextLine < 0 ? this.#text.length : this.#nextLine;
      else if (this.#text.startsWith('/*', this.#at)) {
        const end = this.#text.indexOf('*/', this.#at + 2);
        if (end < 0) throw this.#invalid('the comment is not closed');
        this.#at = end + 2;
      } else return next;
    }
  }

  #string(): string {
    const from = this.#at++;
    for (;;) {
      this.#at += this.#lengthOf(plain);
      const next = this.#text.charAt(this.#at);
      if (next === '"') return JSON.parse(this.#text.slice(from, ++this.#at)) as string;
      if (next === '' || next === '\n' || next === '\r')
        throw this.#invalid('the string is not closed on its line: write a line break as \\n');
      if (next !== '\\')
        throw this.#invalid(`a string contains a control character: write it as ${JSON.stringify(next).slice(1, -1)}`);
      const length = this.#lengthOf(escape);
      if (length === 0)
        throw this.#invalid(
          `unknown escape ${this.#text.slice(this.#at, this.#at + 2).trim()}: write a backslash as \\\\`,
        );
      this.#at += length;
    }
  }

  #tree(depth: number): Value {
    if (depth > this.#builder.depthMax) throw this.#builder.limitError('the JSON is nested too deeply', this.#line);
    if (++this.#values > valuesMax)
      throw this.#builder.limitError(`more than ${valuesMax} values: use JSON lines`, this.#line);
    switch (this.#peek()) {
      case '"':
        return this.#builder.string(this.#string());
      case '[': {
        const list: Value[] = [];
        this.#each(']', () => list.push(this.#tree(depth + 1)));
        return this.#builder.list(list);
      }
      case '{':
        return this.#object(depth);
      default: {
        const text = this.#text.slice(this.#at, this.#at + this.#lengthOf(word));
        if (text !== 'null' && !literal.test(text)) throw this.#unexpected('a value (text needs double quotes)');
        this.#at += text.length;
        // `1#2` is one mistyped value, not a number and a comment.
        if (this.#text.charAt(this.#at) === '#') throw this.#unexpected('a comma');
        return this.#builder.literal(text);
      }
    }
  }

  #object(depth: number): Fields {
    const fields = this.#builder.object(this.#line);
    this.#each('}', () => {
      if (this.#peek() !== '"') throw this.#unexpected('a name in double quotes, or }');
      const line = this.#line;
      const name = this.#string();
      if (this.#peek() !== ':') throw this.#unexpected('a colon');
      this.#at++;
      this.#builder.addField(fields, { name, value: this.#tree(depth + 1), line });
    });
    return fields;
  }

  /** Calls `item` for each item until the closing bracket. */
  #each(close: string, item: () => void): void {
    this.#at++;
    while (this.#peek() !== close) {
      item();
      const next = this.#peek();
      if (next === ',') this.#at++;
      else if (next !== close) throw this.#unexpected(`a comma or ${close}`);
    }
    this.#at++;
  }
}
