/** Returns the cache, by name. */
export function serveClusterDns(
  resolve: (name: string) => string | undefined,
): ReadonlyMap<string, { readonly address: string | undefined }>;
