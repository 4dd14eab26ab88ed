import { expect, it } from 'vitest';
import { JsonRequestFeeder } from '../../../../src/server/http/json-request-feeder.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

function makeFeeder() {
  const clock = new FakeClock();
  const seen = { isPaused: false, sent: 0, isHalfClosed: false };
  const request = { pause: () => (seen.isPaused = true), resume: () => (seen.isPaused = false) };
  let onTaken;
  const stream = {
    send: () => seen.sent++,
    halfClose: () => (seen.isHalfClosed = true),
    whenRequestsTaken: (done) => (onTaken = done),
  };
  const feeder = new JsonRequestFeeder({
    clock,
    request,
    stream,
    isSingle: false,
    bytesMax: 1000,
    toMessage: () => ({}),
    fail: expect.unreachable,
  });
  const takeRequests = async () => {
    onTaken();
    await clock.run();
  };
  return { feeder, request, seen, takeRequests };
}

it('reads no further while requests wait, even if the client takes responses', async () => {
  const { feeder, request, seen, takeRequests } = makeFeeder();
  request.onData(Buffer.from('{}'.repeat(200)));
  feeder.setHeld(true);
  feeder.setHeld(false);
  expect(seen).toMatchObject({ isPaused: true, sent: 128 });
  await takeRequests();
  expect(seen).toMatchObject({ isPaused: false, sent: 200 });
});

it('reads no further while the client takes no responses, even if no request waits', async () => {
  const { feeder, request, seen, takeRequests } = makeFeeder();
  request.onData(Buffer.from('{}'.repeat(200)));
  feeder.setHeld(true);
  await takeRequests();
  expect(seen).toMatchObject({ isPaused: true, sent: 200 });
  feeder.setHeld(false);
  expect(seen.isPaused).toBe(false);
});

it('serves the waiting requests that precede invalid UTF-8', async () => {
  const { request, seen, takeRequests } = makeFeeder();
  request.onData(Buffer.from('{}'.repeat(300)));
  request.onData(Buffer.from([0xff]));
  await takeRequests();
  expect(seen).toMatchObject({ sent: 256, isHalfClosed: false });
  await takeRequests();
  expect(seen).toEqual({ isPaused: false, sent: 300, isHalfClosed: true });
});
