/**
 * Turns an encoded response into the same text as `messageToJson`, in chunks. A large one is never decoded or joined as
 * a whole: half a million keys would block the member for seconds, and a string cannot exceed 512 MB.
 */
import * as authpb from '../../api/gen/authpb.ts';
import * as etcdserverpb from '../../api/gen/etcdserverpb.ts';
import * as mvccpb from '../../api/gen/mvccpb.ts';
import { type FieldRow, messageFields } from '../../api/gen/schema.ts';
import * as v3electionpb from '../../api/gen/v3electionpb.ts';
import { type ProtoCodec, ProtoWriter } from '../../api/proto-io.ts';
import { asBuffer } from '../../base/bytes.ts';
import { mustExist } from '../../base/invariant.ts';
import { countPartBytes, FieldReader, joinParts, type MessageParts } from './field-reader.ts';
import { fieldToJson, messageToJson } from './proto-json.ts';

/** An empty chunk marks a point at which the work can pause. */
export type JsonChunks = Generator<string, void, undefined>;

/** A message or value of up to this many bytes is converted at once. It is a multiple of three, for base64. */
const stepBytes = 24 * 1024;
/** The number of fields that are skipped between two pauses: about 0.1 ms. */
const fieldsPerStep = 2048;

/** The codecs of the messages that responses contain. */
const codecs = new Map(
  [authpb, etcdserverpb, mvccpb, v3electionpb]
    .flatMap((exports) => Object.values<object>(exports))
    .flatMap((value) => ('typeName' in value ? [[value.typeName, value as ProtoCodec<object>] as const] : [])),
);
const getCodec = (typeName: string): ProtoCodec<object> =>
  mustExist(codecs.get(typeName), 'a message in a response has a codec');

export function* encodedToJsonChunks(codec: ProtoCodec<object>, parts: MessageParts): JsonChunks {
  if (countPartBytes(parts) <= stepBytes) return yield messageToJson(codec.typeName, codec.decode(joinParts(parts)));
  const rows = messageFields[codec.typeName] ?? [];
  const { scalars, firsts } = yield* scanFields(parts, rows);
  const message = codec.decode(scalars);
  let before = '{';
  for (const row of rows) {
    const first = firsts.get(row[0]);
    const text = first === undefined ? fieldToJson(row, message) : '';
    if (text === undefined) continue;
    yield `${before}"${row[1]}":${text}`;
    before = ',';
    if (first !== undefined) yield* row[5] === 1 ? listToJsonChunks(row, first) : valueToJsonChunks(row, first);
  }
  yield before === '{' ? '{}' : '}';
}

/** Finds the first value of each field that may be large, and copies the other fields. */
function* scanFields(
  parts: MessageParts,
  rows: readonly FieldRow[],
): Generator<string, { scalars: Uint8Array; firsts: Map<number, FieldReader> }, undefined> {
  const large = new Set(rows.filter((row) => row[3] === 'message' || row[3] === 'bytes').map(([number]) => number));
  const lists = new Set(rows.filter((row) => row[5] === 1).map(([number]) => number));
  const firsts = new Map<number, FieldReader>();
  const scalars = new ProtoWriter();
  const field = new FieldReader(parts);
  for (let count = 1; field.next(); count++) {
    const { number } = field;
    if (large.has(number) && (field.valueBytes > 0 || lists.has(number))) {
      if (!firsts.has(number)) firsts.set(number, field.clone());
    } else {
      scalars.varint32(field.tag);
      if (field.isDelimited) scalars.varint32(field.valueBytes);
      scalars.raw(joinParts(field.value()));
    }
    if (count % fieldsPerStep === 0) yield '';
  }
  return { scalars: scalars.finish(), firsts };
}

function* listToJsonChunks(row: FieldRow, field: FieldReader): JsonChunks {
  let before = '[';
  let skipped = 0;
  do {
    if (field.number !== row[0]) {
      if (++skipped % fieldsPerStep === 0) yield '';
      continue;
    }
    if (field.valueBytes <= stepBytes) yield before + smallValueToJson(row, joinParts(field.value()));
    else {
      yield before;
      yield* valueToJsonChunks(row, field);
    }
    before = ',';
  } while (field.next());
  yield ']';
}

function smallValueToJson([, , , kind, typeName]: FieldRow, value: Uint8Array): string {
  return kind === 'bytes'
    ? `"${asBuffer(value).toString('base64')}"`
    : messageToJson(typeName, getCodec(typeName).decode(value));
}

function* valueToJsonChunks([, , , kind, typeName]: FieldRow, field: FieldReader): JsonChunks {
  if (kind === 'message') return yield* encodedToJsonChunks(getCodec(typeName), field.value());
  const bytes = asBuffer(joinParts(field.value()));
  yield '"';
  for (let at = 0; at < bytes.length; at += stepBytes) yield bytes.toString('base64', at, at + stepBytes);
  yield '"';
}
