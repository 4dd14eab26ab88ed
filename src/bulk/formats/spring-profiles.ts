/** Selects those documents of a Spring Boot file that apply to the chosen profiles. */
import { utf8Text } from '../../base/bytes.ts';
import { DocumentMap, type DocumentTree, isDocumentList } from './document-tree.ts';
import type { KeyValueWithLine } from './extract-key-values.ts';
import { invalidInputError, quoteExcerpt } from './input-text.ts';
import { layOver } from './layers.ts';

/** Each item of a list is a setting of its own. */
export interface SpringSetting {
  readonly name: string;
  readonly value: string;
  readonly line: number;
}

export interface ProfileDocuments<Document> {
  readonly file: string;
  readonly documents: readonly Document[];
  listSettings(document: Document): readonly SpringSetting[];
  /** Reads documents together, without overriding. @throws OperationError */
  read(documents: readonly Document[]): KeyValueWithLine[];
}

export interface ProfileChoice {
  readonly names: readonly string[];
  /** Receives the profiles that the files mention, to reveal a misspelt one. */
  readonly known: Set<string>;
}

/** Spring accepts `on-profile`, `onProfile` and `on_profile`, nested or with dots. */
const normalizeName = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[-_]/g, '')
    .replaceAll('/', '.')
    .replace(/(\.\d+|\[\d+\])$/, '');

/** Before Spring Boot 2.4, the condition was `spring.profiles`. */
export const isActivationName = (name: string): boolean =>
  /^spring\.(profiles$|config\.activate\.)/.test(normalizeName(name));
const splitList = ({ value }: SpringSetting): string[] => value.split(',').map((item) => item.trim());
const profileName = /[\p{L}\p{N}_.+@-]+/gu;

/** Finds the settings of a document that concern profiles. */
export function listProfileSettings(tree: DocumentTree, name = '', line = 0): SpringSetting[] {
  if (!/^$|^spring($|\.config$|\.(profiles|config\.activate)(\.[^.]*){0,5}$)/.test(normalizeName(name))) return [];
  if (tree instanceof DocumentMap)
    return tree.all.flatMap((field) =>
      field.name === ''
        ? []
        : listProfileSettings(field.value, name === '' ? field.name : `${name}.${field.name}`, field.line),
    );
  return (isDocumentList(tree) ? tree : [tree]).flatMap((value) =>
    typeof value === 'string' ? { name, value, line } : [],
  );
}

/**
 * Returns the common documents, with those of the chosen profiles laid over them in file order.
 * @throws OperationError if the documents have different conditions and nothing is chosen, or a condition is not supported
 */
export function readProfileDocuments<Document>(
  source: ProfileDocuments<Document>,
  choice: ProfileChoice | undefined,
): KeyValueWithLine[] {
  const all = source.documents.map((document) => {
    const settings = source.listSettings(document).filter(({ value }) => value.trim() !== '');
    return { document, settings, conditions: settings.filter(({ name }) => isActivationName(name)) };
  });
  const kinds = new Set(all.map(({ conditions }) => conditions.map(({ value }) => value).join()));
  if (choice === undefined && kinds.size <= 1) return source.read(source.documents);
  const common = all.filter(({ conditions }) => conditions.length === 0);
  const active = expandProfiles(
    choice,
    common.flatMap(({ settings }) => settings),
  );
  const selected = all.filter(({ conditions }) =>
    conditions.map((one) => evaluateCondition(one, active, source.file)).includes(true),
  );
  const conditions = all.flatMap((document) => document.conditions);
  const mentioned = new Set(conditions.flatMap(({ value }) => value.match(profileName) ?? []));
  if (choice === undefined)
    throw invalidInputError(
      `${source.file}:${conditions[0]?.line}: some documents apply only to Spring profiles (${[...mentioned].join(', ')}): choose with --profile of \`import\`, \`apply\` or \`diff\`; --profile default stands for none`,
      'profileRequired',
    );
  for (const name of mentioned) choice.known.add(name);
  const read = (some: typeof all) =>
    source
      .read(some.map(({ document }) => document))
      .filter(({ entry }) => !isActivationName(utf8Text(entry.key)))
      .map((pair) => ({ key: pair.entry.key, nesting: pair.entry.nesting, pair }));
  return selected
    .reduce((lower, upper) => layOver(lower, read([upper]), { isSpring: true }), read(common))
    .map(({ pair }) => pair);
}

/** Adds the profiles of `spring.profiles.include`, and the members of each chosen `spring.profiles.group`. */
function expandProfiles(choice: ProfileChoice | undefined, settings: readonly SpringSetting[]): Set<string> {
  const list = (wanted: string): string[] =>
    settings
      .filter(({ name }) => normalizeName(name) === normalizeName(`spring.profiles.${wanted}`))
      .flatMap(splitList);
  const active = new Set([...(choice?.names ?? []), ...list('include')]);
  for (const profile of active)
    for (const member of list(`group.${profile}`)) {
      choice?.known.add(profile);
      active.add(member);
    }
  return active;
}

/** Evaluates names that may be negated, and joined by either `&` or `|`. @throws OperationError for anything else */
function evaluateCondition(condition: SpringSetting, active: ReadonlySet<string>, file: string): boolean {
  const { name, value, line } = condition;
  const shape = value.replace(profileName, 'p').replace(/\s/g, '');
  const isSupported = normalizeName(name).endsWith('.onprofile')
    ? shape.split(',').every((expression) => /^!?p((&!?p)*|(\|!?p)*)$/.test(expression))
    : normalizeName(name) === 'spring.profiles' && /^p(,p)*$/.test(shape);
  // Maven replaces @name@ when it builds the application.
  if (!isSupported || /@.*@/.test(value))
    throw invalidInputError(
      `${file}:${line}: cannot evaluate the condition ${quoteExcerpt(`${name}: ${value}`)}: use profile names, or move the document's settings to a file of their own, for --layer`,
      'unsupportedProfileCondition',
    );
  const holds = (term: string): boolean => term.includes('!') !== active.has(term.replace('!', '').trim());
  return value.split(/[,|]/).some((terms) => terms.split('&').every(holds));
}
