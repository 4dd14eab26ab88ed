/** Parses YAML for all readers, and stops early at nesting that none of them accepts. */
import { Composer, Document, Lexer, LineCounter, parseAllDocuments, Parser, YAMLParseError } from 'yaml';

/** The most open nodes. The library would build the whole tree first, at over 500 bytes for each bracket. */
const openNodesMax = 1024;

/** Like the library's `parseAllDocuments`. Too deep a text yields one document, with the error `RESOURCE_EXHAUSTION`. */
export function parseYamlDocuments(
  text: string,
  options: Parameters<typeof parseAllDocuments>[1] = {},
): Document.Parsed[] {
  const parser = new Parser(options.lineCounter?.addNewLine);
  const composer = new Composer(options);
  const documents: Document.Parsed[] = [];
  options.lineCounter?.addNewLine(0);
  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) documents.push(...composer.next(token));
    if (parser.stack.length <= openNodesMax) continue;
    const error = new YAMLParseError([parser.offset, parser.offset], 'RESOURCE_EXHAUSTION', 'it is nested too deeply');
    return [Object.assign(new Document(), { errors: [error] }) as Document.Parsed];
  }
  documents.push(...composer.compose(parser.end()));
  // Only the library's own function adds positions to the messages.
  const needsPositions = options.prettyErrors !== false && documents.some(({ errors }) => errors.length > 0);
  return needsPositions ? parseAllDocuments(text, { ...options, lineCounter: new LineCounter() }) : documents;
}
