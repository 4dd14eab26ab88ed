/** The certificates and client checks of one side: towards clients, or towards peers. */
export interface TlsInfo {
  /** Paths; empty: none. */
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
