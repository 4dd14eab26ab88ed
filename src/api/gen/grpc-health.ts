// Generated from proto/ by scripts/generate/api.mjs. Do not edit: change the .proto and run `npm run generate`.
import { createProtoCodec, type ProtoCodec } from '../proto-io.ts';
import type { MethodDef } from './methods.ts';

export interface HealthCheckRequest {
  service: string;
}
export const HealthCheckRequest: ProtoCodec<HealthCheckRequest> = /* @__PURE__ */ createProtoCodec<HealthCheckRequest>({
  typeName: 'grpc.health.v1.HealthCheckRequest',
  create() {
    return { service: '' };
  },
  write(m, w) {
    if (m.service !== undefined && m.service.length !== 0) {
      w.varint32(10);
      w.string(m.service);
    }
  },
  read(r, end) {
    const m = HealthCheckRequest.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.service = r.string();
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface HealthCheckResponse {
  status: HealthCheckResponse_ServingStatus;
}
export const HealthCheckResponse: ProtoCodec<HealthCheckResponse> =
  /* @__PURE__ */ createProtoCodec<HealthCheckResponse>({
    typeName: 'grpc.health.v1.HealthCheckResponse',
    create() {
      return { status: 0 };
    },
    write(m, w) {
      if (m.status !== undefined && m.status !== 0) {
        w.varint32(8);
        w.int64(m.status);
      }
    },
    read(r, end) {
      const m = HealthCheckResponse.create();
      r.enter();
      while (r.pos < end) {
        const tag = r.varint32();
        switch (tag) {
          case 8:
            m.status = r.int32();
            break;
          default:
            r.skip(tag);
        }
      }
      r.leave(r.pos, end);
      return m;
    },
  });

export const HealthCheckResponse_ServingStatus = {
  UNKNOWN: 0,
  SERVING: 1,
  NOT_SERVING: 2,
  SERVICE_UNKNOWN: 3,
} as const;
export type HealthCheckResponse_ServingStatus = number;

export interface HealthListRequest {}
export const HealthListRequest: ProtoCodec<HealthListRequest> = /* @__PURE__ */ createProtoCodec<HealthListRequest>({
  typeName: 'grpc.health.v1.HealthListRequest',
  create() {
    return {};
  },
  write(m, w) {
    void m;
    void w;
  },
  read(r, end) {
    const m = HealthListRequest.create();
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

export interface HealthListResponse {
  statuses: HealthListResponse_StatusesEntry[];
}
export const HealthListResponse: ProtoCodec<HealthListResponse> = /* @__PURE__ */ createProtoCodec<HealthListResponse>({
  typeName: 'grpc.health.v1.HealthListResponse',
  create() {
    return { statuses: [] };
  },
  write(m, w) {
    if (m.statuses !== undefined)
      for (const e of m.statuses) {
        w.varint32(10);
        const mark = w.beginMessage();
        HealthListResponse_StatusesEntry.write(e, w);
        w.endMessage(mark);
      }
  },
  read(r, end) {
    const m = HealthListResponse.create();
    r.enter();
    while (r.pos < end) {
      const tag = r.varint32();
      switch (tag) {
        case 10:
          m.statuses.push(HealthListResponse_StatusesEntry.read(r, r.messageEnd()));
          break;
        default:
          r.skip(tag);
      }
    }
    r.leave(r.pos, end);
    return m;
  },
});

export interface HealthListResponse_StatusesEntry {
  key: string;
  value: HealthCheckResponse | undefined;
}
export const HealthListResponse_StatusesEntry: ProtoCodec<HealthListResponse_StatusesEntry> =
  /* @__PURE__ */ createProtoCodec<HealthListResponse_StatusesEntry>({
    typeName: 'grpc.health.v1.HealthListResponse.StatusesEntry',
    create() {
      return { key: '', value: undefined };
    },
    write(m, w) {
      if (m.key !== undefined && m.key.length !== 0) {
        w.varint32(10);
        w.string(m.key);
      }
      if (m.value !== undefined) {
        w.varint32(18);
        const mark = w.beginMessage();
        HealthCheckResponse.write(m.value, w);
        w.endMessage(mark);
      }
    },
    read(r, end) {
      const m = HealthListResponse_StatusesEntry.create();
      r.enter();
      while (r.pos < end) {
        const tag = r.varint32();
        switch (tag) {
          case 10:
            m.key = r.string();
            break;
          case 18:
            m.value = HealthCheckResponse.read(r, r.messageEnd());
            break;
          default:
            r.skip(tag);
        }
      }
      r.leave(r.pos, end);
      return m;
    },
  });

export const Health = {
  check: {
    path: '/grpc.health.v1.Health/Check',
    service: 'grpc.health.v1.Health',
    name: 'Check',
    request: HealthCheckRequest,
    response: HealthCheckResponse,
    requestStream: false,
    responseStream: false,
    httpPath: '',
  } as MethodDef<HealthCheckRequest, HealthCheckResponse>,
  list: {
    path: '/grpc.health.v1.Health/List',
    service: 'grpc.health.v1.Health',
    name: 'List',
    request: HealthListRequest,
    response: HealthListResponse,
    requestStream: false,
    responseStream: false,
    httpPath: '',
  } as MethodDef<HealthListRequest, HealthListResponse>,
  watch: {
    path: '/grpc.health.v1.Health/Watch',
    service: 'grpc.health.v1.Health',
    name: 'Watch',
    request: HealthCheckRequest,
    response: HealthCheckResponse,
    requestStream: false,
    responseStream: true,
    httpPath: '',
  } as MethodDef<HealthCheckRequest, HealthCheckResponse>,
} as const;
