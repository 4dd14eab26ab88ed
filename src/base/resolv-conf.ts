/**
 * Expands short host names with the search list in `resolv.conf`. c-ares, which Node uses for DNS, does not do that,
 * but short names are common (`etcd-0.etcd` in Kubernetes). Follows Go's resolver (net/dnsclient_unix.go, `nameList`):
 *
 *     search a.local local     etcd-0.etcd  →  etcd-0.etcd.a.local., etcd-0.etcd.local.,
 *                                              etcd-0.etcd.
 *     options ndots:2          x.y.z        →  x.y.z., x.y.z.a.local., x.y.z.local.
 *                              x.           →  x.
 */

/** The maximum value of the `ndots` option, as in the C and Go resolvers. */
const ndotsMax = 15;

export interface ResolvConf {
  readonly servers: readonly string[];
  /** The search domains, without trailing dots. */
  readonly search: readonly string[];
  readonly ndots: number;
}

/**
 * Parses the file. `host` is this machine's name: its domain is used when the file has no search
 * list.
 */
export function parseResolvConf(text: string, host: string): ResolvConf {
  const servers: string[] = [];
  let search: string[] | undefined;
  let ndots = 1;
  for (const line of text.split('\n')) {
    const [what, ...rest] = line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/);
    if (what === 'nameserver' && rest[0] !== undefined) servers.push(rest[0]);
    // If there are several `domain` or `search` lines, the last one wins.
    else if (what === 'domain') search = rest.slice(0, 1);
    else if (what === 'search') search = rest;
    else if (what === 'options') {
      for (const option of rest) {
        const n = /^ndots:(\d+)$/.exec(option)?.[1];
        if (n !== undefined) ndots = Math.min(Number(n), ndotsMax);
      }
    }
  }
  const cut = host.indexOf('.');
  search ??= cut < 0 ? [] : [host.slice(cut + 1)];
  return { servers, search: search.map((s) => s.replace(/^\.+|\.+$/g, '')).filter((s) => s !== ''), ndots };
}

/** The full names to look up, in order, each with a final dot. */
export function dnsSearchNames(name: string, { search, ndots }: Pick<ResolvConf, 'search' | 'ndots'>): string[] {
  if (name.endsWith('.')) return [name];
  const full = `${name}.`;
  const searched = search.map((suffix) => `${full}${suffix}.`);
  return full.split('.').length - 2 >= ndots ? [full, ...searched] : [...searched, full];
}
