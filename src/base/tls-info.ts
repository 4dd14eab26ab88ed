/** The TLS settings for either client or peer connections. */
export interface TlsInfo {
  /** File paths; an empty string means not set. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate for outgoing connections; if empty, `certFile` is used. */
  readonly clientCertFile: string;
  readonly clientKeyFile: string;
  readonly trustedCaFile: string;
  readonly crlFile: string;
  readonly clientCertAuth: boolean;
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
}
