/**
 * A per-thread switch that disables WebAssembly. It is used when the address space is limited, since V8 reserves 10 GiB
 * of it for each WebAssembly memory.
 */

/** The part of the `WebAssembly` global that is used here; TypeScript's standard types do not declare it. */
export interface WebAssemblyApi {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: unknown };
}

let isDisabled = false;

/** Makes this thread use the JavaScript fallbacks instead of WebAssembly from now on. */
export function disableWebAssembly(): void {
  isDisabled = true;
}

/** The global object `WebAssembly`; undefined if the runtime has none, or after `disableWebAssembly`. */
export function webAssemblyIfEnabled(): unknown {
  return isDisabled ? undefined : (globalThis as { readonly WebAssembly?: unknown }).WebAssembly;
}
