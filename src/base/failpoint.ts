/**
 * Named points in the code at which tests can make the member fail, wait or use a given value. A
 * disabled point costs one comparison. Names and positions are etcd's. The program installs the
 * controller (environment, HTTP) with `setFailpoints`.
 */
export interface FailpointController {
  /**
   * Called when the code reaches a failpoint. Returns the value that the failpoint is configured to return, if any; may
   * block or exit the process.
   */
  hit(name: string): string | undefined;
  /**
   * Like `hit`, for asynchronous code: waits if the failpoint is configured to, then calls `next`. A disabled failpoint
   * calls `next` immediately.
   */
  pass(name: string, next: (value: string | undefined) => void): void;
}

let controller: FailpointController | undefined;

export function setFailpoints(c: FailpointController | undefined): void {
  controller = c;
}

/** Whether any failpoint may be enabled. Lets hot paths avoid creating a closure each time. */
export function areFailpointsEnabled(): boolean {
  return controller !== undefined;
}

/** A failpoint in synchronous code. */
export function failpoint(name: string): string | undefined {
  return controller === undefined ? undefined : controller.hit(name);
}

/** A failpoint in asynchronous code. */
export function failpointWithCallback(name: string, next: (value: string | undefined) => void): void {
  if (controller === undefined) next(undefined);
  else controller.pass(name, next);
}

/** Like `failpointWithCallback`, with a promise that resolves when the code may continue. */
export function awaitFailpoint(name: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    failpointWithCallback(name, resolve);
  });
}
