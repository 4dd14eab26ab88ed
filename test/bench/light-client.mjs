// Simulates an application with a light load: it puts and lists keys at a fixed rate, watches them, and keeps a 10 s
// lease alive.
import { connect } from '../../dist/client.js';

const prefix = 'light/';
const ttlSeconds = 10;

export class LightClient {
  #client;
  #timer;
  #calls = [];
  #putTimes = [];
  #eventTimes = [];
  #leasesLost = 0;
  #startMs;

  constructor(endpoints) {
    this.#client = connect({ endpoints, requestTimeoutMs: 5000 });
  }

  async start(everyMs = 500) {
    const { ID } = await this.#client.grantLease(ttlSeconds);
    this.#client.keepLease(ID, ttlSeconds).onLost = () => this.#leasesLost++;
    // The error can be ignored, because a failed watch appears in the results as a gap between events.
    this.#watch().catch(() => {});
    this.#startMs = performance.now();
    this.#timer = setInterval(() => {
      this.#time(this.#client.put(`${prefix}${ID}`, 'v').then(() => this.#putTimes.push(performance.now())));
      this.#time(this.#client.list(prefix));
    }, everyMs);
  }

  async stop() {
    clearInterval(this.#timer);
    const gaps = { putGapMs: this.#longestGap(this.#putTimes), watchGapMs: this.#longestGap(this.#eventTimes) };
    const calls = (await Promise.all(this.#calls)).sort((a, b) => a.ms - b.ms);
    const leasesLost = this.#leasesLost;
    this.#client.close();
    const failed = calls.filter((call) => !call.ok).length;
    return { ...gaps, calls: calls.length, failed, leasesLost, p99Ms: calls[Math.floor(calls.length * 0.99)].ms };
  }

  async #watch() {
    for await (const _event of this.#client.watch(prefix, { prefix: true })) this.#eventTimes.push(performance.now());
  }

  #time(call) {
    const startMs = performance.now();
    const result = (ok) => () => ({ ok, ms: performance.now() - startMs });
    this.#calls.push(call.then(result(true), result(false)));
  }

  #longestGap(times) {
    return Math.max(...[...times, performance.now()].map((ms, i) => ms - (times[i - 1] ?? this.#startMs)));
  }
}
