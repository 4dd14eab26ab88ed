import { describe, expect, it } from 'vitest';
import {
  forbidBootstrap,
  parseEnvironmentFile,
  parseMemberSettings,
  setScrapeTargets,
  setSetting,
  setVariable,
} from '../../../../src/ops/init/settings-text.ts';

describe("a member's configuration", () => {
  const spellings = [
    'name: a\ninitial-cluster: a=u,b=v\nquota: 0600\n',
    "# ours\n---\nname: a # rack 4\n'initial-cluster' : 'a=u,b=v'  # all\nquota: 0600\n...\n",
    'name: a\ninitial-cluster: >-\n  a=u,\n  b=v\nquota: 0600',
    '  Initial-Cluster:\n    a=u,b=v\n  name: a\n  quota: 0600\n',
    '{\n  "name": "a",\n  "initial-cluster": "a=u,b=v",\n  "quota": 384\n}\n',
  ];

  it.each(spellings)('gets join in place of initial-cluster: %j', (text) => {
    const edited = setSetting(text, 'join', 'https://u', 'initial-cluster');
    expect(parseMemberSettings(edited)).toEqual({ name: 'a', join: 'https://u', quota: 384 });
    expect(edited.match(/#.*/g)).toEqual(text.match(/#.*/g));
    expect(forbidBootstrap(edited)).toBe(edited);
  });

  it('keeps lines that continue without indentation', () => {
    const [before, after] = ['cipher-suites: [\nA,\nB\n]\n', '\nlog-outputs: [\nstderr]\nname: e1\n'];
    const edited = setSetting(`${before}initial-cluster: "a=u,\nb=v"${after}`, 'join', 'u', 'initial-cluster');
    expect(edited).toBe(`${before}join: "u"${after}`);
    expect(parseMemberSettings(edited)).toMatchObject({ 'cipher-suites': ['A', 'B'], name: 'e1' });
  });

  it.each([...spellings, 'initial-cluster-state: new\n'])('is changed once so that it cannot bootstrap: %j', (text) => {
    const edited = forbidBootstrap(text);
    expect(parseMemberSettings(edited)).toEqual({ ...parseMemberSettings(text), 'initial-cluster-state': 'existing' });
    expect(forbidBootstrap(edited)).toBe(edited);
  });
});

describe('an environment file', () => {
  it.each([
    'A=/my backups',
    " A = '/my backups' \r\nB=1\r\n",
    '#A=old\n;A=old\nA="/my backups"\n',
    'A=old\nA=/my \\\nbackups  \n',
    'B="two\nA=lines"\nA="/my "backups',
  ])('is read and edited as systemd reads it: %j', (text) => {
    const { variables, warnings } = parseEnvironmentFile(text);
    expect({ value: variables.get('A'), warnings }).toEqual({ value: '/my backups', warnings: [] });
    expect(parseEnvironmentFile(setVariable(text, 'A', '$&')).variables).toEqual(new Map([...variables, ['A', '$&']]));
  });

  it.each([
    ['export A=1', 'remove "export"'],
    ["A='1' # why", 'as part of the value'],
  ])('causes a warning for %j, which a shell reads differently', (text, warning) => {
    expect(parseEnvironmentFile(text).warnings).toEqual([expect.stringContaining(warning)]);
  });
});

it.each([
  ['scrape_configs:\n- job_name: etcd\n  static_configs:\n  - targets:\n    - old:1\n', '- "[::1]:2"'],
  ['scrape_configs:\n- job_name: ours\n  static_configs:\n  - targets: [old:1] # members\n', '["[::1]:2"] # members'],
])("replaces Prometheus's targets in %j", (text, expected) => {
  const edited = setScrapeTargets(text, ['[::1]:2']);
  expect(edited).toContain(expected);
  expect(edited).not.toContain('old');
});

it.each([
  '- targets: [old:1] # members\n- targets: [old:1] # members\n',
  '- targets: [old:1] # members, updated by setup.sh\n',
  '- targets: [old:1] # members\n- targets:  [old:1]  # members\n',
  '{% if etcd %}\n    - targets: [old:1] # members\n{% endif %}\n',
])('replaces every marked list of targets in %j, and nothing else', (text) => {
  expect(setScrapeTargets(text, ['new:1'])).toBe(text.replaceAll('old:1', '"new:1"'));
});

it('leaves targets alone that the administrator has split into groups', () => {
  const text = 'scrape_configs:\n- job_name: etcd\n  static_configs:\n  - targets: [a:1]\n  - targets: [b:1]\n';
  expect(setScrapeTargets(text, ['a:1', 'b:1'])).toBeUndefined();
});
