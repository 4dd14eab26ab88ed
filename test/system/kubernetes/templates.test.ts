// Tests the manifests that the Helm chart's templates produce.
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { scratch } from '../../support/scratch.ts';
import { hasImages } from '../containers/container.ts';
import { currentChart, releasedChart, renderChart, renderNotes, repoRoot } from './render.ts';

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

  it('alert on missing scrape targets, unless the cluster is stopped', async () => {
    const renderRules = async (replicas: number): Promise<string> => {
      const manifests = await renderChart({ replicas, backup: on, prometheusRule: on });
      return JSON.stringify(manifests.find(({ kind }) => kind === 'PrometheusRule')!.spec);
    };
    const [running, stopped] = [await renderRules(1), await renderRules(0)];
    expect(running.match(/absent/g)).toHaveLength(2);
    expect(stopped).toBe(running.replace(/ or absent\(.*?\)/g, ''));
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

describe.skipIf(!hasImages)("the chart's values", () => {
  const features = { backup: on, networkPolicy: on, auth: { existingSecret: 'a' }, tls: { existingSecret: 't' } };
  const find = (manifests, kind) => manifests.find((m) => m.kind === kind);
  const findMember = (manifests) => find(manifests, 'StatefulSet').spec.template.spec.containers[0];

  it('put the namespace into no pod, so that a copy addresses its own', async () => {
    const pods = (await renderChart(features)).flatMap(({ spec }) => spec?.template?.spec ?? []);
    expect(pods.map(({ containers }) => containers[0].env[0].name)).toEqual(Array(4).fill('POD_NAMESPACE'));
    expect(JSON.stringify(pods)).not.toContain('.default.');
  });

  it("give a parent chart's includes the release's namespace", async () => {
    const { dir } = scratch();
    cpSync(currentChart, dir, { recursive: true });
    const helpers = ['serviceUrl', 'peerDomain', 'memberUrls', 'clusterEnv'];
    const data = helpers.map((name) => `  ${name}: {{ include "tsetcd.${name}" . | quote }}\n`).join('');
    writeFileSync(join(dir, 'templates/app.yaml'), `apiVersion: v1\nkind: App\ndata:\n${data}`);
    expect(find(await renderChart({ replicas: 1 }, dir), 'App').data).toEqual({
      serviceUrl: 'http://etcd.default.svc.cluster.local:2379',
      peerDomain: 'etcd-headless.default.svc.cluster.local',
      memberUrls: 'http://etcd-0.etcd-headless.default.svc.cluster.local:2379',
      clusterEnv: expect.stringContaining('"etcd-headless.default.svc.cluster.local"'),
    });
  });

  it('cause no warning if they are in values.yaml, or are set for every subchart', async () => {
    const text = readFileSync(join(currentChart, 'values.yaml'), 'utf8');
    const values = parse(text.replaceAll(': {}', ': { periodSeconds: 1 }'));
    expect(await renderNotes({ ...values, enabled: true, global: { a: 1 } })).not.toContain('WARNING');
  });

  it('fail if they are unknown and set, and lie in a section of the chart or have an equivalent', async () => {
    const values = {
      auth: { existingsecret: 'root', rbac: { create: false, rootPassword: 's3cret' } },
      backup: { enable: true },
      disasterRecovery: on,
      fullnameOverride: 'other',
      prefix: '/app',
      tls: { secretName: 'tls' },
    };
    const message = await renderChart(values).then(String, String);
    expect(message.match(/(?<=^  )\S+: .*/gm)).toEqual([
      'auth.existingsecret: see values.yaml',
      'auth.rbac.rootPassword: use auth.existingSecret',
      'backup.enable: see values.yaml',
      'disasterRecovery.enabled: use backup.enabled',
      'fullnameOverride: use fullname (only for a new release)',
      'tls.secretName: see values.yaml',
    ]);
  });

  it('fail if a key of the chart is written with dots, even if it is false', async () => {
    const values = {
      'auth.existingSecret': 's3cret',
      backup: { 'persistence.size': '1Gi' },
      'config.log-level': 'debug',
      'hooks.scaleDown': false,
      'probes.startup': { periodSeconds: 1 },
    };
    const message = await renderChart(values).then(String, String);
    expect(message.match(/(?<=^  )\S+: .*/gm)).toEqual([
      'auth.existingSecret: only --set splits "auth.existingSecret" at its dots; nest it below "auth:"',
      'backup.persistence.size: only --set splits "persistence.size" at its dots; nest it below "persistence:"',
      'config.log-level: only --set splits "config.log-level" at its dots; nest it below "config:"',
      'hooks.scaleDown: only --set splits "hooks.scaleDown" at its dots; nest it below "hooks:"',
      'probes.startup.periodSeconds: only --set splits "probes.startup" at its dots; nest it below "probes:"',
    ]);
    expect(message).toContain("--set 'KEY='");
  });

  it("may have dots below a free-form value, if cleared, or if they may be a parent chart's", async () => {
    const used = { podAnnotations: { 'example.com/team': 'shop' } };
    const manifests = await renderChart({ ...used, 'auth.existingSecret': '', 'app.conf': 'text' });
    expect(manifests).toEqual(await renderChart(used));
    expect(JSON.stringify(manifests)).toContain('"example.com/team":"shop"');
  });

  it("are only listed in the notes if they are unset, or may be a parent chart's", async () => {
    const values = { auth: { rbac: { create: false } }, prefix: '/app' };
    expect((await renderNotes(values)).split('ignores them:')[1].trim()).toBe('auth.rbac.create\n  prefix');
    expect(await renderChart(values)).toEqual(await renderChart({}));
  });

  it('are checked in every section of values.yaml that is not free-form', () => {
    const read = (name: string) => parse(readFileSync(join(currentChart, name), 'utf8'));
    const { known, sections } = read('value-names.yaml');
    const isKnown = new RegExp(`^(${known.join('|')})$`);
    expect(sections).toEqual(Object.keys(read('values.yaml')).filter((key) => !isKnown.test(key)));
  });

  it('give every object and selector its own name with fullname, unless it is the default name', async () => {
    const named = await renderChart({ ...features, serviceMonitor: on, fullname: 'meta' });
    for (const { metadata } of named) expect(metadata.name).toMatch(/^meta(-|$)/);
    expect(new Set(JSON.stringify(named).match(/(?<=kubernetes.io\/name":")[^"]+/g))).toEqual(new Set(['tsetcd-meta']));
    expect(await renderChart({ ...features, fullname: 'etcd' })).toEqual(await renderChart(features));
  });

  it("set probe timings, the client Service, the password's key and a numeric tag", async () => {
    const manifests = await renderChart({
      image: { tag: 20270102 },
      auth: { existingSecret: 'a', passwordKey: 'root' },
      probes: { liveness: { timeoutSeconds: 20, initialDelaySeconds: 5 } },
      clientService: { type: 'NodePort', annotations: { internal: true } },
    });
    expect(findMember(manifests)).toMatchObject({
      image: 'tsetcd:20270102',
      terminationMessagePolicy: 'FallbackToLogsOnError',
      livenessProbe: { timeoutSeconds: 20, initialDelaySeconds: 5, periodSeconds: 10, httpGet: { path: '/livez' } },
      env: expect.arrayContaining([{ name: 'ETCDCTL_PASSWORD_FILE', value: '/etc/tsetcd/auth/root' }]),
    });
    const services = manifests.filter(({ kind }) => kind === 'Service');
    expect(
      services.map(({ metadata: { name, annotations }, spec: { type } }) => ({ name, annotations, type })),
    ).toEqual([{ name: 'etcd', annotations: { internal: 'true' }, type: 'NodePort' }, { name: 'etcd-headless' }]);
  });
});
