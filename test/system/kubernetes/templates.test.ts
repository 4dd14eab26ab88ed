// Tests the manifests that the Helm chart's templates produce.
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { scratch } from '../../support/scratch.ts';
import { hasImages } from '../containers/container.ts';
import { currentChart, releasedChart, renderChart, repoRoot } from './render.ts';

const on = { enabled: true };
interface Rules {
  readonly groups: readonly { readonly name: string; readonly rules: readonly { readonly expr: string }[] }[];
}

describe.skipIf(!hasImages)("the chart's templates", () => {
  it('depend on values alone', () => {
    const dir = join(currentChart, 'templates');
    for (const file of readdirSync(dir))
      expect(readFileSync(join(dir, file), 'utf8')).not.toMatch(/\blookup\b|\.Release\.(Is|Revision)|\.Capabilities/);
  });

  it('give the same result with the defaults of chart 0.1.0, which --reuse-values keeps', async () => {
    const { dir } = scratch();
    cpSync(currentChart, dir, { recursive: true });
    cpSync(join(releasedChart, 'values.yaml'), join(dir, 'values.yaml'));
    const values = { backup: on, auth: { existingSecret: 'auth' } };
    expect(await renderChart(values, dir)).toEqual(await renderChart(values));
  });

  it("contain the guide's alerts, for the jobs that the ServiceMonitors name", async () => {
    const manifests = await renderChart({ backup: on, serviceMonitor: on, prometheusRule: on });
    const { groups } = manifests.find(({ kind }) => kind === 'PrometheusRule')!.spec as unknown as Rules;
    for (const { name, rules } of groups) {
      expect(manifests.find((m) => m.kind === 'ServiceMonitor' && m.metadata.name === name)).toMatchObject({
        spec: { endpoints: [{ relabelings: [{ targetLabel: 'job', replacement: name }] }] },
      });
      for (const { expr } of rules) expect(expr).toContain(`{job="${name}",namespace="default"}`);
    }
    const blocks = readFileSync(join(repoRoot, 'docs/guides/alerts.md'), 'utf8').match(
      /^groups:\s+- name: tsetcd(-backup)?$[^`]*/gm,
    )!;
    const withoutLabels = (all: Rules['groups']): Set<object> =>
      new Set(all.flatMap(({ rules }) => rules.map((rule) => ({ ...rule, expr: rule.expr.replace(/\{.*?\}/g, '') }))));
    expect(withoutLabels(groups)).toEqual(withoutLabels(blocks.flatMap((block) => (parse(block) as Rules).groups)));
  });

  it("apply pod labels and the hook's settings, and omit user IDs that are null", async () => {
    const resources = { requests: { cpu: '1m' } };
    const manifests = await renderChart({
      podLabels: { team: 'a', 'app.kubernetes.io/name': 'other' },
      hooks: { podAnnotations: { inject: 'false' }, resources },
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
    });
    const findPod = (kind: string) => manifests.find((m) => m.kind === kind)!.spec.template;
    expect(findPod('StatefulSet').metadata.labels).toMatchObject({ team: 'a', 'app.kubernetes.io/name': 'tsetcd' });
    expect(findPod('StatefulSet').spec.securityContext).not.toHaveProperty('runAsUser');
    expect(findPod('Job')).toMatchObject({
      metadata: { annotations: { inject: 'false' } },
      spec: { containers: [{ resources }] },
    });
  });

  it.each([{ hooks: { scaleDown: false } }, { replicas: 0 }])('have no Job with %j', async (values) => {
    expect((await renderChart(values)).map(({ kind }) => kind)).not.toContain('Job');
  });
});
