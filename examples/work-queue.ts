/** A work queue: each job is processed by one worker, and retried by another if that worker dies. */
import { PriorityQueue, Session, type Client } from 'tsetcd';

export interface Job {
  readonly name: string;
}

/** Enqueues a job; urgent jobs are processed first. For plain FIFO order, use `new Queue(client, 'jobs')`, whose `enqueue` takes only the value. */
export async function order(client: Client, job: Job, urgent = false): Promise<void> {
  await new PriorityQueue(client, 'jobs').enqueue(JSON.stringify(job), urgent ? 1 : 5);
}

/** Processes jobs until `signal` fires or the session is lost. A lost session returns the current job to the queue. */
export async function work(client: Client, handle: (job: Job) => Promise<void>, signal: AbortSignal): Promise<void> {
  const session = await Session.create(client, { ttlSeconds: 10 });
  const jobs = new PriorityQueue(client, 'jobs');
  try {
    while (!signal.aborted) {
      const item = await jobs.take(session, { signal });
      await handle(item.json<Job>());
      await item.done();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    // Closing the session returns an unfinished job to the queue.
    await session.close();
  }
}
