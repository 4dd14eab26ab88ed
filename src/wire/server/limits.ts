/** All limits of the server's connections, with unit and reason. No per-client state may grow without a limit. */

/** The timeout of a transfer starts again after this many bytes, so that a slow link passes and a trickle does not. */
export const progressBytes = 16 * 1024;

export interface WireLimits {
  /** The maximum size of a decoded request message, in bytes. In etcd, this is `--max-request-bytes` + 512 KiB. */
  readonly recvMessageBytesMax: number;
  /** The maximum size of a response message, in bytes. In etcd, this is 2^31 − 1. */
  readonly sendMessageBytesMax: number;
  /**
   * Open streams of one connection; further ones are refused. etcd's default is 2^32 − 1, which
   * lets one client hold any amount of memory.
   */
  readonly concurrentStreamsMax: number;
  /**
   * Open streams of all connections together. Above this, a connection may have at most `concurrentStreamsWhenFull`, so
   * that a few clients with many streams do not lock out the others. A stream takes about 0.3 KiB, a watch on it
   * another 1 KiB.
   */
  readonly streamsMax: number;
  readonly concurrentStreamsWhenFull: number;
  /**
   * The maximum number of connections across all ports that share this limit. Further connections are closed
   * immediately.
   */
  readonly connectionsMax: number;
  /** Unfinished TLS handshakes, in total and per address: they use memory before the client is authenticated. */
  readonly handshakesMax: number;
  readonly handshakesPerAddressMax: number;
  /**
   * Time for a TLS handshake, ms; also for the first bytes, which show the protocol (the HTTP/2
   * preface with its SETTINGS).
   */
  readonly handshakeMs: number;
  /**
   * Size of a header list as defined by RFC 9113 (name + value + 32 bytes per field), announced to
   * the client. Cookies, tokens and the headers of service meshes can take more than 20 KB.
   */
  readonly headerListBytesMax: number;
  readonly headerCountMax: number;
  /**
   * The maximum number of CONTINUATION frames per header block. The largest allowed block fits in five frames, so a
   * client that sends many more is attacking the server.
   */
  readonly continuationsMax: number;
  /** Size of the HPACK decoding table that the client may use, in bytes. */
  readonly hpackTableBytes: number;
  /**
   * Time from the first HEADERS frame of a block to its end, ms; for HTTP/1.1, to the end of the
   * headers.
   */
  readonly headersMs: number;
  /**
   * Time for each `progressBytes` of a request's body, ms, for methods that take one message.
   * Streams have no limit.
   */
  readonly bodyMs: number;
  /** Bytes that a client may send before we renew its window, per stream and per connection. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  /**
   * Bytes of incomplete or paused messages per connection. Flow control keeps a client below this
   * (h2/upload-throttle.ts). A stream that exceeds it anyway is reset.
   */
  readonly heldBytesMax: number;
  /** Bytes of output queued on a stream above which `send` returns false. */
  readonly streamHighWaterBytes: number;
  /** Bytes of queued output per connection above which its new calls and large reads wait: about one large response. */
  readonly connectionHighWaterBytes: number;
  /**
   * The limit for queued output across all connections, in bytes. Above it, each connection may queue only
   * `streamHighWaterBytes`.
   */
  readonly queuedHighWaterBytes: number;
  /**
   * Bytes of responses that wait only for their own stream's window, and count towards neither of those two limits: per
   * connection, and across all. A watch that catches up sends about 16 MiB at a time, so four of those fit.
   */
  readonly connectionBlockedBytesMax: number;
  readonly blockedBytesMax: number;
  /** Calls of one connection that may wait because of queued output; further ones are refused. */
  readonly deferredCallsMax: number;
  /**
   * Bytes in a socket's buffer above which we write no more frames to it and read nothing from it.
   */
  readonly socketHighWaterBytes: number;
  /**
   * A client that accepts no data for this long, ms, while its queued output exceeds the high-water mark, is
   * disconnected.
   */
  readonly stalledMs: number;
  /**
   * Useless frames (SETTINGS, PRIORITY, empty DATA, unknown types): allowed burst, and rate per
   * second.
   */
  readonly controlFramesBurst: number;
  readonly controlFramesPerSecond: number;
  /**
   * Streams that the client resets or breaks before their response: allowed burst and rate (the "rapid reset" attack).
   */
  readonly resetsBurst: number;
  readonly resetsPerSecond: number;
  /**
   * The allowed burst and rate of WINDOW_UPDATE frames, and of RST_STREAM frames for streams that have ended. Each DATA
   * frame that we send allows the client four more of these frames.
   */
  readonly windowUpdatesBurst: number;
  readonly windowUpdatesPerSecond: number;
  /**
   * Shortest interval between a client's pings while it has open calls, ms, as in etcd. Two
   * violations are tolerated.
   */
  readonly keepaliveMinMs: number;
  /** Idle time after which we ping, and time to wait for the ack, ms. */
  readonly keepaliveIntervalMs: number;
  readonly keepaliveTimeoutMs: number;
}

export const defaultWireLimits: WireLimits = {
  recvMessageBytesMax: 1_572_864 + 524_288,
  sendMessageBytesMax: 2_147_483_647,
  concurrentStreamsMax: 10_000,
  streamsMax: 50_000,
  concurrentStreamsWhenFull: 100,
  connectionsMax: 20_000,
  handshakesMax: 2_000,
  handshakesPerAddressMax: 1_000,
  handshakeMs: 10_000,
  headerListBytesMax: 65_536,
  headerCountMax: 1_000,
  continuationsMax: 16,
  hpackTableBytes: 4_096,
  headersMs: 10_000,
  bodyMs: 60_000,
  streamWindowBytes: 524_288,
  connectionWindowBytes: 1_048_576,
  heldBytesMax: 67_108_864,
  streamHighWaterBytes: 65_536,
  connectionHighWaterBytes: 2_097_152,
  queuedHighWaterBytes: 33_554_432,
  connectionBlockedBytesMax: 83_886_080,
  blockedBytesMax: 134_217_728,
  deferredCallsMax: 2_000,
  socketHighWaterBytes: 262_144,
  stalledMs: 120_000,
  controlFramesBurst: 500,
  controlFramesPerSecond: 50,
  resetsBurst: 1_000,
  resetsPerSecond: 200,
  windowUpdatesBurst: 10_000,
  windowUpdatesPerSecond: 1_000,
  keepaliveMinMs: 5_000,
  keepaliveIntervalMs: 7_200_000,
  keepaliveTimeoutMs: 20_000,
};

export interface WireLimitFlags {
  readonly concurrentStreams: number;
  readonly keepaliveMinMs: number;
  readonly keepaliveIntervalMs: number;
  readonly keepaliveTimeoutMs: number;
}

/**
 * Derives the limits from the flags of a member or gRPC proxy. A value of 0 disables a limit. etcd's default for
 * concurrent streams is unlimited; here, the finite default above applies unless the flag is given.
 */
export function wireLimitsFromFlags(flags: WireLimitFlags): WireLimits {
  const unbounded = flags.concurrentStreams === 0 || flags.concurrentStreams === 4294967295;
  const concurrentStreamsMax = unbounded ? defaultWireLimits.concurrentStreamsMax : flags.concurrentStreams;
  return {
    ...defaultWireLimits,
    concurrentStreamsMax,
    streamsMax: Math.max(defaultWireLimits.streamsMax, concurrentStreamsMax),
    keepaliveMinMs: flags.keepaliveMinMs,
    keepaliveIntervalMs: flags.keepaliveIntervalMs <= 0 ? Infinity : flags.keepaliveIntervalMs,
    keepaliveTimeoutMs: flags.keepaliveTimeoutMs <= 0 ? Infinity : flags.keepaliveTimeoutMs,
  };
}

/** What to do about a process that has reached this connection limit. */
export function adviseOnConnectionLimit(limit: number): string {
  const leak = 'stop the client that leaks connections';
  return limit < defaultWireLimits.connectionsMax
    ? `${leak}, or raise the file descriptor limit: LimitNOFILE= of the systemd unit, or ulimit -n`
    : `${leak}, or let clients share connections through a gRPC proxy: the limit cannot be raised further`;
}
