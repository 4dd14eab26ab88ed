/** Keeps the keys of an instance in the store exactly while it is healthy. */
import { Code, RpcError } from '../api/status.ts';
import type { Client } from '../client/client.ts';
import { pauseBeforeRetry, retryDuringOutage } from '../client/failover/outage.ts';
import { keepKeys, type KeptKeys, type KeyToKeep } from '../client/recipes/keep-key.ts';
import { combineAbortSignals } from '../client/signals.ts';
import { clientClock } from '../client/timers.ts';
import { followHealth, type HealthCheck, type HealthPolicy } from './health-check.ts';
import type { Reporter } from './reporter.ts';

/** Timeout for removing the keys, ms. It outlasts a leader election, but does not hold up a shutdown for long. */
const deregisterTimeoutMs = 3000;
/** At the first registration, these mean a mistake in the command line or the permissions, which no retry fixes. */
const mistakeCodes: readonly Code[] = [Code.PermissionDenied, Code.InvalidArgument, Code.OutOfRange];

export interface RegistrarOptions extends HealthPolicy {
  readonly keys: readonly KeyToKeep[];
  readonly check: HealthCheck;
  readonly ttlSeconds: number;
  /** The timeout of each call. */
  readonly timeoutMs: number;
  readonly reporter: Reporter;
  readonly signal: AbortSignal;
}

/**
 * Runs until the signal fires, and then removes the keys. Resolves with whether the instance was ever registered.
 * @throws EtcdError if the cluster rejects the first registration
 */
export async function registerWhileHealthy(client: Client, options: RegistrarOptions): Promise<boolean> {
  const { keys, check, ttlSeconds, timeoutMs, reporter } = options;
  const rejected = new AbortController();
  let wasRegistered = false;
  const onWritten = (): void => {
    wasRegistered = true;
    reporter.info('registered');
  };
  const register = async (signal: AbortSignal): Promise<KeptKeys | undefined> => {
    while (!signal.aborted && !rejected.signal.aborted) {
      try {
        return await keepKeys(client, keys, { ttlSeconds, timeoutMs, signal, onWritten });
      } catch (error) {
        if (!wasRegistered && error instanceof RpcError && mistakeCodes.includes(error.code)) rejected.abort(error);
        else if (!signal.aborted) await pauseBeforeRetry('registerService', error, signal);
      }
    }
    return undefined;
  };
  /** Registers in the background, so that checks continue during an outage. The result undoes it. */
  const startRegistration = (): (() => Promise<void>) => {
    const cancel = new AbortController();
    const registering = register(cancel.signal);
    return async () => {
      cancel.abort();
      const kept = await registering;
      if (kept === undefined) return;
      const signal = AbortSignal.timeout(deregisterTimeoutMs);
      await retryDuringOutage('registerService', () => kept.close({ signal }), signal).then(
        () => reporter.info('deregistered'),
        (error: unknown) => reporter.warn('cannot remove the keys, which will expire with their lease', error),
      );
    };
  };

  let deregister: (() => Promise<void>) | undefined;
  const { signal } = combineAbortSignals(options.signal, rejected.signal);
  for await (const health of followHealth(check, options, clientClock, signal)) {
    if (health !== 'healthy') reporter.warn('the health check fails', health);
    await deregister?.();
    deregister = health === 'healthy' ? startRegistration() : undefined;
  }
  await deregister?.();
  rejected.signal.throwIfAborted();
  return wasRegistered;
}
