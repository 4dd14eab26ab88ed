/** A client's load on one member. This file has no imports, since the console's page uses it too. */
export interface ClientLoad {
  readonly member: string;
  readonly address: string;
  readonly user: string;
  readonly userAgent: string;
  readonly callsPerSecond: number;
  readonly bytesPerSecond: number;
  readonly keysScannedPerSecond: number;
  readonly watchers: number;
}
