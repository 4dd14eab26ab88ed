/** Reads `.proto` files with protobufjs, and keeps only what decoding needs. */
import protobuf from 'protobufjs';
import { wellKnownTypesSchema } from './proto-well-known.ts';

/** Longest file, in characters. */
const schemaCharsMax = 1024 * 1024;
/** Maximum number of files that a schema imports, directly or indirectly. */
const importsMax = 10_000;

/** The schema is invalid, or lacks the requested message. */
export class ProtoSchemaError extends Error {}

export interface ProtoField {
  readonly name: string;
  readonly type: string;
  readonly repeated: boolean;
  /** The type of the keys, for a map. */
  readonly mapKey: string | undefined;
  /** Whether readers can tell an omitted field from its default. They always can for a single message, too. */
  readonly hasPresence: boolean;
}

/** Types by their full names; their fields and values by number. */
export interface ProtoSchema {
  readonly messages: Map<string, ReadonlyMap<number, ProtoField>>;
  readonly enums: Map<string, ReadonlyMap<number, string>>;
  readonly imports: readonly string[];
}

/** Returns the text of the file that an `import` statement names; undefined if it is not available. */
export type ProtoImportReader = (name: string) => string | undefined;

/** @throws ProtoSchemaError, with the line for a syntax error */
export function parseProtoSchema(text: string): ProtoSchema {
  if (text.length > schemaCharsMax) throw new ProtoSchemaError('the schema is too long');
  const { root, imports = [], weakImports = [] } = parseFile(text);
  const schema: ProtoSchema = { messages: new Map(), enums: new Map(), imports: [...imports, ...weakImports] };
  // `hasPresence` needs this step. The public `resolveAll` includes it, but fails for types from other files.
  (root as unknown as { _resolveFeaturesRecursive(): void })._resolveFeaturesRecursive();
  collectTypes(root, schema);
  return schema;
}

/** Adds the well-known types, and the types of all imported files that are available. @throws ProtoSchemaError */
export function withImports(schema: ProtoSchema, readImport?: ProtoImportReader): ProtoSchema {
  const files = [parseProtoSchema(wellKnownTypesSchema)];
  const names = new Set(schema.imports);
  // The loop also visits the names that it adds, each once.
  for (const name of names) {
    if (names.size > importsMax) throw new ProtoSchemaError(`the schema imports more than ${importsMax} files`);
    const text = readImport?.(name);
    if (text === undefined) continue;
    try {
      const file = parseProtoSchema(text);
      files.push(file);
      for (const next of file.imports) names.add(next);
    } catch (error) {
      throw new ProtoSchemaError(`imported file ${name}: ${(error as Error).message}`);
    }
  }
  files.push(schema);
  return {
    messages: new Map(files.flatMap(({ messages }) => [...messages])),
    enums: new Map(files.flatMap(({ enums }) => [...enums])),
    imports: [...names],
  };
}

function parseFile(text: string): protobuf.IParserResult {
  try {
    const tokens = protobuf.tokenize(text, false);
    let isProto2 = false;
    for (let previous = ';', token = tokens.next(); token !== null; previous = token, token = tokens.next()) {
      // protobufjs would silently drop whatever has this name.
      if (token === '__proto__') throw new Error(`the name __proto__ is not supported (line ${tokens.line})`);
      isProto2 ||= token === 'required' && /^[;{}]$/.test(previous) && tokens.peek() !== ':';
    }
    // Pasted messages often lack the `syntax` statement, and are usually proto3. A file's own statement overrides this.
    return protobuf.parse(`syntax = "${isProto2 ? 'proto2' : 'proto3'}";${withoutOptionValues(text)}`, {
      keepCase: true,
    });
  } catch (error) {
    throw new ProtoSchemaError((error as Error).message.replace(/^illegal [a-z ]+ 'null'/, 'unexpected end of file'));
  }
}

/** Matches a comment, a string, or any other character that is not a space. */
const lexeme = /\/\/[^\n]*|\/\*[^]*?\*\/|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\S/g;

/**
 * Replaces each option value in braces or brackets with 0, keeping the line numbers. Decoding needs none of them, and
 * protobufjs reads only a part of their syntax.
 */
function withoutOptionValues(text: string): string {
  let depth = 0;
  let previous = '';
  return text.replace(lexeme, (token) => {
    const opens = token === '{' || token === '[';
    const begins = depth === 0 && opens && previous === '=';
    previous = token;
    if (depth === 0 && !begins) return token;
    if (opens) depth++;
    else if (token === '}' || token === ']') depth--;
    return begins ? '0' : token.replace(/[^\n]+/g, '');
  });
}

function collectTypes(node: protobuf.ReflectionObject, schema: ProtoSchema): void {
  const name = node.fullName.slice(1);
  if (node instanceof protobuf.Type)
    schema.messages.set(name, new Map(node.fieldsArray.map((field) => [field.id, toField(field)])));
  if (node instanceof protobuf.Enum)
    schema.enums.set(name, new Map(Object.entries(node.valuesById).map(([id, label]) => [Number(id), label])));
  if (node instanceof protobuf.Namespace) for (const child of node.nestedArray) collectTypes(child, schema);
}

function toField(field: protobuf.Field): ProtoField {
  const mapKey = field instanceof protobuf.MapField ? field.keyType : undefined;
  return {
    name: field.name,
    type: field.type,
    repeated: field.repeated,
    mapKey,
    hasPresence: Boolean(field.hasPresence),
  };
}
