/** The gRPC implementations that `connect` offers. */
import { type ChannelTarget, splitTcpAddress } from '../wire/client/channel-options.ts';
import { ReloadingClientTls } from '../wire/client/client-tls.ts';
import { connectGrpcJs } from '../wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../wire/client/http2-channel.ts';
import { findGrpcProxyVariable } from '../wire/client/no-proxy.ts';
import type { ChannelFactory, ConnectOptions } from './options.ts';

const connectBuiltin: ChannelFactory = (target, options) => {
  const unsupported = findUnsupportedSetting(target, process.env);
  if (unsupported !== undefined)
    throw new TypeError(`the builtin transport does not support ${unsupported}, or use transport: 'grpc-js'`);
  // Report unusable certificates now rather than at the first connection.
  if (target.secure) new ReloadingClientTls(options.tls).current();
  return connectHttp2(target, { ...options, unrefWhenIdle: true });
};

export const transports = { 'grpc-js': connectGrpcJs, builtin: connectBuiltin };

/** @throws TypeError for an unknown transport, or one that conflicts with `connect` */
export function chooseTransport({ transport, connect }: ConnectOptions): ChannelFactory {
  const name = transport ?? 'grpc-js';
  if (!Object.hasOwn(transports, name))
    throw new TypeError(`transport must be one of ${Object.keys(transports).join(', ')}, not ${JSON.stringify(name)}`);
  if (transport && connect) throw new TypeError('give either transport or connect, not both');
  return connect ?? transports[name];
}

/** Names a setting that only grpc-js would honour for this endpoint, and the remedy. */
function findUnsupportedSetting(target: ChannelTarget, env: NodeJS.ProcessEnv): string | undefined {
  const { address, secure, unix } = target;
  if (secure && env['GRPC_SSL_CIPHER_SUITES']) return 'GRPC_SSL_CIPHER_SUITES: unset it';
  if (unix) return undefined;
  if (/^(dns|ipv4|ipv6):(?!\d+$)/.test(address)) return `gRPC name resolvers: write ${address} as host:port`;
  const proxy = findGrpcProxyVariable(target, env);
  const exceptions = env['no_grpc_proxy'] ? 'no_grpc_proxy' : 'no_proxy';
  return proxy && `${proxy}: add ${splitTcpAddress(address).host} to ${exceptions}`;
}
