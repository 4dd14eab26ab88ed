// Tests that the reflection service stops reading requests while its client does not read the responses.
import { expect, it } from 'vitest';
import { ServerReflection, ServerReflectionRequest } from '../../../../src/api/gen/grpc-reflection.ts';
import type { Status } from '../../../../src/api/status.ts';
import { registerReflectionService } from '../../../../src/server/services/reflection.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';

it('gRPC reflection pauses requests under backpressure and ends after the half-close', () => {
  const table = new GrpcHandlerTable();
  registerReflectionService(table);
  const said: unknown[] = [];
  const call = {
    room: true,
    onMessage: undefined as ((m: ServerReflectionRequest) => void) | undefined,
    onDrain: undefined as (() => void) | undefined,
    onHalfClose: undefined as (() => void) | undefined,
    send(answer: { listServicesResponse: { service: { name: string }[] } }): boolean {
      said.push(answer.listServicesResponse.service.length);
      return this.room;
    },
    pause: () => said.push('pause'),
    resume: () => said.push('resume'),
    end: () => said.push('end'),
    fail: (status: Status) => said.push(status.code),
  };
  table.streams.get(ServerReflection.serverReflectionInfo.path)!.handler(call as never);
  const list = { ...ServerReflectionRequest.create(), listServices: '' };
  call.onMessage?.(list);
  call.room = false;
  call.onMessage?.(list);
  call.onDrain?.();
  call.onHalfClose?.();
  // Each response lists two services: the two versions of reflection itself.
  expect(said).toEqual([2, 2, 'pause', 'resume', 'end']);
  call.onMessage?.(ServerReflectionRequest.create());
  expect(said.at(-1)).toBe(3);
});
