/**
 * Parses a URL as browsers do. Returns undefined if it is not valid.
 *
 * Use this instead of `URL.canParse`: once Node 20 has optimized the caller, that refuses names such as `münchen`.
 */
export function parseWebUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}
