/** Checks YAML in a worker, so that the page stays responsive. */

/**
 * Resolves to the first error in the text, or undefined. A long text takes many seconds; `signal`
 * aborts the check.
 */
export function findYamlSyntaxError(text: string, signal: AbortSignal): Promise<string | undefined> {
  const source = document.getElementById('yaml')?.textContent ?? '';
  const url = URL.createObjectURL(new Blob([source], { type: 'text/javascript' }));
  const worker = new Worker(url);
  return new Promise<string | undefined>((resolve, reject) => {
    worker.onmessage = ({ data }: MessageEvent<string>) => resolve(data === '' ? undefined : data);
    worker.onerror = ({ message }) => reject(new Error(message));
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    worker.postMessage(text);
  }).finally(() => {
    worker.terminate();
    URL.revokeObjectURL(url);
  });
}
