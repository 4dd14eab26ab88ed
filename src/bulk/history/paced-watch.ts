/**
 * Reads past events no faster than they are used. The library's watch queues up to 64 MB, and holds a whole revision in
 * memory, which may be the deletion of a million keys.
 */
import type { WatchCreateRequest, WatchResponse } from '../../api/gen/etcdserverpb.ts';
import { Watch } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { Client } from '../../client/client.ts';
import { clientClock } from '../../client/timers.ts';
import { progressPollMs } from '../key-history.ts';

/**
 * Yields events and progress notifications. Ends without an error if the member cancels the watch, fails or stays
 * silent, so the caller must read the rest with a watch that recovers.
 */
export async function* readPacedWatch(
  client: Client,
  createRequest: MessageInit<WatchCreateRequest>,
  silenceMs: number,
): AsyncGenerator<WatchResponse, void> {
  const stop = new AbortController();
  const opening = clientClock.after(silenceMs, () => stop.abort());
  const opened = await client.connection.stream(Watch.watch, { signal: stop.signal }).catch(() => undefined);
  opening.cancel();
  if (opened === undefined) return;
  const { stream } = opened;
  // The stream is paused while this is not empty. Undefined marks the end.
  const received: (WatchResponse | undefined)[] = [];
  let wake = (): void => undefined;
  const receive = (response?: WatchResponse): void => {
    received.push(response);
    wake();
  };
  stream.onMessage = (response) => {
    stream.pause();
    receive(response);
  };
  stream.onEnd = () => receive();
  stream.send({ createRequest });
  try {
    for (;;) {
      if (received.length === 0) {
        const silence = clientClock.after(silenceMs, () => receive());
        const poll = setInterval(() => stream.send({ progressRequest: {} }), progressPollMs);
        await new Promise<void>((resolve) => {
          wake = resolve;
          stream.resume();
        });
        silence.cancel();
        clearInterval(poll);
      }
      const response = received.shift();
      if (response === undefined || response.canceled) return;
      if (!response.created) yield response;
    }
  } finally {
    stream.cancel();
  }
}
