/**
 * hash-wasm instantiates its module for each call. Until a garbage collection, each instance would keep its password,
 * and up to 10 GiB of address space: terabytes after some hundred logins.
 */
import { type WebAssemblyApi, webAssemblyIfEnabled } from '../base/wasm/web-assembly.ts';

/**
 * Makes `WebAssembly.instantiate` return the same instance for the same module. Use it only in a worker that runs one
 * job at a time.
 * @returns a function that resets the instance's memory, to be called after each job
 */
export function reuseWasmInstance(): () => void {
  const assembly = webAssemblyIfEnabled() as WebAssemblyApi | undefined;
  if (assembly === undefined) return () => {};
  let kept: { readonly module: object; readonly instance: object; reset(): void } | undefined;
  const instantiate = async (module: object): Promise<object> => {
    if (kept?.module === module) return kept.instance;
    const instance = new assembly.Instance(module);
    const { memory } = instance.exports as { readonly memory: { readonly buffer: ArrayBuffer } };
    const initial = new Uint8Array(memory.buffer).slice();
    kept = { module, instance, reset: () => new Uint8Array(memory.buffer).fill(0).set(initial) };
    return instance;
  };
  Object.assign(assembly, { instantiate });
  return () => kept?.reset();
}
