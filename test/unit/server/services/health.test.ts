// Tests the standard gRPC health service, using messages that are encoded from its published schema.
import protobuf from 'protobufjs';
import { expect, it } from 'vitest';
import { Code, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1 } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { GrpcHealthState, registerHealthService } from '../../../../src/server/services/health.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';

const schema = protobuf.parse(`syntax = "proto3"; package grpc.health.v1;
  message HealthCheckRequest { string service = 1; }
  message HealthCheckResponse { enum ServingStatus { UNKNOWN = 0; SERVING = 1; NOT_SERVING = 2; SERVICE_UNKNOWN = 3; } ServingStatus status = 1; }
  message HealthListResponse { map<string, HealthCheckResponse> statuses = 1; }`).root;

/** An unknown field (number 5) that decoders must skip. Its content looks like known fields. */
const later = Buffer.of(0x2a, 5, 0x0a, 1, 0x78, 0x08, 3);

/** Creates a health service, and a helper that calls it and decodes the responses as a client would. */
function server() {
  const table = new GrpcHandlerTable();
  let lines = 0;
  const state = new GrpcHealthState({ ...silentLog, info: () => lines++ });
  registerHealthService(table, state);
  const call = (name: 'Check' | 'List' | 'Watch', service?: string) => {
    const path = `/grpc.health.v1.Health/${name}`;
    const entry = table.unary.get(path) ?? table.streams.get(path)!;
    const response = schema.lookupType(`grpc.health.v1.Health${name === 'List' ? 'List' : 'Check'}Response`);
    const answers: unknown[] = [];
    const reply = (message: unknown): boolean => {
      const bytes = entry.method.response.encode(message as never);
      answers.push(response.toObject(response.decode(bytes), { enums: String }));
      // Our own decoder, which the proxy and the client use, must read the same message.
      if (name !== 'List') expect(entry.method.response.decode(Buffer.concat([bytes, later]))).toEqual(message);
      return true;
    };
    const type = schema.lookupType('grpc.health.v1.HealthCheckRequest');
    const bytes = Buffer.concat([type.encode(type.create({ service })).finish(), later]);
    const request = entry.method.request.decode(bytes);
    if (name !== 'List')
      expect(bytesToLatin1(entry.method.request.encode(request as never))).toBe(
        bytesToLatin1(bytes.subarray(0, -later.length)),
      );
    const made = {
      request,
      reply,
      send: reply,
      fail: (status: Status) => answers.push(status),
      onMessage: undefined as ((message: unknown) => void) | undefined,
      onCancel: undefined as (() => void) | undefined,
    };
    entry.handler(made as never);
    made.onMessage?.(request);
    return { answers, cancel: () => made.onCancel?.() };
  };
  return { state, call, table, lines: () => lines };
}

it('Health.Check reports the overall serving status and NotFound for a named service', () => {
  const { state, call } = server();
  expect(call('Check').answers).toEqual([{ status: 'SERVING' }]);
  expect(call('Check', 'etcdserverpb.KV').answers).toEqual([{ code: Code.NotFound, message: 'unknown service' }]);
  expect(call('List').answers).toEqual([{ statuses: { '': { status: 'SERVING' } } }]);
  state.set(false, 'defragment');
  expect(call('Check').answers).toEqual([{ status: 'NOT_SERVING' }]);
  expect(call('List').answers).toEqual([{ statuses: { '': { status: 'NOT_SERVING' } } }]);
});

it('Health.Watch streams the current status and each change until it is cancelled', () => {
  const { state, call } = server();
  const [one, other, unknown] = [call('Watch'), call('Watch'), call('Watch', 'odd')];
  state.set(true, 'defragment');
  state.set(false, 'defragment');
  state.set(false, 'defragment');
  one.cancel();
  state.set(true, 'defragment');
  expect(one.answers).toEqual([{ status: 'SERVING' }, { status: 'NOT_SERVING' }]);
  expect(other.answers).toEqual([{ status: 'SERVING' }, { status: 'NOT_SERVING' }, { status: 'SERVING' }]);
  expect(unknown.answers).toEqual([{ status: 'SERVICE_UNKNOWN' }]);
});

it('GrpcHealthState logs only actual status changes', () => {
  const { state, lines } = server();
  for (const on of [true, false, false, true]) state.set(on, 'defragment');
  expect(lines()).toBe(2);
});

it('the health service streams only Watch, and encodes a default status as zero bytes', () => {
  const { table } = server();
  const all = [...table.unary.values(), ...table.streams.values()].map(({ method: m }) => [
    m.name,
    m.requestStream,
    m.responseStream,
  ]);
  expect(all.sort()).toEqual([
    ['Check', false, false],
    ['List', false, false],
    ['Watch', false, true],
  ]);
  const { method } = table.unary.get('/grpc.health.v1.Health/Check')!;
  for (const nothing of [{}, { status: 0 }]) expect(method.response.encode(nothing as never)).toHaveLength(0);
  expect(method.response.decode(new Uint8Array(0))).toEqual({ status: 0 });
});
