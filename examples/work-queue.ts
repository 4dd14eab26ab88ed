/** A work queue: each job is processed by one worker, and retried by another if that worker dies. */
import { setTimeout } from 'node:timers/promises';
import { type Client, Code, EtcdError, LeaseExpiredError, PriorityQueue, Queue, Session } from 'tsetcd';

export interface Job {
  readonly name: string;
}

type Handler = (job: Job) => Promise<void>;

const attemptsMax = 3;
const retryMs = 1000;

/** Enqueues a job; urgent jobs are processed first. For plain FIFO order, use `new Queue(client, 'jobs')`, whose `enqueue` takes only the value. */
export async function order(client: Client, job: Job, urgent = false): Promise<void> {
  await new PriorityQueue(client, 'jobs').enqueue(JSON.stringify(job), urgent ? 1 : 5);
}

/**
 * Processes jobs until `signal` fires, and waits out outages. A job that throws three times in a row is parked in the
 * queue `failed-jobs`. A job can run again after a crash or an outage, so make it safe to repeat.
 */
export async function work(client: Client, handle: Handler, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await workInSession(client, handle, signal);
    } catch (error) {
      if (signal.aborted) return;
      if (!isTemporary(error)) throw error;
      console.error('the worker will reconnect:', String(error));
      await setTimeout(retryMs, undefined, { signal }).catch(() => undefined);
    }
  }
}

async function workInSession(client: Client, handle: Handler, signal: AbortSignal): Promise<void> {
  const session = await Session.create(client, { ttlSeconds: 10, signal });
  const jobs = new PriorityQueue(client, 'jobs');
  try {
    while (!signal.aborted) {
      const item = await jobs.take(session, { signal });
      const succeeded = await retry(() => handle(item.json<Job>()), AbortSignal.any([signal, session.lost]));
      // Park first: a crash between these steps repeats the job, rather than losing it.
      if (!succeeded) await new Queue(client, 'failed-jobs').enqueue(item.value);
      await item.done();
    }
  } finally {
    // An unfinished job returns to the queue when the session is closed or, in an outage, expires.
    await session.close().catch(() => undefined);
  }
}

/** Returns whether an attempt succeeded. Throws once `signal` has fired, since the job may then not be at fault. */
async function retry(run: () => Promise<void>, signal: AbortSignal): Promise<boolean> {
  for (let attempt = 1; ; attempt++) {
    try {
      await run();
      return true;
    } catch (error) {
      signal.throwIfAborted();
      console.error(`a job failed (attempt ${attempt} of ${attemptsMax}):`, error);
    }
    if (attempt === attemptsMax) return false;
    await setTimeout(retryMs, undefined, { signal }).catch(() => signal.throwIfAborted());
  }
}

const isTemporary = (error: unknown): boolean =>
  error instanceof LeaseExpiredError ||
  (error instanceof EtcdError && (error.code === Code.Unavailable || error.code === Code.DeadlineExceeded));
