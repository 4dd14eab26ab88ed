/** Whether this thread uses WebAssembly. V8 reserves 10 GiB of addresses for each of its memories. */

let isForgone = false;

/** From now on, this thread does the same work in JavaScript. */
export function forgoWebAssembly(): void {
  isForgone = true;
}

/** The global object `WebAssembly`; undefined if the runtime has none, or after `forgoWebAssembly`. */
export function webAssembly(): unknown {
  return isForgone ? undefined : (globalThis as { readonly WebAssembly?: unknown }).WebAssembly;
}
