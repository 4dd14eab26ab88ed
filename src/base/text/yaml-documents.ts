/** Parses YAML for all readers, and stops early at a text that is too deep or too wide to fit in memory. */
import { Composer, CST, Document, Lexer, LineCounter, parseAllDocuments, Parser, YAMLParseError } from 'yaml';

/** The most open nodes. The library would build the whole tree first, at over 500 bytes for each bracket. */
const openNodesMax = 1024;
/** A token takes up to 800 bytes, in the library and as a key of an import. An entry of a flat map counts as 4.75. */
export const yamlTokensMax = 1_000_000;
/** These begin an item, a collection or a document, and so count as several tokens. */
const indicatorTokens = new Map(
  Object.entries({ ':': 2.25, '?': 2, '-': 2.5, ',': 3, '[': 2, '{': 2, '---': 2, '...': 2 }),
);
/** Such a text cannot have too many tokens. */
const smallTextChars = yamlTokensMax / Math.max(...indicatorTokens.values());
/** This much of a text with too many tokens is still parsed, since deep nesting is the more exact complaint. */
const probedChars = 16 * 1024;
/** A usual escape within double quotes, or else its backslash alone. */
const escapePattern = /\\(?:[0abefnrtv"/\\ \n]|x\p{AHex}{2}|u\p{AHex}{4})?/gu;

/** The error of a text that has more than `yamlTokensMax` tokens, and may well be valid. */
export class YamlTooLargeError extends YAMLParseError {
  constructor() {
    super([0, 0], 'RESOURCE_EXHAUSTION', `the YAML has more than ${yamlTokensMax} tokens`);
  }
}

/**
 * Like the library's `parseAllDocuments`. Too deep or too large a text yields one document, with an error whose code is
 * `RESOURCE_EXHAUSTION`.
 */
export function parseYamlDocuments(
  text: string,
  options: Parameters<typeof parseAllDocuments>[1] = {},
): Document.Parsed[] {
  // Each token may cause an error, whose stack trace would take more memory than a node.
  const stackTraceLimit: unknown = Reflect.get(Error, 'stackTraceLimit');
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return composeDocuments(text, options);
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

function composeDocuments(
  text: string,
  options: NonNullable<Parameters<typeof parseAllDocuments>[1]>,
): Document.Parsed[] {
  const refuse = (error: YAMLParseError): Document.Parsed[] => [
    Object.assign(new Document(), { errors: [error] }) as Document.Parsed,
  ];
  const isTooLarge = hasTooManyYamlTokens(text);
  const parser = new Parser(options.lineCounter?.addNewLine);
  const composer = new Composer(options);
  const documents: Document.Parsed[] = [];
  options.lineCounter?.addNewLine(0);
  for (const lexeme of lex(isTooLarge ? text.slice(0, probedChars) : text)) {
    for (const token of parser.next(lexeme)) documents.push(...composer.next(token));
    if (parser.stack.length > openNodesMax)
      return refuse(
        new YAMLParseError([parser.offset, parser.offset], 'RESOURCE_EXHAUSTION', 'it is nested too deeply'),
      );
  }
  if (isTooLarge) return refuse(new YamlTooLargeError());
  documents.push(...composer.compose(parser.end()));
  // Only the library's own function adds positions to the messages.
  const needsPositions = options.prettyErrors !== false && documents.some(({ errors }) => errors.length > 0);
  if (!needsPositions) return documents;
  documents.length = 0;
  return parseAllDocuments(text, { ...options, lineCounter: new LineCounter() });
}

/** Whether `parseYamlDocuments` refuses the text as too large. It takes no memory, and a sixth of the time to parse. */
export function hasTooManyYamlTokens(text: string): boolean {
  if (text.length <= smallTextChars) return false;
  let tokens = 0;
  for (const lexeme of lex(text)) if ((tokens += weighLexeme(lexeme)) > yamlTokensMax) return true;
  return false;
}

/** In a large text, single quotes replace double ones where they mean the same, since they take far less memory. */
function* lex(text: string): Generator<string, void> {
  let previous = '';
  for (const lexeme of new Lexer().lex(text)) {
    const isSimple = text.length > smallTextChars && previous !== CST.SCALAR && /^"[^\\'\r\n]*"$/.test(lexeme);
    yield isSimple ? `'${lexeme.slice(1, -1)}'` : lexeme;
    previous = lexeme;
  }
}

/** The memory that the library takes for a lexeme, in tokens. */
function weighLexeme(lexeme: string): number {
  if (lexeme === CST.SCALAR || lexeme === CST.DOCUMENT || lexeme === '') return 0;
  const indicator = indicatorTokens.get(lexeme);
  if (indicator !== undefined) return indicator;
  // A scalar is split into lines.
  let weight = /^\s/.test(lexeme) ? 0.25 : 1;
  for (let at = lexeme.indexOf('\n', 1); at >= 0; at = lexeme.indexOf('\n', at + 1)) weight += 0.25;
  if (!lexeme.startsWith('"')) return weight;
  // Within double quotes, it appends each character separately, and an unknown escape is an error.
  for (const [escape] of lexeme.matchAll(escapePattern)) if (escape.length === 1) weight++;
  return weight + lexeme.length / 16;
}
