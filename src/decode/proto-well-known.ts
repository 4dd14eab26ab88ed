/**
 * protobuf's well-known types and their JSON form: https://protobuf.dev/programming-guides/json.
 */

/** The schema of the well-known types that have fields. */
export const wellKnownTypesSchema = `package google.protobuf;
message Timestamp { int64 seconds = 1; int32 nanos = 2; }
message Duration { int64 seconds = 1; int32 nanos = 2; }
message Any { string type_url = 1; bytes value = 2; }
message Empty {}
message FieldMask { repeated string paths = 1; }
message DoubleValue { double value = 1; }
message FloatValue { float value = 1; }
message Int64Value { int64 value = 1; }
message UInt64Value { uint64 value = 1; }
message Int32Value { int32 value = 1; }
message UInt32Value { uint32 value = 1; }
message BoolValue { bool value = 1; }
message StringValue { string value = 1; }
message BytesValue { bytes value = 1; }
message Struct { map<string, Value> fields = 1; }
message ListValue { repeated Value values = 1; }
enum NullValue { NULL_VALUE = 0; }
message Value {
  oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3; bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; }
}`;

type Json = Readonly<Record<string, unknown>>;

/** The fraction of a second, without trailing zeros. */
const fraction = (nanos: unknown): string => {
  const digits = String(Math.abs(Number(nanos ?? 0))).padStart(9, '0');
  return /^0*$/.test(digits) ? '' : `.${digits.replace(/0+$/, '')}`;
};

function formatTimestamp({ seconds, nanos }: Json): string | undefined {
  const time = new Date(Number(seconds ?? 0) * 1000);
  return Number.isNaN(time.getTime()) ? undefined : `${time.toISOString().slice(0, -5)}${fraction(nanos)}Z`;
}

function formatDuration({ seconds, nanos }: Json): string {
  const sign = Number(seconds ?? 0) < 0 || Number(nanos ?? 0) < 0 ? '-' : '';
  return `${sign}${String(seconds ?? 0).replace('-', '')}${fraction(nanos)}s`;
}

const emptyValues: Readonly<Record<string, unknown>> = { StringValue: '', BytesValue: '', BoolValue: false };

/**
 * Converts a decoded message of a well-known type to its JSON form; returns other messages
 * unchanged.
 */
export function wellKnownTypeToJson(type: string, message: Json): unknown {
  if (!type.startsWith('google.protobuf.')) return message;
  const name = type.slice('google.protobuf.'.length);
  switch (name) {
    case 'Timestamp':
      return formatTimestamp(message) ?? message;
    case 'Duration':
      return formatDuration(message);
    case 'FieldMask':
      return ((message['paths'] as string[] | undefined) ?? []).join(',');
    case 'Struct':
      return message['fields'] ?? {};
    case 'ListValue':
      return message['values'] ?? [];
    case 'Value': {
      const [kind] = Object.keys(message);
      return kind === undefined || kind === 'null_value' ? null : message[kind];
    }
  }
  return /^(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/.test(name)
    ? (message['value'] ?? emptyValues[name] ?? 0)
    : message;
}
