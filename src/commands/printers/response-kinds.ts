/** All kinds of responses that commands print, with their message types. */
import type {
  AlarmResponse,
  AuthStatusResponse,
  DeleteRangeResponse,
  HashKVResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
  MemberListResponse,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  StatusResponse,
  TxnResponse,
  WatchResponse,
  AuthRoleGetResponse,
  AuthRoleListResponse,
  AuthUserGetResponse,
  AuthUserListResponse,
} from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';

/** Information about a range that is known before its key-value pairs. */
export type RangeMetadata = Pick<RangeResponse, 'header' | 'more' | 'count'>;

export interface EndpointStatus {
  readonly endpoint: string;
  readonly status: StatusResponse;
  /** The tsetcd version, if the member reports it; only for formats that can show it. */
  readonly release?: string | undefined;
  /** The member's name; likewise. */
  readonly name?: string | undefined;
}

export interface EndpointHealth {
  readonly endpoint: string;
  readonly health: boolean;
  /** How long the health check took, ms. */
  readonly tookMs: number;
  readonly error: string;
}

/**
 * A response together with a sentence that describes it. `-w simple` prints the sentence, other formats the response.
 */
export interface ResponseWithMessage {
  readonly words: string;
  readonly message: { readonly header: ResponseHeader | undefined };
  readonly typeName: string;
}

/** @param type  the name of the response in `etcdserverpb` */
export const responseWithMessage = (
  words: string,
  message: ResponseWithMessage['message'],
  type: string,
): ResponseWithMessage => ({ words, message, typeName: `etcdserverpb.${type}` });

export interface ResponsesByKind {
  put: PutResponse;
  get: RangeResponse;
  del: DeleteRangeResponse;
  txn: TxnResponse;
  watch: WatchResponse;
  grant: LeaseGrantResponse;
  revoke: { readonly id: bigint; readonly response: LeaseRevokeResponse };
  keepAlive: LeaseKeepAliveResponse;
  timeToLive: { readonly response: LeaseTimeToLiveResponse; readonly keys: boolean };
  leases: LeaseLeasesResponse;
  memberList: MemberListResponse;
  /** The result of `member add`, `remove`, `update` or `promote`. The `fields` format does not support it. */
  member: ResponseWithMessage;
  moveLeader: ResponseWithMessage;
  endpointHealth: readonly EndpointHealth[];
  endpointStatus: readonly EndpointStatus[];
  endpointHashKv: readonly { readonly endpoint: string; readonly hash: HashKVResponse }[];
  alarm: AlarmResponse;
  downgrade: ResponseWithMessage;
  /** The result of changing a role or user. It is printed as a sentence, or as just the response header. */
  authChange: ResponseWithMessage;
  roleGet: { readonly role: string; readonly response: AuthRoleGetResponse };
  roleList: AuthRoleListResponse;
  userGet: { readonly user: string; readonly response: AuthUserGetResponse };
  userList: AuthUserListResponse;
  authStatus: AuthStatusResponse;
  /** A JSON text that a command has built, for the formats that are based on JSON. */
  document: string;
  /** A table that a command has built, or its next part, for the formats that have columns. */
  rows: {
    readonly header: readonly string[];
    readonly rows: readonly (readonly (Uint8Array | string)[])[];
    readonly isContinued: boolean;
  };
}
export type ResponseKind = keyof ResponsesByKind;

/** Receives the key-value pairs of a range in order. */
export interface RangeSink {
  pairs(kvs: readonly KeyValue[]): void;
  /** Called after the last key-value pair. */
  end(): void;
}

/**
 * The functions of a format, for each kind it supports. `range` prints a large `get` in parts, with
 * exactly the same output as `get`.
 */
export type ResponsePrinters = { readonly [K in ResponseKind]?: (value: ResponsesByKind[K]) => void };
export type OutputFormat = ResponsePrinters & {
  readonly range?: (head: RangeMetadata) => RangeSink;
};

/** Builds a format's printer for a complete `get` response from its printer for ranges that arrive in parts. */
export function wholeRangePrinter(range: (head: RangeMetadata) => RangeSink): (r: RangeResponse) => void {
  return (r) => {
    const sink = range(r);
    sink.pairs(r.kvs);
    sink.end();
  };
}
