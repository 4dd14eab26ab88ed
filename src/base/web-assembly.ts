/**
 * A per-thread switch that disables WebAssembly. It is used when the address space is limited, since V8 reserves 10 GiB
 * of it for each WebAssembly memory.
 */

let isDisabled = false;

/** Makes this thread use the JavaScript fallbacks instead of WebAssembly from now on. */
export function disableWebAssembly(): void {
  isDisabled = true;
}

/** The global object `WebAssembly`; undefined if the runtime has none, or after `disableWebAssembly`. */
export function webAssemblyIfEnabled(): unknown {
  return isDisabled ? undefined : (globalThis as { readonly WebAssembly?: unknown }).WebAssembly;
}
