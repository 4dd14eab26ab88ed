export const podPorts = { client: 2379, peer: 2380, metrics: 2381 } as const;

/** The names that the headless Service gives to the pods of a StatefulSet. */
export class PodNames {
  readonly scheme: string;
  readonly domain: string;
  readonly #statefulSet: string;

  constructor({ scheme, domain, statefulSet }: Readonly<Record<'scheme' | 'domain' | 'statefulSet', string>>) {
    this.scheme = scheme;
    this.domain = domain;
    this.#statefulSet = statefulSet;
  }

  name(ordinal: number): string {
    return `${this.#statefulSet}-${ordinal}`;
  }

  host(ordinal: number): string {
    return `${this.name(ordinal)}.${this.domain}`;
  }

  url(ordinal: number, port: keyof typeof podPorts, scheme: string = this.scheme): string {
    return `${scheme}://${this.host(ordinal)}:${podPorts[port]}`;
  }

  /** The ordinal of the pod that has one of these peer URLs. */
  findOrdinal(peerUrls: readonly string[]): number | undefined {
    return peerUrls
      .map((url) => parseInt(url.slice(`${this.scheme}://${this.#statefulSet}-`.length), 10))
      .find((ordinal) => peerUrls.includes(this.url(ordinal, 'peer')));
  }
}
