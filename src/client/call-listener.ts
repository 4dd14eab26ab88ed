/**
 * Calls a user's listener. Its error is rethrown as an uncaught exception, as for any event listener, but later, so that
 * it does not interrupt the delivery of other messages on the connection.
 */
export function callListener(call: () => void): void {
  try {
    call();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}
