/** Whether this thread uses WebAssembly. V8 reserves 10 GiB of addresses for each of its memories. */

let isDisabled = false;

/** From now on, this thread does the same work in JavaScript. */
export function disableWebAssembly(): void {
  isDisabled = true;
}

/** The global object `WebAssembly`; undefined if the runtime has none, or after `disableWebAssembly`. */
export function webAssemblyIfEnabled(): unknown {
  return isDisabled ? undefined : (globalThis as { readonly WebAssembly?: unknown }).WebAssembly;
}
