/** Findings about members that their peers cannot reach at the URLs in the member list. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { argumentToBytes, quoteIfUnprintable } from '../../base/text/quote.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { isLoopback, urlHostname } from '../../client/health/hosts.ts';
import { memberIdFromMetrics } from '../../client/health/observation.ts';
import { reportsConnection, reportsReachedUrls } from '../../client/health/peer-links.ts';
import type { PeerPortProbe } from '../../client/health/peer-port-probe.ts';
import { probesWithLatestMetrics } from './latency.ts';
import type { DoctorFinding, RuleContext } from './rule-context.ts';

/** Why running members may be unable to connect to each other, apart from the network. */
export const brokenPeerLinkCauses =
  'expired certificates (docs/runbooks/rotate-certificates.md), or peer URLs that differ from the member list in their address (docs/runbooks/change-addresses.md) or scheme (docs/runbooks/enable-tls.md)';

const text = (from: string): string => quoteIfUnprintable(argumentToBytes(from));

export function* checkPeerUrls(c: RuleContext): Generator<DoctorFinding, void> {
  const shut = findShutPeerPorts(c);
  for (const m of c.facts.members ?? []) {
    const found = describeWrongScheme(c, m) ?? describeUnreachableUrl(c, m, shut.get(m.ID));
    if (found !== undefined) yield { id: 'wrong-peer-url', severity: 'warning', member: m.ID.toString(16), ...found };
  }
}

type Description = Pick<DoctorFinding, 'what' | 'remedy'>;

function describeWrongScheme(c: RuleContext, m: Member): Description | undefined {
  const [url] = m.peerURLs;
  if (url === undefined || !m.peerURLs.every((one) => c.facts.wrongSchemeUrls?.includes(one))) return undefined;
  const isListedPlain = url.startsWith('http:');
  const served = m.peerURLs.map((one) => one.replace(/^https?/, (scheme) => (scheme === 'http' ? 'https' : 'http')));
  const update = c.command(`member update ${m.ID.toString(16)} --peer-urls=${quoteShellWord(served.join(','))}`);
  return {
    what: `no peer can connect to ${c.nameOf(m.ID)}: the member list has ${text(url)}, but that port ${isListedPlain ? 'requires' : 'does not use'} TLS`,
    remedy: isListedPlain
      ? `${update}  # this needs a quorum, and all members need peer certificates first: docs/runbooks/enable-tls.md`
      : `restart it with https peer URLs (docs/runbooks/enable-tls.md), or change the list: ${update}`,
  };
}

function describeUnreachableUrl(c: RuleContext, m: Member, shut: PeerPortProbe | undefined): Description | undefined {
  const why = shut?.why ?? findReportedProblem(c, m);
  if (why === undefined) return undefined;
  const where = `${c.nameOf(m.ID)} at its peer URL ${text(shut?.url ?? m.peerURLs.join(','))} (${text(why)})`;
  const update = `set its peer URL to where it listens (--listen-peer-urls): ${c.command(`member update ${m.ID.toString(16)} --peer-urls=URL`)}`;
  if (c.facts.members?.length === 1)
    return { what: `no member can join, since none can reach ${where}`, remedy: update };
  return {
    what: `the other members cannot reach ${where}: they cannot send it a snapshot, and stay connected only through the connections that it opens`,
    remedy:
      shut === undefined
        ? `${update}  # if the URL is right, check the firewall, and the peer certificates of all members`
        : update,
  };
}

/** Uses the members' metrics, since a firewall often hides the peer ports from this machine. */
function findReportedProblem(c: RuleContext, m: Member): string | undefined {
  const { probes, latencies = [], members = [], peerProbes = [] } = c.facts;
  const peers = members.filter(({ ID }) => ID !== m.ID && c.memberHealth(ID)?.takesPart !== false);
  // Both scrapes must agree, since peers need a moment to reconnect to a member that has restarted.
  const scrapes = [probes, probesWithLatestMetrics(probes, latencies)];
  const links = scrapes.flatMap((scrape) => peers.map(({ ID }) => reportsConnection(ID, m.ID, scrape)));
  const reached = scrapes.flatMap((scrape) => peers.map(({ ID }) => reportsReachedUrls(ID, m, scrape)));
  if (isWaitingLearner(c, m) && links.length > 0 && links.every((link) => link === 'never'))
    return 'none of them has ever connected to it';
  if (!c.isPresent(m.ID)) return undefined;
  if (links.includes(true))
    return reached.every((one) => one === false) ? 'none of them has ever connected to this URL' : undefined;
  const metrics = probes.find((probe) => memberIdFromMetrics(probe.metrics) === m.ID)?.metrics;
  const isOpen = peerProbes.some(({ url, portState }) => m.peerURLs.includes(url) && portState === 'open');
  if (metrics?.sum('tsetcd_peer_urls_differ') === 1 && !isOpen)
    return 'it runs with other peer URLs, which its log shows';
  const isOneWay = !links.includes(undefined) && peers.some(({ ID }) => reportsConnection(m.ID, ID, probes) === true);
  return isOneWay ? 'none of them has a connection to it' : undefined;
}

/** Whether a learner runs, but serves no clients yet, as while it waits for a snapshot. */
function isWaitingLearner(c: RuleContext, m: Member): boolean {
  const isHanging = c.facts.probes.some((v) => v.failure?.hangs === true && c.membersAdvertising(v).includes(m));
  return m.isLearner && isHanging && !c.isPresent(m.ID);
}

/** Whether `checkPeerUrls` reports that the other members cannot reach this one. */
export const hasUnreachablePeerUrl = (c: RuleContext, m: Member): boolean =>
  describeUnreachableUrl(c, m, findShutPeerPorts(c).get(m.ID)) !== undefined;

/**
 * Finds running members whose peer port does not accept this machine's connection. Finds none if no member's port does,
 * since that proves nothing about the members.
 */
function findShutPeerPorts(c: RuleContext): ReadonlyMap<bigint, PeerPortProbe | undefined> {
  const members = c.facts.members ?? [];
  const isSpread = members.some((m) => m.peerURLs.some((url) => !isLoopback(urlHostname(url))));
  // A client port also accepts connections, but does not serve peers.
  const forClients = new Set(members.flatMap((m) => m.clientURLs));
  const tried = (c.facts.peerProbes ?? []).map((k) =>
    forClients.has(k.url) ? ({ ...k, portState: 'closed', why: 'clients are served there' } as const) : k,
  );
  const ports = members.flatMap((m) => {
    if (c.memberHealth(m.ID)?.takesPart !== true && !isWaitingLearner(c, m)) return [];
    const peerProbes = tried.filter((k) => m.peerURLs.includes(k.url) && !(isSpread && isLoopback(urlHostname(k.url))));
    return [
      {
        m,
        isOpen: peerProbes.some((k) => k.portState === 'open'),
        shut: peerProbes.find((k) => k.portState === 'closed' || k.portState === 'silent'),
      },
    ];
  });
  const wrong = ports.filter((d) => !d.isOpen);
  // A firewall may drop traffic from this machine. So if several peer URLs fail, report them only if each member is
  // reachable from here and its peer port refuses the connection.
  const isSure = wrong.length === 1 || wrong.every(({ m, shut }) => shut?.portState === 'closed' && c.isPresent(m.ID));
  return new Map(wrong.length === ports.length || !isSure ? [] : wrong.map(({ m, shut }) => [m.ID, shut]));
}
