/**
 * `/debug/pprof/…` with `--enable-pprof`: V8's profiles, for Chrome's developer tools, speedscope
 * and similar programs. Go's profiles without a counterpart are answered with an explanation.
 */
import { Session } from 'node:inspector/promises';
import type { HttpHandler, HttpRequest, HttpResponse } from '../../wire/http/http.ts';
import {
  plainTextContentType,
  rejectDisallowedMethod,
  sendHttpResponse,
  sendTextResponse,
} from '../../wire/http/http-responses.ts';
import { hasHeapProfiler } from '../../host/platform/runtime.ts';

const root = '/debug/pprof/';
/** Default duration of a profile, seconds. */
const cpuSecondsDefault = 30;
const heapSecondsDefault = 10;
/** Longest duration, seconds: a profile grows with time, and could use up the member's memory. */
const secondsMax = 600;
/** Mean bytes between two samples of the heap. */
const heapSampleBytes = 32 * 1024;
const cpuSampleMicros = 1000;

/** Go's profiles that do not exist here, with the reason. */
const unsupportedProfiles: Readonly<Record<string, string>> = {
  symbol: 'V8 profiles already contain function names',
  trace: 'V8 has no execution trace; see profile',
  threadcreate: 'a member runs one event loop and a fixed set of threads',
  block: 'nothing blocks on an event loop; see the metric nodejs_eventloop_delay_seconds',
  mutex: 'there are no locks',
};

const noSniffing = { 'x-content-type-options': 'nosniff' };

export interface PprofOptions {
  readonly argv: readonly string[];
  readonly log: { readonly level: () => string; readonly setLevel: (level: string) => boolean };
}

export function createPprofHandler({ argv, log }: PprofOptions): HttpHandler {
  let busy = false;
  /** Takes one profile at a time, since a second one would stop the first. */
  const profile = (
    request: HttpRequest,
    response: HttpResponse,
    file: string,
    fallback: number,
    take: ProfileRecorder,
  ): void => {
    const parameters = new URLSearchParams(request.path.split('?')[1] ?? '').get('seconds');
    const seconds = parameters === null ? fallback : Number(parameters);
    if (!(seconds > 0 && seconds <= secondsMax))
      return sendTextResponse(response, 400, `seconds must be above 0 and at most ${secondsMax}`);
    if (busy) return sendTextResponse(response, 503, 'another profile is being taken');
    busy = true;
    const session = new Session();
    const over = new AbortController();
    request.onAbort = () => over.abort();
    session.connect();
    take(session, () => pause(seconds, over.signal))
      .then(
        (json) => {
          sendHttpResponse(response, 200, 'application/json', json, {
            'content-disposition': `attachment; filename="${file}"`,
            ...noSniffing,
          });
        },
        (error: unknown) => sendTextResponse(response, 500, error instanceof Error ? error.message : String(error)),
      )
      .finally(() => {
        session.disconnect();
        busy = false;
      });
  };
  return (request, response) => {
    const path = request.path.split('?')[0] ?? '';
    if (path === '/debug/log/level') return serveLogLevel(log, request, response);
    const kind = path.slice(root.length);
    if (rejectDisallowedMethod(request, response)) return;
    switch (kind) {
      case '':
        return sendHttpResponse(response, 200, 'text/html; charset=utf-8', indexPage, noSniffing);
      case 'cmdline':
        return sendHttpResponse(response, 200, plainTextContentType, argv.join('\0'), noSniffing);
      case 'profile':
        return profile(request, response, 'tsetcd.cpuprofile', cpuSecondsDefault, cpuProfile);
      case 'heap':
      case 'allocs':
        if (!hasHeapProfiler)
          return sendTextResponse(response, 404, `no ${kind} profile in this build: use a Node build`);
        return profile(request, response, 'tsetcd.heapprofile', heapSecondsDefault, heapProfile);
      case 'goroutine':
        return sendTextResponse(response, 200, process.getActiveResourcesInfo().join('\n'));
    }
    const why = unsupportedProfiles[kind];
    sendTextResponse(response, 404, why === undefined ? 'Unknown profile' : `no ${kind} profile in Node: ${why}`);
  };
}

type ProfileRecorder = (session: Session, wait: () => Promise<void>) => Promise<string>;

const cpuProfile: ProfileRecorder = async (session, wait) => {
  await session.post('Profiler.enable');
  await session.post('Profiler.setSamplingInterval', { interval: cpuSampleMicros });
  await session.post('Profiler.start');
  await wait();
  return JSON.stringify((await session.post('Profiler.stop')).profile);
};

/**
 * Records what was allocated during that time and is still in use. A snapshot of the whole heap
 * would block the member for seconds.
 */
const heapProfile: ProfileRecorder = async (session, wait) => {
  await session.post('HeapProfiler.enable');
  await session.post('HeapProfiler.startSampling', { samplingInterval: heapSampleBytes });
  await wait();
  return JSON.stringify((await session.post('HeapProfiler.stopSampling')).profile);
};

function pause(seconds: number, over: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, seconds * 1000);
    over.addEventListener('abort', () => {
      clearTimeout(timer);
      resolve();
    });
  });
}

/**
 * GET returns the log level, PUT or POST `{"level":"debug"}` changes it, as with zap's own handler.
 */
function serveLogLevel(log: PprofOptions['log'], request: HttpRequest, response: HttpResponse): void {
  const answer = (status: number, value: object): void =>
    sendHttpResponse(response, status, 'application/json', `${JSON.stringify(value)}\n`);
  if (request.method === 'GET') return answer(200, { level: log.level() });
  if (request.method !== 'PUT' && request.method !== 'POST')
    return answer(405, { error: 'only GET, PUT and POST are supported' });
  let body = '';
  request.onData = (chunk) => {
    // Limit the body size, since a log level needs only a few bytes.
    if (body.length < 1000) body += Buffer.from(chunk).toString('latin1');
  };
  request.onEnd = () => {
    let level: unknown;
    try {
      level = (JSON.parse(body) as { level?: unknown } | null)?.level;
    } catch {
      level = undefined;
    }
    if (typeof level === 'string' && log.setLevel(level)) return answer(200, { level: log.level() });
    answer(400, { error: 'must specify a level: debug, info, warn, error, dpanic, panic or fatal' });
  };
}

const indexPage = `<html><head><title>/debug/pprof/</title></head><body>
<p>Profiles of V8</p>
<ul>
<li><a href="profile?seconds=10">profile</a>: CPU, as .cpuprofile</li>
<li><a href="heap?seconds=10">heap</a>: objects allocated during the interval that are still alive, as .heapprofile</li>
<li><a href="goroutine">goroutine</a>: what the event loop waits for</li>
<li><a href="cmdline">cmdline</a></li>
<li><a href="../log/level">log level</a></li>
</ul>
</body></html>
`;
