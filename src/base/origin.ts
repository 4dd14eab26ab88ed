/**
 * Whether a text is an origin as browsers send it: `https://HOST[:PORT]` or `http://…`. A final `/`
 * is accepted.
 */
export function isHttpOrigin(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const url = new URL(text);
  return /^https?:$/.test(url.protocol) && [url.origin, `${url.origin}/`].includes(url.href) && !/[?#]/.test(text);
}
