/** Notices when the clock of this machine was set, or when the machine was paused. */
import type { Clock } from '../../base/clock.ts';
import { type ClockId, clockSkewToleranceMs } from './clock-epochs.ts';

/** Smaller steps need not be noted, ms. Systems may round the time since their start to seconds. */
const stepMsMin = 1000;

export interface ClockReading {
  readonly id: ClockId;
  /** Ms since 1970. */
  readonly wallMs: number;
  /**
   * Time since the machine started, ms: nobody can set it, and it passes while the machine sleeps. A
   * virtual machine does not know when it was paused.
   */
  readonly ageMs: number;
}

export class ClockStepDetector {
  readonly #clock: Clock;
  /** Call with the clock before and after a step. Time synchronisation makes small ones. */
  readonly #onStep: (was: ClockId, is: ClockId, isSmall: boolean) => void;
  #id: ClockId | undefined;
  /** Time since the machine started, less that of the monotonic clock, ms. */
  #monoStartMs = 0;
  #second = -1;

  constructor(clock: Clock, onStep: (was: ClockId, is: ClockId, isSmall: boolean) => void) {
    this.#clock = clock;
    this.#onStep = onStep;
  }

  read(): ClockReading {
    const wallMs = this.#clock.wall();
    const second = Math.floor(wallMs / 1000);
    const monoMs = this.#clock.mono();
    const was = this.#id;
    let boot = was?.boot;
    if (second !== this.#second) {
      this.#second = second;
      const since = this.#clock.sinceBoot?.();
      if (since !== undefined) this.#monoStartMs = since.ms - monoMs;
      // If the system does not tell it, each start of the member counts as one of the machine.
      boot ??= since?.id ?? `member ${wallMs}`;
    }
    const ageMs = monoMs + this.#monoStartMs;
    const offsetMs = wallMs - ageMs;
    const stepMs = was === undefined ? 0 : Math.abs(offsetMs - was.offsetMs);
    if (was === undefined || stepMs > stepMsMin) {
      const is = (this.#id = { boot: boot as string, offsetMs });
      if (was !== undefined) this.#onStep(was, is, stepMs <= clockSkewToleranceMs);
    }
    return { id: this.#id as ClockId, wallMs, ageMs };
  }
}
