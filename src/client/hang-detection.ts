/**
 * Detects hung members. A member that was suspended, or whose machine lost its network, does not close its connections,
 * so calls to it would wait until the keepalive pings time out. A member that is merely slow still responds to an empty
 * probe, and keeps its calls.
 */
import { Maintenance, type MethodDef } from '../api/gen/methods.ts';
import { Code, RpcError } from '../api/status.ts';
import type { BalancerEndpoint } from './balancer.ts';

/** How long a call waits before its member is probed, ms. */
const probeAfterMs = 2000;
/** How long the member has to respond to the probe, ms. */
const probeTimeoutMs = 3000;

/**
 * Every gRPC server responds to this call immediately, if only with Unimplemented. Request and response are treated as
 * empty.
 */
const livenessProbeMethod: MethodDef = {
  ...Maintenance.status,
  path: '/grpc.health.v1.Health/Check',
  response: Maintenance.status.request,
} as MethodDef;

/** Liveness probes in progress. */
const pendingProbes = new WeakMap<BalancerEndpoint, Promise<boolean>>();

/** Probes a member over its open connection. @returns false if no data arrives on it within three seconds */
export function probeEndpointLiveness(slot: BalancerEndpoint): Promise<boolean> {
  let alive = pendingProbes.get(slot);
  if (alive === undefined) {
    const { bytesRead } = slot.channel;
    alive = slot.channel
      .unary(livenessProbeMethod, {}, { timeoutMs: probeTimeoutMs })
      // Only a timeout can mean a hang: an error response proves that the member is alive, and a lost connection fails
      // the waiting calls anyway. Other incoming data also counts as a response, since on a slow link the probe's
      // response may be queued behind a large message.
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
 * Calls `notify` if the member hangs while a call waits for it. Call the returned function when the
 * call is over.
 */
export function onEndpointHang(slot: BalancerEndpoint, notify: () => void): () => void {
  let over = false;
  const timer = setTimeout(() => {
    void probeEndpointLiveness(slot).then((alive) => {
      if (!alive && !over) notify();
    });
  }, probeAfterMs);
  return () => {
    over = true;
    clearTimeout(timer);
  };
}
