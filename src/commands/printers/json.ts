/**
 * `-w json`: one line, with the names of the wire schema, 64-bit integers as numbers, bytes as
 * base64, and without zero values.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { messageFields, type FieldRow } from '../../api/gen/schema.ts';
import { asBuffer } from '../../base/bytes.ts';
import { templateMarks } from '../../decode/template-marks.ts';
import type { DecodedValue } from '../../decode/values.ts';
import { BufferedStdout } from '../process/output.ts';
import { formatDuration } from '../../base/duration.ts';
import { isValidUtf8 } from '../../base/text/quote.ts';
import type { OutputFormat, RangeSink, RangeMetadata, ResponseWithMessage } from './response-kinds.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import type { PrintOptions } from './print-options.ts';

type Message = Readonly<Record<string, unknown>>;

/** The notation of bytes and ids. */
export interface JsonStyle {
  readonly utf8: boolean;
  /** Ids of members and clusters in hexadecimal, as strings. */
  readonly hexIds: boolean;
  /** Includes fields with a zero value, and empty lists; `hidden` marks them as `templateMarks.omittedField`. */
  readonly zeroValues?: boolean | 'hidden' | undefined;
  /** Returns JSON to print instead of a key's value; undefined to print the bytes. */
  readonly value?: ((value: Uint8Array) => string | undefined) | undefined;
  /** The JSON of `templateMarks.emptyMessage`. */
  readonly emptyMessage?: string | undefined;
}

const defaultJsonStyle: JsonStyle = { utf8: false, hexIds: false };

export function jsonStyleFromOptions({ utf8, decode, reader }: PrintOptions): JsonStyle {
  const value = decode && ((bytes: Uint8Array) => formatDecodedJson(decode(bytes), reader));
  return {
    utf8,
    // A Go template would print an omitted field as `<no value>`.
    zeroValues: reader === 'template' && 'hidden',
    hexIds: false,
    value,
    emptyMessage: reader && formatDecodedJson(decode?.emptyMessage, reader),
  };
}

/** The JSON of a decoded value, with the `templateMarks` that its reader needs. */
export function formatDecodedJson(
  decoded: DecodedValue | undefined,
  reader: PrintOptions['reader'],
): string | undefined {
  if (reader === undefined) return decoded?.json();
  return (
    (reader === 'template' ? decoded?.jsonWithText?.() : undefined) ?? decoded?.jsonWithDefaults?.() ?? decoded?.json()
  );
}

/** A JSON string with the same escapes as in Go. */
export function quoteJsonString(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029\b\f]|\\b|\\f/g,
    (c) => ({ '\\b': '\\b', '\\f': '\\f' })[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export function formatJsonBytes(b: Uint8Array, style: JsonStyle = defaultJsonStyle): string {
  if (style.utf8 && isValidUtf8(b)) return quoteJsonString(asBuffer(b).utf8Slice(0, b.length));
  return `"${asBuffer(b).toString('base64')}"`;
}

function scalar(row: FieldRow, value: unknown, style: JsonStyle): string {
  switch (row[3]) {
    case 'message':
      return formatMessageJson(row[4], value as object, style);
    case 'string':
      return quoteJsonString(value as string);
    case 'bytes':
      return formatJsonBytes(value as Uint8Array, style);
    case 'bigUint64':
      return style.hexIds ? `"${formatUnpaddedHexId(value as bigint)}"` : String(value);
    default:
      return String(value);
  }
}

function isZero(row: FieldRow, value: unknown): boolean {
  if (row[3] === 'message') return false;
  if (row[3] === 'bytes') return (value as Uint8Array).length === 0;
  return value === 0 || value === 0n || value === false || value === '';
}

/** A field with a zero value; none if the style omits such fields. */
function zeroField(name: string, json: string, { zeroValues = false }: JsonStyle): string[] {
  return zeroValues === false ? [] : [`"${zeroValues === 'hidden' ? templateMarks.omittedField : ''}${name}":${json}`];
}

/** An empty list that etcdctl prints as `null`. */
const nullList = (name: string, { zeroValues }: JsonStyle): string =>
  zeroValues === 'hidden' ? `null,"${templateMarks.omittedField}${name}":[]` : 'null';

/** Formats a message of the wire schema. */
export function formatMessageJson(typeName: string, message: object, style: JsonStyle = defaultJsonStyle): string {
  const parts: string[] = [];
  for (const row of messageFields[typeName] ?? []) {
    const [, wireName, name, , , repeated, oneof] = row;
    const value = (message as Message)[name];
    if (value === undefined) continue;
    if (repeated === 1) {
      const list = value as readonly unknown[];
      if (list.length === 0) parts.push(...zeroField(wireName, '[]', style));
      else parts.push(`"${wireName}":[${list.map((v) => scalar(row, v, style)).join(',')}]`);
    } else if (oneof !== '')
      parts.push(
        `${quoteJsonString(oneof.charAt(0).toUpperCase() + oneof.slice(1))}:{"${wireName}":${scalar(row, value, style)}}`,
      );
    else if (isZero(row, value) && style.zeroValues !== true)
      parts.push(...zeroField(wireName, scalar(row, value, style), style));
    else {
      const decoded =
        typeName === 'mvccpb.KeyValue' && name === 'value' ? style.value?.(value as Uint8Array) : undefined;
      if (decoded !== undefined) {
        parts.push(`"${wireName}":${decoded}`);
        continue;
      }
      parts.push(`"${wireName}":${scalar(row, value, style)}`);
      // A text value may look like base64, so binary values get an additional `_base64` field.
      if (style.utf8 && row[3] === 'bytes' && !isValidUtf8(value as Uint8Array))
        parts.push(`"${wireName}_base64":${formatJsonBytes(value as Uint8Array)}`);
    }
  }
  if (style.emptyMessage !== undefined && typeName === 'mvccpb.KeyValue' && hasEmptyValue(message as KeyValue))
    parts.push(`"${templateMarks.emptyMessage}":${style.emptyMessage}`);
  return `{${parts.join(',')}}`;
}

/** A deleted key has no value at all, and the version 0. */
const hasEmptyValue = ({ value, version }: KeyValue): boolean => value.length === 0 && version > 0;

/** The header's fields without braces, for messages in which etcd's client embeds them. */
function formatEmbeddedHeader(header: ResponseHeader | undefined): string {
  const inner = header === undefined ? '' : formatMessageJson('etcdserverpb.ResponseHeader', header).slice(1, -1);
  return inner === '' ? '' : `${inner},`;
}

/** Formats each kind of response. `write` gets whole lines without line endings. */
export function createJsonLineFormat(style: JsonStyle, write: (json: string) => void): OutputFormat {
  const message = (typeName: string, m: object): string => formatMessageJson(`etcdserverpb.${typeName}`, m, style);
  const show =
    (typeName: string) =>
    (m: object): void =>
      write(message(typeName, m));
  const printMessage = (r: ResponseWithMessage): void => write(formatMessageJson(r.typeName, r.message, style));
  return {
    document: write,
    put: show('PutResponse'),
    get: show('RangeResponse'),
    del: show('DeleteRangeResponse'),
    txn: show('TxnResponse'),
    watch: (r) =>
      write(
        `{"Header":${r.header === undefined ? '{}' : message('ResponseHeader', r.header)},"Events":${
          r.events.length === 0
            ? nullList('Events', style)
            : `[${r.events.map((e) => formatMessageJson('mvccpb.Event', e, style)).join(',')}]`
        },"CompactRevision":${r.compactRevision},"Canceled":${r.canceled},"Created":${r.created},"CancelReason":${quoteJsonString(r.cancelReason)}}`,
      ),
    grant: (r) =>
      write(`{${formatEmbeddedHeader(r.header)}"ID":${r.ID},"TTL":${r.TTL},"Error":${quoteJsonString(r.error)}}`),
    revoke: (r) => write(message('LeaseRevokeResponse', r.response)),
    keepAlive: (r) => write(`{${formatEmbeddedHeader(r.header)}"ID":${r.ID},"TTL":${r.TTL}}`),
    timeToLive: ({ response: r }) =>
      write(
        `{${formatEmbeddedHeader(r.header)}"id":${r.ID},"ttl":${r.TTL},"granted-ttl":${r.grantedTTL},"keys":${
          r.keys.length === 0 ? nullList('keys', style) : `[${r.keys.map((k) => formatJsonBytes(k, style)).join(',')}]`
        }}`,
      ),
    leases: (r) =>
      write(`{${formatEmbeddedHeader(r.header)}"leases":[${r.leases.map((l) => `{"id":${l.ID}}`).join(',')}]}`),
    memberList: show('MemberListResponse'),
    member: printMessage,
    moveLeader: () => write('{}'),
    endpointHealth: (list) =>
      write(
        `[${list
          .map(
            (h) =>
              `{"endpoint":${quoteJsonString(h.endpoint)},"health":${h.health},"took":${quoteJsonString(formatDuration(h.tookMs))}${
                h.error === '' ? '' : `,"error":${quoteJsonString(h.error)}`
              }}`,
          )
          .join(',')}]`,
      ),
    endpointStatus: (list) =>
      write(
        list.length === 0
          ? 'null'
          : `[${list
              .map((s) => {
                const release = s.release === undefined ? '' : `,"Tsetcd":${quoteJsonString(s.release)}`;
                const name = s.name === undefined ? '' : `,"Name":${quoteJsonString(s.name)}`;
                return `{"Endpoint":${quoteJsonString(s.endpoint)},"Status":${message('StatusResponse', s.status)}${release}${name}}`;
              })
              .join(',')}]`,
      ),
    endpointHashKv: (list) =>
      write(
        list.length === 0
          ? 'null'
          : `[${list.map((h) => `{"Endpoint":${quoteJsonString(h.endpoint)},"HashKV":${message('HashKVResponse', h.hash)}}`).join(',')}]`,
      ),
    alarm: show('AlarmResponse'),
    downgrade: printMessage,
    authChange: printMessage,
    roleGet: (r) => write(message('AuthRoleGetResponse', r.response)),
    roleList: show('AuthRoleListResponse'),
    userGet: (r) => write(message('AuthUserGetResponse', r.response)),
    userList: show('AuthUserListResponse'),
    authStatus: show('AuthStatusResponse'),
  };
}

/** Writes `{"header":…,"kvs":[…],"more":…,"count":…}` piece by piece. */
export function createJsonRangeSink(style: JsonStyle): (head: RangeMetadata) => RangeSink {
  return (head) => {
    const out = new BufferedStdout();
    let any = false;
    const before =
      head.header === undefined
        ? ''
        : `"header":${formatMessageJson('etcdserverpb.ResponseHeader', head.header, style)}`;
    out.text(`{${before}`);
    return {
      pairs(kvs) {
        for (const kv of kvs) {
          out.text(any ? ',' : `${before === '' ? '' : ','}"kvs":[`);
          any = true;
          out.text(formatMessageJson('mvccpb.KeyValue', kv, style));
        }
      },
      end() {
        const tail = formatMessageJson(
          'etcdserverpb.RangeResponse',
          { more: head.more, count: head.count },
          style,
        ).slice(1);
        out.text(`${any ? ']' : ''}${tail === '}' || (before === '' && !any) ? '' : ','}${tail}\n`);
        out.flush();
      },
    };
  };
}

function printLine(text: string): void {
  const out = new BufferedStdout();
  out.text(`${text}\n`);
  out.flush();
}

export function jsonFormat(options: PrintOptions): OutputFormat {
  const style = jsonStyleFromOptions(options);
  const base = { ...createJsonLineFormat(style, printLine), range: createJsonRangeSink(style) };
  if (!options.hex) return base;
  // --hex affects only the ids of the member commands.
  const hex = createJsonLineFormat({ utf8: options.utf8, hexIds: true }, printLine);
  const { memberList, member } = hex;
  return { ...base, ...(memberList === undefined ? {} : { memberList }), ...(member === undefined ? {} : { member }) };
}
