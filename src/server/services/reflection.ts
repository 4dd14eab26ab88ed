/**
 * gRPC server reflection, v1 and v1alpha, for clients without .proto files (grpcurl, Postman). Responses and errors
 * match those of grpc-go.
 */
import { fileDescriptors } from '../../api/gen/descriptors.ts';
import {
  ServerReflection,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from '../../api/gen/grpc-reflection.ts';
import type { MethodDef } from '../../api/gen/methods.ts';
import { ProtoReader, type MessageInit } from '../../api/proto-io.ts';
import { Code } from '../../api/status.ts';
import type { GrpcHandlerTable, StreamCall } from '../../wire/call.ts';

type ReflectionCall = StreamCall<ServerReflectionRequest, ServerReflectionResponse>;
type ReflectionResult = MessageInit<ServerReflectionResponse>;

const v1 = ServerReflection.serverReflectionInfo;
const v1alpha: typeof v1 = {
  ...v1,
  path: v1.path.replace('.v1.', '.v1alpha.'),
  service: v1.service.replace('.v1.', '.v1alpha.'),
};

export function registerReflectionService(table: GrpcHandlerTable): void {
  let schema: DescriptorIndex | undefined;
  const open = (call: ReflectionCall): void => {
    schema ??= new DescriptorIndex(table);
    serve(call, schema);
  };
  table.addStream(v1, open);
  table.addStream(v1alpha, open);
}

function serve(call: ReflectionCall, schema: DescriptorIndex): void {
  /** The .proto files already sent on this stream; each is sent only once. */
  const sent = new Set<string>();
  call.onDrain = () => call.resume();
  call.onHalfClose = () => call.end();
  call.onMessage = (request) => {
    const answer = handleReflectionRequest(request, schema, sent);
    if (answer === undefined) {
      call.fail({ code: Code.InvalidArgument, message: 'invalid MessageRequest: <nil>' });
      return;
    }
    const full: ServerReflectionResponse = {
      ...emptyResult,
      validHost: request.host,
      originalRequest: request,
      ...(answer as object),
    };
    // Stop reading requests while the client is not reading the responses.
    if (!call.send(full)) call.pause();
  };
}

const emptyResult: ServerReflectionResponse = {
  validHost: '',
  originalRequest: undefined,
  fileDescriptorResponse: undefined,
  allExtensionNumbersResponse: undefined,
  listServicesResponse: undefined,
  errorResponse: undefined,
};
const notFound: ReflectionResult = { errorResponse: { errorCode: Code.NotFound, errorMessage: 'proto: not found' } };

function handleReflectionRequest(
  r: ServerReflectionRequest,
  schema: DescriptorIndex,
  sent: Set<string>,
): ReflectionResult | undefined {
  if (r.fileByFilename !== undefined) return fileWithImports(r.fileByFilename, schema, sent);
  if (r.fileContainingSymbol !== undefined) return fileWithImports(schema.fileOf(r.fileContainingSymbol), schema, sent);
  // The schema has no extensions.
  if (r.fileContainingExtension !== undefined) return notFound;
  if (r.allExtensionNumbersOfType !== undefined)
    return schema.isMessage(r.allExtensionNumbersOfType)
      ? { allExtensionNumbersResponse: { baseTypeName: r.allExtensionNumbersOfType, extensionNumber: [] } }
      : notFound;
  if (r.listServices !== undefined)
    return { listServicesResponse: { service: schema.services.map((name) => ({ name })) } };
  return undefined;
}

/** The file and all its imports, except for those that were already sent. */
function fileWithImports(name: string | undefined, schema: DescriptorIndex, sent: Set<string>): ReflectionResult {
  if (name === undefined || !schema.has(name)) return notFound;
  const out: Uint8Array[] = [];
  const queue = [name];
  for (const at of queue) {
    // The requested file itself is always sent, even if it was sent before.
    if (out.length > 0 && sent.has(at)) continue;
    sent.add(at);
    out.push(schema.encode(at));
    queue.push(...schema.fileImports(at));
  }
  return { fileDescriptorResponse: { fileDescriptorProto: out } };
}

/** The definitions in the descriptors, parsed once. */
class DescriptorIndex {
  readonly services: readonly string[];
  readonly #files = new Map<string, { readonly bytes: Uint8Array; readonly imports: readonly string[] }>();
  /** Maps the full name of a message, field, enum, value, service or method to the file that defines it. */
  readonly #symbols = new Map<string, string>();
  readonly #messages = new Set<string>();

  constructor(table: GrpcHandlerTable) {
    const methods: MethodDef[] = [...table.unary.values(), ...table.streams.values()].map((e) => e.method);
    this.services = [...new Set(methods.map((m) => m.service))].sort();
    for (const [name, text] of Object.entries(fileDescriptors)) {
      const bytes = Buffer.from(text, 'base64');
      const file = parseFields(bytes);
      const scope = readStringField(file, 2);
      this.#files.set(name, { bytes, imports: (file.get(3) ?? []).map((b) => Buffer.from(b).toString()) });
      for (const message of file.get(4) ?? []) this.#message(message, scope, name);
      for (const type of file.get(5) ?? []) this.#enum(type, scope, name);
      for (const service of file.get(6) ?? []) {
        const fields = parseFields(service);
        const full = this.#symbol(scope, readStringField(fields, 1), name);
        for (const method of fields.get(2) ?? []) this.#symbol(full, readStringField(parseFields(method), 1), name);
      }
    }
  }

  has(file: string): boolean {
    return this.#files.has(file);
  }

  encode(file: string): Uint8Array {
    return this.#files.get(file)?.bytes ?? new Uint8Array(0);
  }

  fileImports(file: string): readonly string[] {
    return this.#files.get(file)?.imports ?? [];
  }

  fileOf(symbol: string): string | undefined {
    return this.#symbols.get(symbol);
  }

  isMessage(name: string): boolean {
    return this.#messages.has(name);
  }

  #symbol(scope: string, name: string, file: string): string {
    const full = `${scope}.${name}`;
    this.#symbols.set(full, file);
    return full;
  }

  /** Indexes a DescriptorProto. Its field numbers: name 1, field 2, nested_type 3, enum_type 4, oneof_decl 8. */
  #message(bytes: Uint8Array, scope: string, file: string): void {
    const fields = parseFields(bytes);
    const full = this.#symbol(scope, readStringField(fields, 1), file);
    this.#messages.add(full);
    for (const part of [...(fields.get(2) ?? []), ...(fields.get(8) ?? [])])
      this.#symbol(full, readStringField(parseFields(part), 1), file);
    for (const nested of fields.get(3) ?? []) this.#message(nested, full, file);
    for (const type of fields.get(4) ?? []) this.#enum(type, full, file);
  }

  /**
   * Indexes an EnumDescriptorProto (field numbers: name 1, value 2). As in C, enum values belong to the scope that
   * encloses the enum.
   */
  #enum(bytes: Uint8Array, scope: string, file: string): void {
    const fields = parseFields(bytes);
    this.#symbol(scope, readStringField(fields, 1), file);
    for (const value of fields.get(2) ?? []) this.#symbol(scope, readStringField(parseFields(value), 1), file);
  }
}

/** The length-delimited fields of a message, by number. */
function parseFields(bytes: Uint8Array): Map<number, Uint8Array[]> {
  const out = new Map<number, Uint8Array[]>();
  const r = new ProtoReader(bytes);
  while (r.pos < bytes.length) {
    const tag = r.varint32();
    if ((tag & 7) !== 2) {
      r.skip(tag);
      continue;
    }
    out.getOrInsert(tag >>> 3, []).push(r.bytes());
  }
  return out;
}

function readStringField(fields: ReadonlyMap<number, readonly Uint8Array[]>, field: number): string {
  return Buffer.from(fields.get(field)?.[0] ?? []).toString();
}
