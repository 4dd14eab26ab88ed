// Generated from proto/ by scripts/generate/api.mjs. Do not edit: change the .proto and run `npm run generate`.
import { createProtoCodec, type ProtoCodec } from '../proto-io.ts';

const empty = new Uint8Array(0);
import type { MethodDef } from './methods.ts';

export interface ChangesRequest {
  revision: number;
}
export const ChangesRequest: ProtoCodec<ChangesRequest> = /* @__PURE__ */ createProtoCodec<ChangesRequest>({
  typeName: 'tsetcdpb.ChangesRequest',
  create() {
    return { revision: 0 };
  },
  write(m, w) {
    if (m.revision !== undefined && m.revision !== 0) {
      w.varint32(8);
      w.int64(m.revision);
    }
  },
  read(r, end) {
    const m = ChangesRequest.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.revision = r.int64();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface ChangesResponse {
  compacted: number;
  kept: Uint8Array;
  blob: Uint8Array;
  remainingBytes: number;
}
export const ChangesResponse: ProtoCodec<ChangesResponse> = /* @__PURE__ */ createProtoCodec<ChangesResponse>({
  typeName: 'tsetcdpb.ChangesResponse',
  create() {
    return { compacted: 0, kept: empty, blob: empty, remainingBytes: 0 };
  },
  write(m, w) {
    if (m.compacted !== undefined && m.compacted !== 0) {
      w.varint32(8);
      w.int64(m.compacted);
    }
    if (m.kept !== undefined && m.kept.length !== 0) {
      w.varint32(18);
      w.bytes(m.kept);
    }
    if (m.blob !== undefined && m.blob.length !== 0) {
      w.varint32(26);
      w.bytes(m.blob);
    }
    if (m.remainingBytes !== undefined && m.remainingBytes !== 0) {
      w.varint32(32);
      w.int64(m.remainingBytes);
    }
  },
  read(r, end) {
    const m = ChangesResponse.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.compacted = r.int64();
          break;
        case 18:
          m.kept = r.bytes();
          break;
        case 26:
          m.blob = r.bytes();
          break;
        case 32:
          m.remainingBytes = r.int64();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface RaiseRequest {
  above: number;
  dryRun: boolean;
}
export const RaiseRequest: ProtoCodec<RaiseRequest> = /* @__PURE__ */ createProtoCodec<RaiseRequest>({
  typeName: 'tsetcdpb.RaiseRequest',
  create() {
    return { above: 0, dryRun: false };
  },
  write(m, w) {
    if (m.above !== undefined && m.above !== 0) {
      w.varint32(8);
      w.int64(m.above);
    }
    if (m.dryRun === true) {
      w.varint32(16);
      w.varint32(m.dryRun ? 1 : 0);
    }
  },
  read(r, end) {
    const m = RaiseRequest.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.above = r.int64();
          break;
        case 16:
          m.dryRun = r.bool();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface RaiseResponse {}
export const RaiseResponse: ProtoCodec<RaiseResponse> = /* @__PURE__ */ createProtoCodec<RaiseResponse>({
  typeName: 'tsetcdpb.RaiseResponse',
  create() {
    return {};
  },
  write(m, w) {
    void m;
    void w;
  },
  read(r, end) {
    const m = RaiseResponse.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface WrittenRequest {
  key: Uint8Array;
  revisions: number[];
  keys: Uint8Array[];
}
export const WrittenRequest: ProtoCodec<WrittenRequest> = /* @__PURE__ */ createProtoCodec<WrittenRequest>({
  typeName: 'tsetcdpb.WrittenRequest',
  create() {
    return { key: empty, revisions: [], keys: [] };
  },
  write(m, w) {
    if (m.key !== undefined && m.key.length !== 0) {
      w.varint32(10);
      w.bytes(m.key);
    }
    if (m.revisions !== undefined && m.revisions.length !== 0) {
      w.varint32(18);
      const mark = w.beginMessage();
      for (const e of m.revisions) w.int64(e);
      w.endMessage(mark);
    }
    if (m.keys !== undefined)
      for (const e of m.keys) {
        w.varint32(26);
        w.bytes(e);
      }
  },
  read(r, end) {
    const m = WrittenRequest.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.key = r.bytes();
          break;
        case 16:
          m.revisions.push(r.int64());
          break;
        case 18: {
          const stop = r.messageEnd();
          while (r.pos < stop) m.revisions.push(r.int64());
          break;
        }
        case 26:
          m.keys.push(r.bytes());
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface WrittenResponse {
  written: Written[];
}
export const WrittenResponse: ProtoCodec<WrittenResponse> = /* @__PURE__ */ createProtoCodec<WrittenResponse>({
  typeName: 'tsetcdpb.WrittenResponse',
  create() {
    return { written: [] };
  },
  write(m, w) {
    if (m.written !== undefined)
      for (const e of m.written) {
        w.varint32(10);
        const mark = w.beginMessage();
        Written.write(e, w);
        w.endMessage(mark);
      }
  },
  read(r, end) {
    const m = WrittenResponse.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.written.push(Written.read(r, r.messageEnd()));
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface Written {
  revision: number;
  time: number;
  user: string;
}
export const Written: ProtoCodec<Written> = /* @__PURE__ */ createProtoCodec<Written>({
  typeName: 'tsetcdpb.Written',
  create() {
    return { revision: 0, time: 0, user: '' };
  },
  write(m, w) {
    if (m.revision !== undefined && m.revision !== 0) {
      w.varint32(8);
      w.int64(m.revision);
    }
    if (m.time !== undefined && m.time !== 0) {
      w.varint32(16);
      w.int64(m.time);
    }
    if (m.user !== undefined && m.user.length !== 0) {
      w.varint32(26);
      w.string(m.user);
    }
  },
  read(r, end) {
    const m = Written.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.revision = r.int64();
          break;
        case 16:
          m.time = r.int64();
          break;
        case 26:
          m.user = r.string();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface UsageRequest {
  largestPrefixes: boolean;
  lease: bigint[];
}
export const UsageRequest: ProtoCodec<UsageRequest> = /* @__PURE__ */ createProtoCodec<UsageRequest>({
  typeName: 'tsetcdpb.UsageRequest',
  create() {
    return { largestPrefixes: false, lease: [] };
  },
  write(m, w) {
    if (m.largestPrefixes === true) {
      w.varint32(8);
      w.varint32(m.largestPrefixes ? 1 : 0);
    }
    if (m.lease !== undefined && m.lease.length !== 0) {
      w.varint32(18);
      const mark = w.beginMessage();
      for (const e of m.lease) w.bigint64(e);
      w.endMessage(mark);
    }
  },
  read(r, end) {
    const m = UsageRequest.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.largestPrefixes = r.bool();
          break;
        case 16:
          m.lease.push(r.bigInt64());
          break;
        case 18: {
          const stop = r.messageEnd();
          while (r.pos < stop) m.lease.push(r.bigInt64());
          break;
        }
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface UsageResponse {
  clients: ClientUsage[];
  periodMs: number;
  quotas: PrefixUsage[];
  largestPrefixes: PrefixUsage[];
  renewers: LeaseRenewer[];
  denials: DeniedCall[];
}
export const UsageResponse: ProtoCodec<UsageResponse> = /* @__PURE__ */ createProtoCodec<UsageResponse>({
  typeName: 'tsetcdpb.UsageResponse',
  create() {
    return { clients: [], periodMs: 0, quotas: [], largestPrefixes: [], renewers: [], denials: [] };
  },
  write(m, w) {
    if (m.clients !== undefined)
      for (const e of m.clients) {
        w.varint32(10);
        const mark = w.beginMessage();
        ClientUsage.write(e, w);
        w.endMessage(mark);
      }
    if (m.periodMs !== undefined && m.periodMs !== 0) {
      w.varint32(16);
      w.int64(m.periodMs);
    }
    if (m.quotas !== undefined)
      for (const e of m.quotas) {
        w.varint32(26);
        const mark = w.beginMessage();
        PrefixUsage.write(e, w);
        w.endMessage(mark);
      }
    if (m.largestPrefixes !== undefined)
      for (const e of m.largestPrefixes) {
        w.varint32(34);
        const mark = w.beginMessage();
        PrefixUsage.write(e, w);
        w.endMessage(mark);
      }
    if (m.renewers !== undefined)
      for (const e of m.renewers) {
        w.varint32(42);
        const mark = w.beginMessage();
        LeaseRenewer.write(e, w);
        w.endMessage(mark);
      }
    if (m.denials !== undefined)
      for (const e of m.denials) {
        w.varint32(50);
        const mark = w.beginMessage();
        DeniedCall.write(e, w);
        w.endMessage(mark);
      }
  },
  read(r, end) {
    const m = UsageResponse.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.clients.push(ClientUsage.read(r, r.messageEnd()));
          break;
        case 16:
          m.periodMs = r.int64();
          break;
        case 26:
          m.quotas.push(PrefixUsage.read(r, r.messageEnd()));
          break;
        case 34:
          m.largestPrefixes.push(PrefixUsage.read(r, r.messageEnd()));
          break;
        case 42:
          m.renewers.push(LeaseRenewer.read(r, r.messageEnd()));
          break;
        case 50:
          m.denials.push(DeniedCall.read(r, r.messageEnd()));
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface DeniedCall {
  user: string;
  method: string;
  key: Uint8Array;
  rangeEnd: Uint8Array;
  write: boolean;
  count: number;
  ageMs: number;
  mayRead: boolean;
  mayWrite: boolean;
  role: string;
  userExists: boolean;
  nameTruncated: boolean;
  otherUsers: string[];
  roleUserCount: number;
  newRole: string;
}
export const DeniedCall: ProtoCodec<DeniedCall> = /* @__PURE__ */ createProtoCodec<DeniedCall>({
  typeName: 'tsetcdpb.DeniedCall',
  create() {
    return {
      user: '',
      method: '',
      key: empty,
      rangeEnd: empty,
      write: false,
      count: 0,
      ageMs: 0,
      mayRead: false,
      mayWrite: false,
      role: '',
      userExists: false,
      nameTruncated: false,
      otherUsers: [],
      roleUserCount: 0,
      newRole: '',
    };
  },
  write(m, w) {
    if (m.user !== undefined && m.user.length !== 0) {
      w.varint32(10);
      w.string(m.user);
    }
    if (m.method !== undefined && m.method.length !== 0) {
      w.varint32(18);
      w.string(m.method);
    }
    if (m.key !== undefined && m.key.length !== 0) {
      w.varint32(26);
      w.bytes(m.key);
    }
    if (m.rangeEnd !== undefined && m.rangeEnd.length !== 0) {
      w.varint32(34);
      w.bytes(m.rangeEnd);
    }
    if (m.write === true) {
      w.varint32(40);
      w.varint32(m.write ? 1 : 0);
    }
    if (m.count !== undefined && m.count !== 0) {
      w.varint32(48);
      w.int64(m.count);
    }
    if (m.ageMs !== undefined && m.ageMs !== 0) {
      w.varint32(56);
      w.int64(m.ageMs);
    }
    if (m.mayRead === true) {
      w.varint32(64);
      w.varint32(m.mayRead ? 1 : 0);
    }
    if (m.mayWrite === true) {
      w.varint32(72);
      w.varint32(m.mayWrite ? 1 : 0);
    }
    if (m.role !== undefined && m.role.length !== 0) {
      w.varint32(82);
      w.string(m.role);
    }
    if (m.userExists === true) {
      w.varint32(88);
      w.varint32(m.userExists ? 1 : 0);
    }
    if (m.nameTruncated === true) {
      w.varint32(96);
      w.varint32(m.nameTruncated ? 1 : 0);
    }
    if (m.otherUsers !== undefined)
      for (const e of m.otherUsers) {
        w.varint32(106);
        w.string(e);
      }
    if (m.roleUserCount !== undefined && m.roleUserCount !== 0) {
      w.varint32(112);
      w.int64(m.roleUserCount);
    }
    if (m.newRole !== undefined && m.newRole.length !== 0) {
      w.varint32(122);
      w.string(m.newRole);
    }
  },
  read(r, end) {
    const m = DeniedCall.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.user = r.string();
          break;
        case 18:
          m.method = r.string();
          break;
        case 26:
          m.key = r.bytes();
          break;
        case 34:
          m.rangeEnd = r.bytes();
          break;
        case 40:
          m.write = r.bool();
          break;
        case 48:
          m.count = r.int64();
          break;
        case 56:
          m.ageMs = r.int64();
          break;
        case 64:
          m.mayRead = r.bool();
          break;
        case 72:
          m.mayWrite = r.bool();
          break;
        case 82:
          m.role = r.string();
          break;
        case 88:
          m.userExists = r.bool();
          break;
        case 96:
          m.nameTruncated = r.bool();
          break;
        case 106:
          m.otherUsers.push(r.string());
          break;
        case 112:
          m.roleUserCount = r.int64();
          break;
        case 122:
          m.newRole = r.string();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface LeaseRenewer {
  lease: bigint;
  address: string;
  ageMs: number;
}
export const LeaseRenewer: ProtoCodec<LeaseRenewer> = /* @__PURE__ */ createProtoCodec<LeaseRenewer>({
  typeName: 'tsetcdpb.LeaseRenewer',
  create() {
    return { lease: 0n, address: '', ageMs: 0 };
  },
  write(m, w) {
    if (m.lease !== undefined && m.lease !== 0n) {
      w.varint32(8);
      w.bigint64(m.lease);
    }
    if (m.address !== undefined && m.address.length !== 0) {
      w.varint32(18);
      w.string(m.address);
    }
    if (m.ageMs !== undefined && m.ageMs !== 0) {
      w.varint32(24);
      w.int64(m.ageMs);
    }
  },
  read(r, end) {
    const m = LeaseRenewer.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 8:
          m.lease = r.bigInt64();
          break;
        case 18:
          m.address = r.string();
          break;
        case 24:
          m.ageMs = r.int64();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface ClientUsage {
  address: string;
  user: string;
  userAgent: string;
  calls: number;
  bytes: number;
  keysScanned: number;
  watchers: number;
}
export const ClientUsage: ProtoCodec<ClientUsage> = /* @__PURE__ */ createProtoCodec<ClientUsage>({
  typeName: 'tsetcdpb.ClientUsage',
  create() {
    return { address: '', user: '', userAgent: '', calls: 0, bytes: 0, keysScanned: 0, watchers: 0 };
  },
  write(m, w) {
    if (m.address !== undefined && m.address.length !== 0) {
      w.varint32(10);
      w.string(m.address);
    }
    if (m.user !== undefined && m.user.length !== 0) {
      w.varint32(18);
      w.string(m.user);
    }
    if (m.userAgent !== undefined && m.userAgent.length !== 0) {
      w.varint32(26);
      w.string(m.userAgent);
    }
    if (m.calls !== undefined && m.calls !== 0) {
      w.varint32(32);
      w.int64(m.calls);
    }
    if (m.bytes !== undefined && m.bytes !== 0) {
      w.varint32(40);
      w.int64(m.bytes);
    }
    if (m.keysScanned !== undefined && m.keysScanned !== 0) {
      w.varint32(48);
      w.int64(m.keysScanned);
    }
    if (m.watchers !== undefined && m.watchers !== 0) {
      w.varint32(56);
      w.int64(m.watchers);
    }
  },
  read(r, end) {
    const m = ClientUsage.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.address = r.string();
          break;
        case 18:
          m.user = r.string();
          break;
        case 26:
          m.userAgent = r.string();
          break;
        case 32:
          m.calls = r.int64();
          break;
        case 40:
          m.bytes = r.int64();
          break;
        case 48:
          m.keysScanned = r.int64();
          break;
        case 56:
          m.watchers = r.int64();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface PrefixUsage {
  prefix: Uint8Array;
  usedBytes: number;
  quotaBytes: number;
}
export const PrefixUsage: ProtoCodec<PrefixUsage> = /* @__PURE__ */ createProtoCodec<PrefixUsage>({
  typeName: 'tsetcdpb.PrefixUsage',
  create() {
    return { prefix: empty, usedBytes: 0, quotaBytes: 0 };
  },
  write(m, w) {
    if (m.prefix !== undefined && m.prefix.length !== 0) {
      w.varint32(10);
      w.bytes(m.prefix);
    }
    if (m.usedBytes !== undefined && m.usedBytes !== 0) {
      w.varint32(16);
      w.int64(m.usedBytes);
    }
    if (m.quotaBytes !== undefined && m.quotaBytes !== 0) {
      w.varint32(24);
      w.int64(m.quotaBytes);
    }
  },
  read(r, end) {
    const m = PrefixUsage.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.prefix = r.bytes();
          break;
        case 16:
          m.usedBytes = r.int64();
          break;
        case 24:
          m.quotaBytes = r.int64();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export const Backup = {
  changes: {
    path: '/tsetcdpb.Backup/Changes',
    service: 'tsetcdpb.Backup',
    name: 'Changes',
    request: ChangesRequest,
    response: ChangesResponse,
    requestStream: false,
    responseStream: true,
    httpPath: '',
  } as MethodDef<ChangesRequest, ChangesResponse>,
} as const;

export const History = {
  written: {
    path: '/tsetcdpb.History/Written',
    service: 'tsetcdpb.History',
    name: 'Written',
    request: WrittenRequest,
    response: WrittenResponse,
    requestStream: false,
    responseStream: false,
    httpPath: '',
  } as MethodDef<WrittenRequest, WrittenResponse>,
  raise: {
    path: '/tsetcdpb.History/Raise',
    service: 'tsetcdpb.History',
    name: 'Raise',
    request: RaiseRequest,
    response: RaiseResponse,
    requestStream: false,
    responseStream: false,
    httpPath: '',
  } as MethodDef<RaiseRequest, RaiseResponse>,
} as const;

export const Usage = {
  report: {
    path: '/tsetcdpb.Usage/Report',
    service: 'tsetcdpb.Usage',
    name: 'Report',
    request: UsageRequest,
    response: UsageResponse,
    requestStream: false,
    responseStream: false,
    httpPath: '',
  } as MethodDef<UsageRequest, UsageResponse>,
} as const;
