/**
 * Handles a leader's request that sends its store as files. The response ends only after the index was built, which may
 * take minutes. Until then, it contains keepalive lines.
 */
import type { Timer } from '../../../base/clock.ts';
import { formatDuration } from '../../../base/duration.ts';
import { humanBytes } from '../../../base/text/human-bytes.ts';
import type { MemberId, Message } from '../../../raft/types.ts';
import type { HttpRequest, HttpResponse } from '../../../wire/http/http.ts';
import type { MemberFacade } from '../../consensus/facade.ts';
import type { PeerMetrics } from '../peer-metrics.ts';
import { storeAcceptedLine } from './store-transfer-format.ts';
import type { StoreTransferInbox } from './store-inbox.ts';
import { receiveStoreFiles, type StoreTransferRejection } from './store-receiver.ts';
import type { HttpTransport } from '../transport.ts';

/** Interval between keepalive lines, ms. */
const keepaliveIntervalMs = 5000;
const httpStatusByRejection: Readonly<Record<StoreTransferRejection['kind'], number>> = {
  decode: 400,
  type: 400,
  save: 500,
  aborted: 503,
  busy: 503,
  room: 507,
};

export interface StoreTransferHandlerOptions {
  readonly inbox: StoreTransferInbox;
  readonly member: Pick<MemberFacade, 'clock' | 'log' | 'memberId'>;
  readonly metrics: PeerMetrics;
  readonly transport: Pick<HttpTransport, 'receive'>;
  readonly from: MemberId;
  /** Response headers. */
  readonly headers: Readonly<Record<string, string>>;
  /** Called when the raft snapshot message has arrived, before the files that follow it. */
  readonly begins: (m: Message) => void;
  /** Answers with an error. */
  readonly refuse: (status: number, text: string) => void;
}

export function handleStoreTransfer(
  request: HttpRequest,
  response: HttpResponse,
  options: StoreTransferHandlerOptions,
): void {
  const { inbox, member, metrics, transport, from, headers, begins, refuse } = options;
  const { clock, log, memberId } = member;
  const fields = { 'local-member-id': memberId, 'remote-snapshot-sender-id': from };
  const start = clock.mono();
  const took = (): string => formatDuration(clock.mono() - start);
  const counted = metrics.snapshot('receive');
  let alive: Timer | undefined;
  counted.begins(from);
  receiveStoreFiles(request, inbox, {
    begins,
    arrived: (bytes) => {
      log.info('received the files of the store; building its index', {
        ...fields,
        size: humanBytes(bytes),
        took: took(),
      });
      response.head(200, { 'content-type': 'text/plain; charset=utf-8', ...headers });
      alive = clock.every(keepaliveIntervalMs, () => void response.write('\n'));
    },
    done: (refusal, message, bytes) => {
      alive?.cancel();
      counted.ends(from, refusal === undefined, (clock.mono() - start) / 1000);
      metrics.received(from, bytes);
      const reason = refusal?.text ?? (message === undefined ? undefined : transport.receive(message));
      if (reason === undefined) log.info('received the store', { ...fields, size: humanBytes(bytes), took: took() });
      else log.warn('failed to receive the store', { ...fields, size: humanBytes(bytes), error: reason });
      if (alive !== undefined) response.end(`\n${reason ?? storeAcceptedLine}\n`);
      else if (refusal !== undefined) refuse(httpStatusByRejection[refusal.kind], refusal.text);
    },
  });
}
