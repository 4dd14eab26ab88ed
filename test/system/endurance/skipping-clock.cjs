// Replaces a process's timers and clocks with ones that can skip idle time. A starved process skips less, so its rates
// per simulated second do not depend on the machine's load.
const real = { setTimeout, clearTimeout, setImmediate, mono: performance.now.bind(performance), wall: Date.now };
const speedFactor = 25;
/** A real timer takes a millisecond, so timers within this many simulated ms fire together. */
const stepMsMin = 10;

const pending = new Set();
let skippedMs = 0;
let isSkipping = false;
let driver;
let driverDueMs = Infinity;
const mono = () => real.mono() + skippedMs;

class SkippingTimer {
  isRef = true;

  constructor(callback, ms, repeats) {
    Object.assign(this, { callback, ms: Math.max(1, ms || 0), repeats });
    this.refresh();
  }

  refresh() {
    this.dueMs = mono() + this.ms;
    pending.add(this);
    if (this.dueMs < driverDueMs) armDriver(this.dueMs);
    else if (this.isRef) driver.ref();
    return this;
  }

  ref() {
    this.isRef = true;
    driver.ref();
    return this;
  }

  unref() {
    this.isRef = false;
    return this;
  }

  hasRef() {
    return this.isRef;
  }

  fire() {
    if (!pending.has(this) || this.dueMs > mono()) return;
    if (this.repeats) this.refresh();
    else pending.delete(this);
    this.callback();
  }
}

function armDriver(dueMs) {
  real.clearTimeout(driver);
  driverDueMs = dueMs;
  driver = real.setTimeout(
    advance,
    Math.min(2 ** 31 - 1, Math.max(1, (dueMs - mono()) / (isSkipping ? speedFactor : 1))),
  );
}

function advance() {
  if (isSkipping) skippedMs += Math.max(stepMsMin, driverDueMs - mono());
  const nowMs = mono();
  // Each timer gets a turn of its own, so that promises settle in between.
  for (const timer of [...pending].filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs))
    real.setImmediate(() => timer.fire());
  real.setImmediate(() => {
    armDriver([...pending].reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity));
    if (![...pending].some(({ isRef }) => isRef)) driver.unref();
  });
}

globalThis.setTimeout = (callback, ms, ...args) => new SkippingTimer(() => callback(...args), ms, false);
globalThis.setInterval = (callback, ms, ...args) => new SkippingTimer(() => callback(...args), ms, true);
globalThis.clearTimeout = globalThis.clearInterval = (timer) =>
  void (pending.delete(timer) || real.clearTimeout(timer));
performance.now = mono;
// The command line's bundle reads this clock instead.
process.hrtime = Object.assign(
  () => {
    const ns = Math.round(mono() * 1e6);
    return [Math.floor(ns / 1e9), ns % 1e9];
  },
  { bigint: process.hrtime.bigint },
);
Date.now = () => real.wall() + Math.floor(skippedMs);

/** Resolves after `ms` of simulated time. Between such calls, the clocks run at their real speed. */
exports.skip = async (ms) => {
  isSkipping = true;
  await new Promise((resolve) => {
    setTimeout(resolve, ms);
    armDriver(driverDueMs);
  });
  isSkipping = false;
};
