/** Hosts of members' URLs. */

/** Whether an address is the machine's own (loopback). */
export function isLoopback(host: string): boolean {
  return host === '' || host === 'localhost' || host === '::1' || /^127\./.test(host);
}

/** The host of a member's URL. */
export function urlHostname(url: string): string {
  const [, bracketed, plain] = /^[a-z]+:\/\/(?:\[([^\]]*)\]|([^/:?#]*))/i.exec(url) ?? [];
  return bracketed ?? plain ?? '';
}
