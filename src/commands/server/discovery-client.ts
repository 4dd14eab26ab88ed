/** The client options for a discovery registry, from the `--discovery-*` flags. */
import type { ClientOptions } from '../../client/options.ts';
import { BootstrapError } from '../../server/bootstrap/bootstrap.ts';
import type { TokenDiscoveryConfig } from '../../server/config/config.ts';
import { connectHttp2 } from '../../wire/client/http2-channel.ts';
import { loadClientTls, resolveUserAndPassword } from '../cli/connection/client-options.ts';
import { OperationError } from '../../base/operation-error.ts';

/** @throws BootstrapError for files that cannot be used */
export async function discoveryClientOptions(discovery: TokenDiscoveryConfig): Promise<ClientOptions> {
  try {
    const tls = loadClientTls({
      cert: discovery.certFile,
      key: discovery.keyFile,
      ca: discovery.caFile,
      insecureSkipVerify: discovery.insecureSkipVerify,
      insecureTransport: discovery.insecureTransport,
    });
    const { user, password, authToken, serverName, sendBytesMax, receiveBytesMax } = discovery;
    const login =
      authToken !== '' ? { token: authToken } : user === '' ? {} : await resolveUserAndPassword(user, password);
    return {
      endpoints: discovery.endpoints,
      ...login,
      tls: serverName === '' ? tls : { ...tls, serverName },
      ...(sendBytesMax > 0 ? { sendBytesMax } : {}),
      ...(receiveBytesMax > 0 ? { receiveBytesMax } : {}),
      connect: connectHttp2,
      connectTimeoutMs: Math.max(1, discovery.dialTimeoutMs),
      keepaliveMs: discovery.keepaliveMs,
      keepaliveTimeoutMs: discovery.keepaliveTimeoutMs,
    };
  } catch (error) {
    if (error instanceof OperationError) throw new BootstrapError(error.message, { reason: error.reason });
    throw error;
  }
}
