/** `/health`, `/livez` and `/readyz`: a member's answers to health probes. */
import { openEndedKeyRange } from '../../store/key-ranges.ts';
import { alarmName } from '../alarm/alarm-store.ts';
import type { Log } from '../../base/log.ts';
import type { MetricFamily, Counter, Gauge } from '../../base/metrics.ts';
import type { HttpRequest, HttpResponse } from '../../wire/http/http.ts';
import {
  plainTextContentType,
  rejectDisallowedMethod,
  sendHttpResponse,
  sendTextResponse,
} from '../../wire/http/http-responses.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { CompactedError, CorruptRowError, FutureRevisionError } from '../mvcc/errors.ts';

export interface HealthMetrics {
  readonly success: Counter;
  readonly failures: Counter;
  /** The result of each health check's last run: 1 if it succeeded. Labels: name, type. */
  readonly check: MetricFamily<Gauge>;
  /** The number of health checks that have run. Labels: name, status, type. */
  readonly checks: MetricFamily<Counter>;
  /** Called for each range read that a health check performs. */
  readonly ranged: (ok: boolean, ms: number) => void;
}

const notServing = 'client ports are not served';

type Check = (done: (failure: string | undefined) => void) => void;

export class HealthPages {
  readonly #member: MemberFacade;
  readonly #log: Log;
  readonly #metrics: HealthMetrics;
  readonly #servesClients: () => boolean;
  readonly #live: ReadonlyMap<string, Check>;
  readonly #ready: Map<string, Check>;

  /** @param servesClients  false during the start and a graceful shutdown, when only a metrics port answers */
  constructor(
    member: MemberFacade,
    log: Log,
    metrics: HealthMetrics,
    servesClients: () => boolean,
    checkReadiness?: () => string | undefined,
  ) {
    this.#servesClients = servesClients;
    this.#member = member;
    this.#log = log;
    this.#metrics = metrics;
    const serializable: Check = (done) => this.#read(true, done);
    this.#live = new Map([['serializable_read', serializable]]);
    this.#ready = new Map<string, Check>([
      [
        'data_corruption',
        (done) => done(member.alarms.list(0).some((a) => a.alarm === 2) ? 'alarm activated: CORRUPT' : undefined),
      ],
      ['serializable_read', serializable],
      ['linearizable_read', (done) => this.#read(false, done)],
      ['non_learner', (done) => done(member.isLearner ? 'not supported for learner' : undefined)],
    ]);
    if (checkReadiness !== undefined) this.#ready.set('deployment', (done) => done(checkReadiness()));
  }

  /** Answers one of the health paths; returns false for any other. */
  serve(path: string, query: URLSearchParams, request: HttpRequest, response: HttpResponse): boolean {
    if (path === '/health') {
      if (rejectDisallowedMethod(request, response)) return true;
      this.#health(query, response);
      return true;
    }
    for (const [root, type, checks] of [
      ['/livez', 'livez', this.#live],
      ['/readyz', 'readyz', this.#ready],
    ] as const) {
      if (path !== root && !path.startsWith(`${root}/`)) continue;
      const name = path.slice(root.length + 1);
      const check = checks.get(name);
      if (check === undefined && path !== root) return false;
      if (rejectDisallowedMethod(request, response)) return true;
      if (check === undefined) {
        // etcd has no `serving_clients` check, so it appears in the output only when it fails.
        if (type === 'readyz' && !this.#servesClients())
          sendTextResponse(response, 503, `[-]serving_clients failed: ${notServing}\n`);
        else this.#run(type, checks, query, response);
        return true;
      }
      this.#run(type, new Map([[name, check]]), query, response);
      return true;
    }
    return false;
  }

  #health(query: URLSearchParams, response: HttpResponse): void {
    const serializable = query.get('serializable') === 'true';
    const excluded = new Set(query.getAll('exclude'));
    const answer = (reason: string): void => {
      if (reason === '') {
        this.#metrics.success.inc();
        sendHttpResponse(response, 200, plainTextContentType, '{"health":"true","reason":""}');
        return;
      }
      this.#metrics.failures.inc();
      this.#log.warn('serving /health false', { reason });
      sendTextResponse(response, 503, `{"health":"false","reason":${JSON.stringify(reason)}}`);
    };
    for (const alarm of this.#member.alarms.list(0)) {
      const name = alarmName(alarm.alarm);
      if (excluded.has(name)) {
        this.#log.debug('/health excluded alarm', { alarm: name });
        continue;
      }
      answer(`ALARM ${name}`);
      return;
    }
    if (!serializable && this.#member.leader === 0n) {
      answer('RAFT NO LEADER');
      return;
    }
    // Fail while the member is not serving clients, except with `serializable`. That option makes this a liveness
    // probe, and a supervisor must not kill a member that is still starting.
    if (!serializable && !this.#servesClients()) {
      answer(`RANGE ERROR:${notServing}`);
      return;
    }
    this.#read(serializable, (failure) => answer(failure === undefined ? '' : `RANGE ERROR:${failure}`));
  }

  #read(serializable: boolean, answer: (failure: string | undefined) => void): void {
    const { clock } = this.#member;
    const start = clock.mono();
    const done = (failure: string | undefined): void => {
      this.#metrics.ranged(failure === undefined, clock.mono() - start);
      answer(failure);
    };
    const read = (): void => {
      try {
        this.#member.kv.range({ ...openEndedKeyRange(new Uint8Array(1)), rev: 0, limit: 1, countOnly: false });
        done(undefined);
      } catch (error) {
        // Report success: the member can serve all keys except the corrupt one, so a supervisor must not kill it.
        if (error instanceof CorruptRowError) done(undefined);
        else if (error instanceof CompactedError || error instanceof FutureRevisionError) done(error.message);
        else throw error;
      }
    };
    // Liveness probes are serializable. They ignore a stall: a restart does not help, and all members may be stalled.
    if (serializable) read();
    else if (this.#member.stall.state !== 'none') done(this.#member.stall.cause.message);
    else this.#member.linearizableRead((error) => (error === undefined ? read() : done(error.message)));
  }

  #run(type: string, checks: ReadonlyMap<string, Check>, query: URLSearchParams, response: HttpResponse): void {
    const excluded = new Set(query.getAll('exclude'));
    for (const name of excluded) {
      if (name !== '' && !checks.has(name))
        this.#log.warn('some health checks cannot be excluded', { 'missing-health-checks': name });
    }
    const wanted = [...checks].filter(([name]) => !excluded.has(name));
    const lines: string[] = [];
    let failed = false;
    let left = wanted.length;
    const finish = (): void => {
      const detail = lines.join('');
      if (failed) {
        this.#log.warn('Health check error', { path: `/${type}`, reason: detail, 'status-code': 503 });
        sendTextResponse(response, 503, detail);
      } else sendTextResponse(response, 200, query.has('verbose') ? `${detail}ok` : 'ok');
    };
    if (left === 0) finish();
    for (const [name, check] of wanted) {
      check((failure) => {
        failed ||= failure !== undefined;
        lines.push(failure === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`);
        this.#metrics.check.with(name, type).set(failure === undefined ? 1 : 0);
        this.#metrics.checks.with(name, failure === undefined ? 'success' : 'error', type).inc();
        if (--left === 0) finish();
      });
    }
  }
}
