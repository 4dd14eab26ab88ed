/** Durable subscriptions: each subscriber resumes where it stopped, and messages are deleted once all subscribers have processed them. */
import { Topic, type Client } from 'tsetcd';

/** Handles every message published since this subscriber first subscribed, until `signal` fires. */
export async function follow(
  client: Client,
  subscriber: string,
  handle: (text: string) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  // The next iteration acknowledges the message. If `handle` throws, the message is delivered again after a restart.
  for await (const message of new Topic(client, 'news').subscribe(subscriber, { signal })) await handle(message.text);
}

export async function announce(client: Client, text: string): Promise<void> {
  await new Topic(client, 'news').publish(text);
}

/** Call periodically to delete processed messages. @returns the number of deleted messages */
export async function tidy(client: Client): Promise<number> {
  return new Topic(client, 'news').trim();
}
