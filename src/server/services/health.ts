/** gRPC's health service. It reports the status of the whole server, not of individual services. */
import { Health, HealthCheckResponse_ServingStatus as Serving } from '../../api/gen/grpc-health.ts';
import { Code } from '../../api/status.ts';
import type { Log } from '../../base/log.ts';
import type { GrpcHandlerTable } from '../../wire/call.ts';

type OutageCause = 'defragment' | 'stall';

/** Whether the server accepts calls; watchers are notified of changes. */
export class GrpcHealthState {
  readonly #outages = new Set<OutageCause>();
  readonly #log: Log;
  readonly #watchers = new Set<(status: number) => void>();

  constructor(log: Log) {
    this.#log = log;
  }

  get status(): number {
    return this.#serving ? Serving.SERVING : Serving.NOT_SERVING;
  }

  get #serving(): boolean {
    return this.#outages.size === 0;
  }

  /** The server is serving unless some cause has turned it off. */
  set(on: boolean, cause: OutageCause): void {
    const wasServing = this.#serving;
    if (on) this.#outages.delete(cause);
    else this.#outages.add(cause);
    if (this.#serving === wasServing) return;
    this.log();
    for (const notify of this.#watchers) notify(this.status);
  }

  /** Logs the status. */
  log(): void {
    this.#log.info('grpc service status changed', { service: '', status: this.#serving ? 'SERVING' : 'NOT_SERVING' });
  }

  /** @returns a function that stops the watch */
  watch(notify: (status: number) => void): () => void {
    this.#watchers.add(notify);
    return () => void this.#watchers.delete(notify);
  }
}

export function registerHealthService(table: GrpcHandlerTable, state: GrpcHealthState): void {
  table.addUnary(Health.list, (call) => call.reply({ statuses: [{ key: '', value: { status: state.status } }] }));
  table.addUnary(Health.check, (call) => {
    if (call.request.service === '') call.reply({ status: state.status });
    else call.fail({ code: Code.NotFound, message: 'unknown service' });
  });
  table.addStream(Health.watch, (call) => {
    call.onMessage = (m) => {
      if (m.service !== '') {
        call.send({ status: Serving.SERVICE_UNKNOWN });
        return;
      }
      call.send({ status: state.status });
      const stop = state.watch((status) => call.send({ status }));
      call.onCancel = stop;
    };
  });
}
