/** Findings about connections to the members: addresses, names, certificates, clocks and logins. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import type { RuleContext, DoctorFinding } from './rule-context.ts';
import { checkCertificates, checkOwnCertificate } from './certificate-rules.ts';
import { brokenPeerLinkCauses, checkPeerUrls, hasUnreachablePeerUrl } from './peer-url-rules.ts';
import { errors } from '../../api/status.ts';
import { urlHostname, isLoopback } from '../../client/health/hosts.ts';
import { didEndpointRespond } from '../../client/health/observation.ts';
import { isProbeUnanswered, type ProbeFailure, type EndpointProbe } from '../../client/health/endpoint-probe.ts';

/** Larger clock skew is reported, ms. It does not affect leases, but does affect tokens, certificates and logs. */
const clockSkewMsMax = 2_000;

export function* findConnectivityProblems(c: RuleContext): Generator<DoctorFinding, void> {
  yield* checkLogins(c);
  // This comes before the failed probes that it may explain.
  yield* checkOwnCertificate(c);
  for (const probe of c.facts.probes) {
    const owners = c.membersAdvertising(probe);
    if (
      isProbeUnanswered(probe.failure) &&
      c.facts.probes.some((v) => v.address === probe.address && didEndpointRespond(v) && !isProbeUnanswered(v.failure))
    ) {
      if (owners.length !== 1 && c.health.members.length > 1) yield hungBackendFinding(c, probe);
      continue;
    }
    for (const owner of owners.length === 0 ? [undefined] : owners) yield* checkEndpointProbe(c, probe, owner);
  }
  for (const { member, url } of c.facts.unknownPeers)
    yield {
      id: 'unknown-peer',
      severity: 'warning',
      member: member.toString(16),
      what: `${c.nameOf(member)} has the peer URL ${text(url)}, whose host name does not resolve on this machine`,
      remedy: `fix the name in DNS, or change the peer URL: member update ${member.toString(16)} --peer-urls=URL`,
    };
  yield* checkPeerUrls(c);
  yield* checkAdvertisedUrls(c);
  yield* checkClocks(c);
  yield* checkCertificates(c);
}

const text = (from: string): string => quoteIfUnprintable(argumentToBytes(from));

function* checkLogins({ facts }: RuleContext): Generator<DoctorFinding, void> {
  if (facts.loginRefused !== undefined)
    yield {
      id: 'login',
      severity: 'critical',
      what: `the login is refused: ${facts.loginRefused}`,
      remedy:
        "give the right --user and --password. If root's password is lost, see docs/runbooks/reset-root-password.md",
    };
  const plain = facts.probes.find((v) => !v.secure && !isLoopback(v.host));
  if (facts.sendsPassword && plain !== undefined)
    yield {
      id: 'plain-password',
      severity: 'warning',
      endpoint: plain.endpoint,
      what: `the password is sent to ${text(plain.endpoint)} unencrypted`,
      remedy: "enable TLS with the member's --cert-file and --key-file; `cert` creates certificates",
    };
}

const runsElsewhereHint =
  'the member is running, so use an endpoint that is reachable from this machine. If it was just started, wait until its log says that it serves clients. If clients do not reach it either, start it with the right --advertise-client-urls=URL';

/**
 * Advice to read a stopped member's log. A member that exited by itself, for example on a full disk, would exit again
 * after a restart, and only its log gives the reason.
 */
const checkLogHint =
  'the last warning or error in its log says why, such as a full disk, which may need a compaction (docs/runbooks/nospace.md)';
const startMemberRemedy = `start it; if it exits again, ${checkLogHint}`;

/**
 * The finding for a load balancer that answered one connection but not another, which suggests a hung member behind it.
 */
function hungBackendFinding(c: RuleContext, { endpoint: at }: EndpointProbe): DoctorFinding {
  // Guess which member hangs. One that no probe reached may still be serving, since the load balancer may have routed
  // every probe to others. So prefer the members that their peers report as missing. A stopped member can look hung
  // too, since many load balancers accept connections on its behalf.
  const unseen = c.health.members.filter((m) => !c.isPresent(m.id));
  const missed = unseen.filter((m) => m.takesPart === false);
  const [silent, another] = missed.length > 0 ? missed : unseen;
  const which = silent === undefined || another !== undefined ? '' : `: probably ${c.nameOf(silent.id)}`;
  return {
    id: 'silent',
    severity: 'critical',
    endpoint: at,
    what: `${text(at)} is a load balancer for several members, and one of them accepts connections, but does not answer${which}`,
    remedy:
      "remove that member from the load balancer and check its log; if it hangs, restart it. To identify it, pass each member's own address to --endpoints",
  };
}

/** @param owner  a member that advertises the endpoint */
function* checkEndpointProbe(
  c: RuleContext,
  probe: EndpointProbe,
  owner: Member | undefined,
): Generator<DoctorFinding, void> {
  const { failure } = probe;
  if (failure === undefined) return;
  if (refusesAcceptedCredentials(c, probe, owner)) {
    yield {
      id: failure.kind === 'login' ? 'credentials-refused' : failure.kind,
      severity: 'critical',
      endpoint: probe.endpoint,
      member: owner?.ID.toString(16),
      what: `${owner === undefined ? 'the member' : c.nameOf(owner.ID)} at ${text(probe.endpoint)} rejects credentials that other members accept: ${text(failure.text)}`,
      remedy:
        'give it the same --client-cert-auth, --trusted-ca-file and --auth-token as the others, and restart it. In a configuration file, the first two are under client-transport-security',
    };
    return;
  }
  if (failure.kind === 'login') return;
  // A member may advertise several URLs, some of them for clients in other networks.
  const isElsewhere =
    !probe.given && (failure.kind === 'unknown-name' || (failure.kind === 'silent' && failure.hangs !== true));
  if (isElsewhere && owner !== undefined && c.probeAtAdvertisedUrl(owner.ID) !== undefined) return;
  const where = text(probe.endpoint);
  const about = {
    id: failure.kind,
    endpoint: probe.endpoint,
    member: owner?.ID.toString(16),
    remedy: remedyForProbeFailure(failure, probe),
  };
  if (owner !== undefined)
    yield { ...about, ...describeUnreachableMember(c, owner, { where, failure, remedy: about.remedy }) };
  else
    yield {
      ...about,
      remedy: `${mayBeStaleEndpoint(c, probe) ? staleEndpointHint : ''}${about.remedy}`,
      severity: c.responding.length > 0 ? 'warning' : 'critical',
      what: `${where}: ${text(failure.text)}`,
    };
}

function refusesAcceptedCredentials(
  c: RuleContext,
  { failure, secure }: EndpointProbe,
  owner: Member | undefined,
): boolean {
  // Without a leader, members report their status to anybody, and do not learn of new tokens.
  if (!c.responding.some(({ status }) => status.leader !== 0n)) return false;
  if (owner !== undefined && (c.isPresent(owner.ID) || c.memberHealth(owner.ID)?.takesPart === false)) return false;
  const sendsCertificate = secure && c.facts.ownCertificate !== undefined;
  if (failure?.kind === 'client-certificate') return sendsCertificate && owner !== undefined;
  // A member that denies permission has accepted the user. Some versions of etcd show their status only to root.
  if (failure?.kind !== 'login' || failure.text === errors.permissionDenied.message) return false;
  if (c.facts.sendsSavedToken === true) return false;
  return c.facts.sendsPassword ? c.facts.loginRefused === undefined : sendsCertificate;
}

/** What a failed probe means for the member that advertises the endpoint. */
function describeUnreachableMember(
  c: RuleContext,
  owner: Member,
  {
    where,
    failure,
    remedy,
  }: { readonly where: string; readonly failure: NonNullable<EndpointProbe['failure']>; readonly remedy: string },
): Pick<DoctorFinding, 'severity' | 'what'> & { readonly remedy?: string } {
  const runs = c.memberHealth(owner.ID)?.takesPart === true;
  if (c.isPresent(owner.ID))
    return {
      severity: 'warning',
      what: `${c.nameOf(owner.ID)} is running, but not at its advertised URL, ${where}: ${text(failure.text)}`,
      remedy: 'if clients do not reach it there either, start it with the right --advertise-client-urls=URL',
    };
  if (c.memberHealth(owner.ID)?.takesPart !== false && failure.hangs !== true)
    return {
      severity: 'warning',
      what: `${c.nameOf(owner.ID)} cannot be reached from here, at ${where}: ${text(failure.text)}; ${runs ? 'the other members are connected with it' : 'it is unknown whether it is running'}`,
      ...(runs && failure.kind === 'refused' ? { remedy: runsElsewhereHint } : {}),
    };
  if (owner.isLearner === true && failure.hangs === true && c.health.leader !== 0n)
    return {
      severity: 'warning',
      what: `${c.nameOf(owner.ID)}, a learner without a vote, accepts connections at ${where}, but does not answer yet`,
      remedy: hasUnreachablePeerUrl(c, owner)
        ? `it cannot receive the data of the others until they reach its peer URL. To give up, remove it: member remove ${owner.ID.toString(16)}`
        : `wait while it receives the data of the others; its log shows the progress. If it makes no progress, remove it: member remove ${owner.ID.toString(16)}`,
    };
  if (owner.isLearner === true && c.health.leader !== 0n)
    return {
      severity: 'warning',
      what: `${c.nameOf(owner.ID)}, a learner without a vote, is down, at ${where}: ${text(failure.text)}`,
      remedy: `${c.command(`member remove ${owner.ID.toString(16)}`)}  # or start it again`,
    };
  if (failure.hangs === true)
    return {
      severity: 'critical',
      what: `${c.nameOf(owner.ID)} accepts connections at ${where}, but does not answer: ${text(failure.text)}`,
    };
  return {
    severity: 'critical',
    what: `${c.nameOf(owner.ID)} is down, at ${where}: ${text(failure.text)}`,
    remedy: `${failure.kind === 'refused' ? startMemberRemedy : remedy}${lostMemberRemedy(c, owner.ID)}`,
  };
}

const staleEndpointHint =
  'all members answer at other addresses: if the one that was here has been removed or replaced, take this address out of the endpoints. Otherwise ';

/**
 * Whether an endpoint may belong to a replaced member, whose address often stays in client settings. Restarting such a
 * member would not help, since it would just exit.
 */
function mayBeStaleEndpoint(c: RuleContext, { given, failure }: EndpointProbe): boolean {
  const members = c.facts.members ?? [];
  if (!given || failure === undefined || didEndpointRespond({ failure }) || failure.hangs === true) return false;
  return members.length > 0 && members.every((m) => c.isPresent(m.ID));
}

/** The remedy for a member that can no longer be started. Without a leader, no member can be replaced. */
function lostMemberRemedy(c: RuleContext, id: bigint): string {
  if (c.health.leader === 0n || c.memberHealth(id)?.takesPart !== false) return '';
  return `; if its machine or its data is lost: ${c.command(`cluster replace ${id.toString(16)} --name=NAME --peer-urls=URL`)}`;
}

/** A member that has had no leader since its start answers no client, so a probe cannot tell these causes apart. */
const unansweredRemedy =
  `a member that has just started waits for a majority, so start the others. Its log names the cause: lost members (docs/runbooks/quorum-loss.md), ${brokenPeerLinkCauses}. ` +
  "If it names none, check the process and the machine's load. Behind a load balancer, check each member at its own address";

function remedyForProbeFailure(
  { kind, text: why, instead, hangs }: ProbeFailure,
  { endpoint: from, host }: EndpointProbe,
): string {
  const bare = from.replace(/^[a-z]+:\/\//i, '');
  switch (kind) {
    case 'invalid-address':
      return 'correct the endpoint, or the --advertise-client-urls of its member';
    case 'unknown-name':
      return 'fix the name in the endpoint, or its record in DNS';
    case 'refused':
      return `start the member there, or give the port of its --listen-client-urls. If it exits again, ${checkLogHint}`;
    case 'silent':
      if (hangs === true) return unansweredRemedy;
      return 'check that the machine is up and that no firewall blocks the connection';
    case 'needs-tls':
      return `use --endpoints=https://${text(bare)}, with --cacert=FILE if you use a private CA`;
    case 'speaks-plain':
      return `use --endpoints=http://${text(bare)}, or give the member --cert-file and --key-file`;
    case 'certificate':
      if (/unknown authority/.test(why)) return 'pass the CA that signed it: --cacert=FILE';
      if (/insecure algorithm|key usage/.test(why)) return 'give the member a new certificate: `cert issue` makes one';
      if (/expired|not yet valid/.test(why))
        return 'give the member a new certificate with `cert renew` or `cert issue` (docs/runbooks/rotate-certificates.md); also check the clocks';
      return `use a name that is in the member's certificate, or give the member a certificate for ${text(host)}: \`cert issue\` makes one`;
    case 'client-certificate':
      return 'give a certificate signed by a CA that the member trusts: --cert=FILE --key=FILE';
    case 'peer-port':
      return instead === undefined
        ? "give the port of the member's --listen-client-urls"
        : `use --endpoints=${text(instead)}`;
    case 'not-etcd':
      return 'use the client port of a member, as set by its --listen-client-urls';
    case 'failing':
    case 'login':
      return "see the member's log";
  }
}

/** Finds advertised loopback addresses, at which a client would only reach its own machine. */
function* checkAdvertisedUrls(c: RuleContext): Generator<DoctorFinding, void> {
  const members = c.facts.members ?? [];
  const elsewhere = (host: string): boolean => !isLoopback(host);
  // Advertising a loopback address is fine if all members run on one machine.
  const spread =
    members.some((m) => m.peerURLs.some((url) => elsewhere(urlHostname(url)))) ||
    c.responding.some(({ probe }) => elsewhere(probe.host));
  for (const { ID, clientURLs } of members) {
    const url = clientURLs.find(
      (u) =>
        ['0.0.0.0', '::'].includes(urlHostname(u)) || (spread && u.startsWith('http') && isLoopback(urlHostname(u))),
    );
    if (url === undefined) continue;
    yield {
      id: 'advertises-loopback',
      severity: 'warning',
      member: ID.toString(16),
      what: `${c.nameOf(ID)} advertises ${text(url)}, which points each client to its own machine`,
      remedy: 'start it with the URL that clients reach it by: --advertise-client-urls=URL',
    };
  }
}

function* checkClocks({ responding }: RuleContext): Generator<DoctorFinding, void> {
  const off = responding.flatMap(({ id, name, probe }) => {
    const ms = probe.clockAheadMs ?? 0;
    return Math.abs(ms) < clockSkewMsMax ? [] : [{ id, name, ms }];
  });
  const remedy = 'synchronize the clocks: timedatectl set-ntp true';
  const words = (ms: number): string => `${Math.round(Math.abs(ms) / 1000)} s ${ms > 0 ? 'ahead of' : 'behind'}`;
  const all = off.map(({ ms }) => ms);
  const [first = 0] = all;
  if (off.length > 1 && off.length === responding.length && Math.max(...all) - Math.min(...all) < clockSkewMsMax)
    yield {
      id: 'clock',
      severity: 'warning',
      what: `this machine's clock is ${words(-first)} those of all members`,
      remedy,
    };
  else
    for (const { id, name, ms } of off)
      yield {
        id: 'clock',
        severity: 'warning',
        member: id.toString(16),
        what: `the clock of ${name} is ${words(ms)} this machine's`,
        remedy,
      };
}
