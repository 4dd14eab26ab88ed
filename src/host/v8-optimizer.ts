/** Delays V8's optimising compiler while a member has just started. */
import { setFlagsFromString } from 'node:v8';
import type { Clock } from '../base/clock.ts';
import { realHeapControl } from './heap.ts';

/**
 * V8 11 (Node 20) considers a function for optimisation each time it has executed this many bytes
 * of bytecode.
 */
const budgetBytes = 66 * 1024;

/** CPU time after which a member's warm-up is over, ms: about 1,500 requests. */
const warmUpCpuMs = 900;
const checkIntervalMs = 200;

/** The parts of the process that `deferV8Optimisation` uses. */
export interface V8OptimiserControl {
  readonly v8: string;
  cpuMs(): number;
  setFlag(flag: string): void;
}

/**
 * Delays V8's optimising compiler during warm-up. Call this once the member is serving. The first requests would
 * otherwise make V8 optimise hundreds of functions, competing with the requests for CPU. The delay halves the latency
 * of the slowest 1% of puts on Node 20. On Node 26, which has a mid-tier compiler, a delay gains nothing.
 */
export function deferV8Optimisation(clock: Clock, compiler: V8OptimiserControl = realOptimiserControl): void {
  if (Number.parseInt(compiler.v8, 10) !== 11) return;
  const until = compiler.cpuMs() + warmUpCpuMs;
  compiler.setFlag(`--interrupt-budget=${8 * budgetBytes}`);
  const timer = clock.every(checkIntervalMs, () => {
    if (compiler.cpuMs() < until) return;
    timer.cancel();
    compiler.setFlag(`--interrupt-budget=${budgetBytes}`);
  });
}

const realOptimiserControl: V8OptimiserControl = {
  v8: process.versions.v8,
  cpuMs: realHeapControl.cpuMs,
  setFlag: setFlagsFromString,
};
