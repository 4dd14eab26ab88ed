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

/** A certificate or CA that a member uses. */
export interface LoadedCertificate {
  /** The setting that names its file. */
  readonly setting: 'cert-file' | 'client-cert-file' | 'trusted-ca-file';
  readonly subject: string;
  readonly issuer: string;
  readonly serial: string;
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The metrics in which members report these certificates. */
export const certificateMetrics = {
  start: 'tsetcd_certificate_start_timestamp_seconds',
  expiry: 'tsetcd_certificate_expiry_timestamp_seconds',
} as const;

/** Why the compiled build refuses a certificate that etcd accepts, and what to do. */
export const keyUsageLimit = {
  cause: 'its key usage lacks digitalSignature, which the compiled build of tsetcd requires',
  remedy: 'issue it again with that key usage, or use a Node build',
} as const;

export const keyUsageLimitText = `${keyUsageLimit.cause}; ${keyUsageLimit.remedy}`;
