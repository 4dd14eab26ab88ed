/**
 * Notices members that hang. A member that was stopped, or whose machine lost its network, closes
 * no connection: its calls would wait until the pings give up the connection. A member that is only
 * slow still answers a call that asks for nothing, and keeps its calls.
 */
import { Maintenance, type MethodDef } from '../api/gen/methods.ts';
import { Code, RpcError } from '../api/status.ts';
import type { BalancerEndpoint } from './balancer.ts';

/** How long a call waits before its member is asked for a sign of life, ms. */
const probeAfterMs = 2000;
/** How long the member has to give that sign, ms. */
const probeTimeoutMs = 3000;

/**
 * Every gRPC server answers this call at once, even if only that it does not know the method. Both
 * messages are treated as empty.
 */
const livenessProbeMethod: MethodDef = {
  ...Maintenance.status,
  path: '/grpc.health.v1.Health/Check',
  response: Maintenance.status.request,
} as MethodDef;

/** Pending requests for a sign of life. */
const pendingProbes = new WeakMap<BalancerEndpoint, Promise<boolean>>();

/**
 * Asks a member for a sign of life over its open connection. @returns false if nothing has come over
 * it within three seconds
 */
export function probeEndpointLiveness(slot: BalancerEndpoint): Promise<boolean> {
  let alive = pendingProbes.get(slot);
  if (alive === undefined) {
    const { bytesRead } = slot.channel;
    alive = slot.channel
      .unary(livenessProbeMethod, {}, { timeoutMs: probeTimeoutMs })
      // A refusal is a sign of life, and a lost connection ends the waiting calls by itself. Over a slow
      // link, the sign may still wait behind a large answer.
      .then(
        () => true,
        (error: unknown) =>
          !(error instanceof RpcError) || error.code !== Code.DeadlineExceeded || slot.channel.bytesRead !== bytesRead,
      )
      .finally(() => pendingProbes.delete(slot));
    pendingProbes.set(slot, alive);
  }
  return alive;
}

/**
 * Calls `tell` if the member hangs while a call waits for it. Call the returned function when the
 * call is over.
 */
export function onEndpointHang(slot: BalancerEndpoint, tell: () => void): () => void {
  let over = false;
  const timer = setTimeout(() => {
    void probeEndpointLiveness(slot).then((alive) => {
      if (!alive && !over) tell();
    });
  }, probeAfterMs);
  return () => {
    over = true;
    clearTimeout(timer);
  };
}
