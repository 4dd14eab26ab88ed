/**
 * The commands of the gateway and the gRPC proxy. Their code is loaded only when one starts
 * (`run.ts`).
 */
import { type FlagSpec, type FlagsOf, defineCommand } from '../cli/spec.ts';
import { balancerPolicies } from '../../client/options.ts';

const listenAddress = '127.0.0.1:23790';

const discoveryFlags = [
  { name: 'discovery-srv', type: 'string', value: 'DOMAIN', usage: 'domain whose DNS SRV records list the endpoints' },
  { name: 'discovery-srv-name', type: 'string', value: 'NAME', usage: 'suffix of the service name in SRV records' },
  { name: 'insecure-discovery', type: 'bool', usage: 'accept SRV records of endpoints without TLS' },
] as const satisfies readonly FlagSpec[];

const endpoints = {
  name: 'endpoints',
  type: 'strings',
  default: '127.0.0.1:2379',
  usage: 'endpoints of the members, comma-separated',
} as const satisfies FlagSpec;

const gatewayFlags = [
  {
    name: 'listen-addr',
    type: 'string',
    default: listenAddress,
    value: 'HOST:PORT',
    usage: 'address to listen on',
  },
  ...discoveryFlags,
  {
    name: 'trusted-ca-file',
    type: 'string',
    value: 'FILE',
    usage: 'CA certificates with which to verify endpoints from SRV records',
  },
  endpoints,
  {
    name: 'retry-delay',
    type: 'duration',
    default: '1m0s',
    usage: 'delay before an unreachable member is retried',
  },
] as const satisfies readonly FlagSpec[];
export type GatewayFlags = FlagsOf<typeof gatewayFlags>;

export const gatewayCommand = defineCommand({
  name: 'gateway',
  summary: 'Forward TCP connections to the members',
  isEtcdServerCommand: true,
  about: ['A TCP proxy that gives clients a single address for all members. See `gateway start`.'],
  tsetcdOnly: true,
  group: 'Proxy commands',
  commands: [
    defineCommand({
      name: 'start',
      summary: 'Start the gateway',
      about: [
        'Accepts TCP connections and forwards them to the members round-robin, so clients keep one address when the membership changes. A member that refuses a connection, or does not answer its handshake, is skipped, and retried after `--retry-delay`, or at once if no other member accepts. The gateway does not change traffic or terminate TLS.',
      ],
      examples: [
        { command: 'gateway start --endpoints=10.0.0.1:2379,10.0.0.2:2379', about: 'one address for two members' },
        { command: 'gateway start --discovery-srv=example.com', about: 'for the members listed in DNS SRV records' },
      ],
      flags: gatewayFlags,
    }),
  ],
});

const grpcProxyFlags = [
  {
    name: 'listen-addr',
    type: 'string',
    default: listenAddress,
    value: 'HOST:PORT',
    usage: 'address to listen on',
  },
  ...discoveryFlags,
  {
    name: 'metrics-addr',
    type: 'string',
    value: 'URL',
    usage: 'additional address for metrics and health checks',
  },
  endpoints,
  {
    name: 'balance',
    type: 'string',
    default: 'round-robin',
    tsetcdOnly: true,
    complete: balancerPolicies,
    usage: `load balancing policy: ${balancerPolicies.join(', ')}`,
  },
  {
    name: 'stream-outage-limit',
    type: 'duration',
    tsetcdOnly: true,
    usage:
      'time without a member after which streams end instead of waiting, for clients that reopen them at another proxy; 0 = no limit',
  },
  {
    name: 'endpoints-auto-sync-interval',
    type: 'duration',
    usage: 'time between updates of the endpoints from the member list; 0 = never',
  },
  {
    name: 'dial-keepalive-time',
    type: 'duration',
    usage: 'time between pings to the members, by default 10s if there are several; 0 = no pings',
  },
  {
    name: 'dial-keepalive-timeout',
    type: 'duration',
    default: '20s',
    usage: 'time a member may take to answer a ping',
  },
  { name: 'permit-without-stream', type: 'bool', usage: 'ping members even when there are no active RPCs' },
  {
    name: 'advertise-client-url',
    type: 'string',
    default: listenAddress,
    value: 'HOST:PORT',
    usage: 'address of this proxy, as clients and other proxies reach it',
  },
  {
    name: 'resolver-prefix',
    type: 'string',
    value: 'PREFIX',
    usage: 'key prefix under which proxies register; use the same one for all proxies',
  },
  { name: 'resolver-ttl', type: 'int', value: 'SECONDS', usage: 'TTL of the registration in seconds' },
  {
    name: 'namespace',
    type: 'string',
    value: 'PREFIX',
    usage: 'prefix that is added to the keys of all clients',
  },
  { name: 'enable-pprof', type: 'bool', usage: 'serve profiles at /debug/pprof/' },
  {
    name: 'data-dir',
    type: 'string',
    default: 'default.proxy',
    value: 'DIR',
    usage: 'directory for generated certificates',
  },
  {
    name: 'max-send-bytes',
    type: 'int',
    default: '1572864',
    usage: 'maximum size of a request to a member, in bytes',
  },
  {
    name: 'max-recv-bytes',
    type: 'int',
    default: '2147483647',
    usage: 'maximum size of a response from a member, in bytes',
  },
  {
    name: 'grpc-keepalive-min-time',
    type: 'duration',
    default: '5s',
    usage: "minimum interval between a client's pings",
  },
  {
    name: 'grpc-keepalive-interval',
    type: 'duration',
    default: '2h0m0s',
    usage: 'interval between pings to an idle client; 0 = no pings',
  },
  {
    name: 'grpc-keepalive-timeout',
    type: 'duration',
    default: '20s',
    usage: 'time a client may take to answer a ping',
  },
  {
    name: 'cert',
    type: 'string',
    value: 'FILE',
    usage: 'client certificate for the members, without a common name',
  },
  { name: 'key', type: 'string', value: 'FILE', usage: 'private key of that client certificate' },
  { name: 'cacert', type: 'string', value: 'FILE', usage: 'CA certificates with which to verify the members' },
  {
    name: 'insecure-skip-tls-verify',
    type: 'bool',
    usage: "do not verify the members' certificates (for tests only)",
  },
  { name: 'cert-file', type: 'string', value: 'FILE', usage: 'server certificate' },
  { name: 'key-file', type: 'string', value: 'FILE', usage: 'private key of the server certificate' },
  {
    name: 'trusted-ca-file',
    type: 'string',
    value: 'FILE',
    usage: 'CA certificates with which to verify clients; if set, clients need a certificate',
  },
  {
    name: 'listen-cipher-suites',
    type: 'strings',
    usage: 'TLS 1.2 cipher suites for clients, by their IANA names',
  },
  { name: 'auto-tls', type: 'bool', usage: 'serve TLS with a generated self-signed certificate' },
  {
    name: 'client-crl-file',
    type: 'string',
    value: 'FILE',
    usage: 'certificate revocation list (CRL) for client certificates',
  },
  {
    name: 'self-signed-cert-validity',
    type: 'uint',
    default: '1',
    value: 'YEARS',
    usage: 'validity of the self-signed certificate, in years',
  },
  {
    name: 'tls-min-version',
    type: 'string',
    default: 'TLS1.2',
    usage: 'lowest TLS version for clients: TLS1.2 or TLS1.3',
  },
  { name: 'tls-max-version', type: 'string', usage: 'highest TLS version for clients: TLS1.2 or TLS1.3' },
  {
    name: 'experimental-serializable-ordering',
    type: 'bool',
    usage: 'serializable reads never go back to an older revision, whichever member answers',
  },
  {
    name: 'experimental-leasing-prefix',
    type: 'string',
    value: 'PREFIX',
    usage: 'cache single keys and serve linearizable reads of them locally; ownership is recorded under this prefix',
  },
  { name: 'experimental-enable-grpc-logging', type: 'bool', usage: 'log every call' },
  { name: 'debug', type: 'bool', usage: 'log debug messages' },
  {
    name: 'max-concurrent-streams',
    type: 'uint',
    default: '4294967295',
    usage: 'maximum concurrent streams per client connection; the default and 0 mean 10000',
  },
] as const satisfies readonly FlagSpec[];
export type GrpcProxyFlags = FlagsOf<typeof grpcProxyFlags>;

export const grpcProxyCommand = defineCommand({
  name: 'grpc-proxy',
  summary: 'Run a gRPC proxy that coalesces watches and lease renewals',
  namespace: 'applied',
  isEtcdServerCommand: true,
  about: ['A gRPC proxy that reduces the load of many clients on the members. See `grpc-proxy start`.'],
  tsetcdOnly: true,
  group: 'Proxy commands',
  commands: [
    defineCommand({
      name: 'start',
      summary: 'Start the gRPC proxy',
      about: [
        'Reduces the load on the members: watches on the same keys are coalesced, lease renewals share a stream, and serializable reads are cached. Writes through the proxy invalidate the cache; other writes invalidate it only if a watch through the proxy reports them.',
        'Logins and tokens are passed through to the members, and nothing is shared between users. Client certificates are not passed through, so `--cert` must not have a common name.',
        'Metrics of the proxy are at `/proxy/metrics`, those of a member at `/metrics`; `/proxy/health` and `/health` likewise.',
      ],
      examples: [
        {
          command: 'grpc-proxy start --endpoints=10.0.0.1:2379,10.0.0.2:2379 --listen-addr=0.0.0.0:23790',
          about: 'a proxy in front of two members',
        },
        {
          command: 'grpc-proxy start --namespace=team-a/ --listen-addr=127.0.0.1:23791',
          about: 'clients see only the keys below a prefix',
        },
        {
          command:
            'grpc-proxy start --resolver-prefix=___grpc_proxy --resolver-ttl=60 --advertise-client-url=10.0.0.9:23790',
          about: 'proxies that list each other as members',
        },
      ],
      flags: grpcProxyFlags,
    }),
  ],
});

export const proxyRootCommand = defineCommand({
  name: '',
  summary: 'The proxies of a cluster.',
  commands: [gatewayCommand, grpcProxyCommand],
});
