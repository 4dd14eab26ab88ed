/** Reads and edits the text of settings files, as their readers understand it. An edit keeps the rest of the text. */
import { Document, isMap, isScalar, isSeq, visit, type YAMLSeq } from 'yaml';
import { parseYamlDocuments } from '../../base/text/yaml-documents.ts';
import { parseConfigDocument, parseConfigYaml } from '../../server/config/config-yaml.ts';
import type { MemberSettings } from './cluster-files.ts';

/** Parses a member's configuration. The server ignores the case of keys, and prefers the one in lower case. */
export function parseMemberSettings(text: string): MemberSettings {
  const entries = Object.entries(parseConfigYaml(text) ?? {});
  const lowered = entries.map(([key, value]): [string, unknown] => [key.toLowerCase(), value]);
  return Object.fromEntries([...lowered, ...entries.filter(([key]) => key === key.toLowerCase())]);
}

/** Sets a top-level key of a YAML or JSON text, in place of the key `replaced` if that is there. */
export function setSetting(text: string, key: string, value: string, replaced = key): string {
  const { document, toTextOffset } = parseConfigDocument(text);
  const root = document?.contents;
  if (!isMap(root)) throw new Error('it has no settings');
  const entry = `${root.flow ? JSON.stringify(key) : key}: ${JSON.stringify(value)}`;
  const pairs = root.items.filter(
    (p) => isScalar(p.key) && [key, replaced].includes(String(p.key.value).toLowerCase()),
  );
  if (pairs.length === 0) {
    const start = toTextOffset((root.items[0]?.key.range ?? root.range)[0]);
    const indent = /[ ]*$/.exec(text.slice(0, start))?.[0] ?? '';
    return `${text.slice(0, start)}${entry}${root.flow ? ',' : ''}\n${indent}${text.slice(start)}`;
  }
  return pairs.reduceRight((edited, pair) => {
    const start = toTextOffset(pair.key.range[0]);
    const end = start + text.slice(start, toTextOffset((pair.value ?? pair.key).range[1])).trimEnd().length;
    return edited.slice(0, start) + entry + edited.slice(end);
  }, text);
}

/** Changes a member's configuration so that an empty data directory never bootstraps a cluster. */
export function forbidBootstrap(text: string): string {
  const { join, 'initial-cluster-state': state } = parseMemberSettings(text);
  const isForbidden = state === undefined ? Boolean(join) : state === 'existing';
  return isForbidden ? text : setSetting(text, 'initial-cluster-state', 'existing');
}

/**
 * Replaces each list of targets that is marked `# members`, or else the only list of the job `etcd`.
 * @returns undefined if there is no such list
 */
export function setScrapeTargets(text: string, targets: readonly string[]): string | undefined {
  // Editing only the marked lines also works in a template, which is not YAML.
  const markedLine = /^([^#\n]*targets: +)\[.*\](?= +# members)/gm;
  const quoted = targets.map((target) => `"${target}"`).join(', ');
  if (markedLine.test(text)) return text.replace(markedLine, (_, key: string) => `${key}[${quoted}]`);
  const [document, another] = parseYamlDocuments(text);
  if (document === undefined || another !== undefined || document.errors.length > 0) return undefined;
  const marked: YAMLSeq[] = [];
  visit(document, { Seq: (_, node) => void (node.comment?.trim() === 'members' && marked.push(node)) });
  const lists = marked.length > 0 ? marked : findScrapeTargets(document, 'etcd');
  if (marked.length === 0 && lists.length !== 1) return undefined;
  for (const list of lists)
    list.items = targets.map((target) => Object.assign(document.createNode(target), { type: 'QUOTE_DOUBLE' }));
  return document.toString({ lineWidth: 0, flowCollectionPadding: false });
}

export function readScrapeTarget(text: string, job: string): unknown {
  return findScrapeTargets(parseYamlDocuments(text)[0] ?? new Document(), job)[0]?.toJSON()[0];
}

function findScrapeTargets(document: Document, job: string): YAMLSeq[] {
  const jobs = document.get('scrape_configs');
  const found = isSeq(jobs) ? jobs.items.find((item) => isMap(item) && item.get('job_name') === job) : undefined;
  const groups = isMap(found) ? found.get('static_configs') : undefined;
  return isSeq(groups) ? groups.items.map((group) => isMap(group) && group.get('targets')).filter(isSeq) : [];
}

/** An assignment in an environment file: the name, the quoted parts of the value, and its unquoted rest. */
const assignment =
  /^[ \t]*([^\s#;=][^=\r\n]*?)[ \t]*=((?:[ \t]*(?:'[^']*'|"(?:\\[^]|[^"\\])*"))*)((?:\\[^]|[^\\\r\n])*)/gm;

export interface EnvironmentFile {
  readonly variables: ReadonlyMap<string, string>;
  /** The lines that a shell would read differently. */
  readonly warnings: readonly string[];
}

/** Parses a file as systemd's `EnvironmentFile=` does (systemd.exec(5)). */
export function parseEnvironmentFile(text: string): EnvironmentFile {
  const variables = new Map<string, string>();
  const warnings: string[] = [];
  for (const [, name = '', quoted = '', rest = ''] of text.matchAll(assignment)) {
    if (/^export\s/.test(name)) warnings.push(`systemd ignores the line "${name}=…": remove "export"`);
    if (/\s#/.test(rest)) warnings.push(`systemd takes the comment after ${name} as part of the value: remove it`);
    const unquoted = quoted.replace(/[ \t]*(?:'([^']*)'|"((?:\\[^]|[^"\\])*)")/g, (_, single?: string, double = '') => {
      return single ?? (double as string).replace(/\\(?:(["\\`$])|\n)/g, '$1');
    });
    variables.set(name, unquoted + rest.trim().replace(/\\(?:[\r\n]|([^]))/g, '$1'));
  }
  return { variables, warnings };
}

/** Replaces the assignments of a variable. The value must have no single quote. */
export function setVariable(text: string, name: string, value: string): string {
  return text.replace(assignment, (line, found: string) => (found === name ? `${name}='${value}'` : line));
}
