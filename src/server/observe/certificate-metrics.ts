/** Exports the validity of every certificate and CA that a member has loaded. */
import type { MetricsRegistry } from '../../base/metrics.ts';
import { certificateMetrics, type LoadedCertificate } from '../../base/tls-info.ts';

interface CertificateSource {
  certificates(): readonly LoadedCertificate[];
}

export function registerCertificateMetrics(
  registry: MetricsRegistry,
  sources: Readonly<Record<'client' | 'peer', CertificateSource | undefined>>,
): void {
  const labels = ['port', 'setting', 'subject', 'issuer', 'serial'];
  const expiry = registry.gauges(certificateMetrics.expiry, 'When a loaded certificate or CA expires.', labels);
  const start = registry.gauges(certificateMetrics.start, 'When a loaded certificate or CA became valid.', labels);
  registry.onCollect(() => {
    expiry.clear();
    start.clear();
    for (const [port, source] of Object.entries(sources))
      for (const { setting, subject, issuer, serial, fromMs, untilMs } of source?.certificates() ?? []) {
        expiry.with(port, setting, subject, issuer, serial).set(untilMs / 1000);
        start.with(port, setting, subject, issuer, serial).set(fromMs / 1000);
      }
  });
}
