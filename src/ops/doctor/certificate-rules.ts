/** Findings about the validity of certificates and CAs, from members' metrics and from handshakes. */
import { argumentToBytes, quoteIfUnprintable } from '../../base/text/quote.ts';
import { certificateMetrics } from '../../base/tls-info.ts';
import type { CertValidityPeriod } from '../../client/health/endpoint-probe.ts';
import { memberIdFromMetrics } from '../../client/health/observation.ts';
import type { DoctorFinding, RuleContext } from './rule-context.ts';

const dayMs = 24 * 60 * 60 * 1000;
/**
 * A certificate is reported when its remaining validity is below this fraction of its lifetime or this number of days,
 * whichever is less.
 */
const expiryThresholds = { warning: { share: 1 / 3, days: 30 }, critical: { share: 1 / 10, days: 3 } };

interface ReportedCertificate extends CertValidityPeriod {
  /** The flag that names its file. */
  readonly flag: string;
  readonly subject: string;
  readonly issuer: string;
  readonly serial: string;
}

export function* checkOwnCertificate(c: RuleContext): Generator<DoctorFinding, void> {
  const { ownCertificate: own, nowMs } = c.facts;
  if (own !== undefined) yield* checkExpiry(own, nowMs, 'your certificate (--cert)', {});
}

export function* checkCertificates(c: RuleContext): Generator<DoctorFinding, void> {
  const { nowMs } = c.facts;
  for (const { id, name, probe } of c.responding)
    if (probe.certificate !== undefined)
      yield* checkExpiry(probe.certificate, nowMs, `the certificate of ${name}`, {
        member: id.toString(16),
        endpoint: probe.endpoint,
      });
  for (const { url, certificate } of c.facts.peerProbes ?? []) {
    const owner = c.facts.members?.find((m) => m.peerURLs.includes(url));
    // A certificate may serve clients and peers; report it only once.
    const isReported = c.responding.some(
      ({ id, probe }) => id === owner?.ID && probe.certificate?.untilMs === certificate?.untilMs,
    );
    if (owner === undefined || certificate === undefined || isReported) continue;
    const whose = `the certificate that ${c.nameOf(owner.ID)} presents to its peers (--peer-cert-file)`;
    yield* checkExpiry(certificate, nowMs, whose, { member: owner.ID.toString(16), endpoint: url });
  }
  for (const id of new Set(c.facts.probes.flatMap(({ metrics }) => memberIdFromMetrics(metrics) ?? [])))
    yield* checkReportedCertificates(c, id);
}

function* checkExpiry(
  validity: CertValidityPeriod,
  nowMs: number,
  whose: string,
  about: Pick<DoctorFinding, 'member' | 'endpoint'>,
): Generator<DoctorFinding, void> {
  if (validity.fromMs > nowMs) {
    yield {
      ...about,
      id: 'certificate-ends',
      severity: 'critical',
      what: `${whose} is not valid before ${new Date(validity.fromMs).toISOString().replace(/\.\d+Z$/, 'Z')}`,
      remedy:
        'check the clocks of this machine and of the one that issued it; if they are correct, issue a new one: `cert issue`',
    };
    return;
  }
  const leftMs = validity.untilMs - nowMs;
  const isDue = ({ share, days }: typeof expiryThresholds.warning): boolean =>
    leftMs < Math.min(days * dayMs, share * (validity.untilMs - validity.fromMs));
  if (!isDue(expiryThresholds.warning)) return;
  const when = new Date(validity.untilMs).toISOString().slice(0, 10);
  yield {
    ...about,
    id: 'certificate-ends',
    severity: isDue(expiryThresholds.critical) ? 'critical' : 'warning',
    what:
      leftMs < 0 ? `${whose} expired on ${when}` : `${whose} expires on ${when}, in ${Math.floor(leftMs / dayMs)} days`,
    remedy:
      'issue a new one: use `cert renew` or `cert issue` with its CA (docs/runbooks/rotate-certificates.md); members load new files without a restart',
  };
}

/** Checks what a member reports, except for the certificates that were seen in a handshake. */
function* checkReportedCertificates(c: RuleContext, id: bigint): Generator<DoctorFinding, void> {
  const all = readReportedCertificates(c, id);
  const shown = new Map([
    ['--cert-file', c.responding.find((m) => m.id === id)?.probe.certificate],
    ['--peer-cert-file', findPeerCertificate(c, id)],
  ]);
  for (const one of all) {
    const isCa = one.flag.endsWith('ca-file');
    const uses = all.filter(({ serial, subject }) => serial === one.serial && subject === one.subject);
    if (uses[0] !== one || shown.get(one.flag)?.untilMs === one.untilMs) continue;
    const whose = `the ${isCa ? 'CA' : 'certificate'} "${one.subject}" of ${c.nameOf(id)} (${uses.map(({ flag }) => flag).join(', ')})`;
    const mayBeUnused = isCa && uses.every((use) => mayBeUnusedCa(use, all, c.facts.nowMs));
    // Bundles often keep expired CAs. One that is about to expire may still have users.
    if (mayBeUnused && !isValidAt(one, c.facts.nowMs)) continue;
    const remedy = `${mayBeUnused ? 'remove it from the file if it is unused, or ' : ''}switch to a new CA: docs/runbooks/rotate-certificates.md`;
    for (const finding of checkExpiry(one, c.facts.nowMs, whose, { member: id.toString(16) }))
      yield isCa ? { ...finding, remedy, severity: mayBeUnused ? 'warning' : finding.severity } : finding;
  }
}

const isValidAt = ({ fromMs, untilMs }: CertValidityPeriod, nowMs: number): boolean =>
  fromMs <= nowMs && nowMs <= untilMs;

/** Whether the CA's file has another that can take its place. For the issuer of a loaded certificate, that needs the same name. */
function mayBeUnusedCa(ca: ReportedCertificate, all: readonly ReportedCertificate[], nowMs: number): boolean {
  const isIssuer = all.some((one) => one.issuer === ca.subject && one.subject !== ca.subject && isValidAt(one, nowMs));
  return all.some(
    (other) =>
      other.flag === ca.flag &&
      isValidAt(other, nowMs) &&
      (other.untilMs > ca.untilMs || ca.fromMs > nowMs) &&
      (!isIssuer || other.subject === ca.subject),
  );
}

/** Names what neither a handshake nor the metrics showed. etcd and tsetcd 0.2.0 do not report their certificates. */
export function listUncheckedCertificates(c: RuleContext): string[] {
  return c.responding.flatMap(({ id, name, probe }) => {
    const hasPeerTls = findPeerUrls(c, id).some((url) => url.startsWith('https:'));
    if ((!probe.secure && !hasPeerTls) || readReportedCertificates(c, id).length > 0) return [];
    return hasPeerTls && findPeerCertificate(c, id) === undefined
      ? `the CAs of ${name}, and the certificate that it presents to its peers: the handshake failed, and it does not report them`
      : `the CAs of ${name}: it does not report them`;
  });
}

const findPeerUrls = (c: RuleContext, id: bigint): readonly string[] =>
  c.facts.members?.find(({ ID }) => ID === id)?.peerURLs ?? [];

const findPeerCertificate = (c: RuleContext, id: bigint): CertValidityPeriod | undefined =>
  c.facts.peerProbes?.find(({ url, certificate }) => certificate !== undefined && findPeerUrls(c, id).includes(url))
    ?.certificate;

/** Metrics need neither a login nor a quorum, so they still name the certificate that has stopped a cluster. */
function readReportedCertificates(c: RuleContext, id: bigint): ReportedCertificate[] {
  const metrics = c.facts.probes.find((probe) => memberIdFromMetrics(probe.metrics) === id)?.metrics;
  return (metrics?.all(certificateMetrics.expiry) ?? []).map(({ labels, value }) => {
    const label = (name: string): string =>
      quoteIfUnprintable(argumentToBytes(new RegExp(`[{,]${name}="((?:[^"\\\\]|\\\\.)*)"`).exec(labels)?.[1] ?? ''));
    return {
      flag: `--${label('port') === 'peer' ? 'peer-' : ''}${label('setting')}`,
      subject: label('subject'),
      issuer: label('issuer'),
      serial: label('serial'),
      fromMs: (metrics?.sum(certificateMetrics.start, labels) ?? 0) * 1000,
      untilMs: value * 1000,
    };
  });
}
