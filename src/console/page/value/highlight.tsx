/** Colours JSON and YAML, marks search matches, and masks secrets in previews. */
import { createContext, type JSX } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { JsonBytes, SearchQuery } from '../../protocol.ts';
import { EscapedBytes } from '../components.tsx';
import { t } from '../texts.ts';
import { maskSecrets, secretMask } from '../../secrets.ts';
import type { TextLanguage } from './value-layout.ts';

/** The pattern that `MarkedBytes` highlights: a regular expression with one group, from `compileMatchPattern`. */
export const MatchPattern = createContext<RegExp | undefined>(undefined);

/** Compiles the search query into a regular expression for highlighting. For a glob, only its literal parts match. */
export function compileMatchPattern({
  text,
  kind,
  ignoreCase,
}: Pick<SearchQuery, 'text' | 'kind' | 'ignoreCase'>): RegExp | undefined {
  const literals = (kind === 'glob' ? text.split(/\[[^\]]*\]|[*?]/) : [text]).filter((part) => part !== '');
  const escaped = literals.map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'));
  return literals.length === 0 ? undefined : new RegExp(`(${escaped.join('|')})`, ignoreCase ? 'i' : '');
}

export function MarkedBytes({ value, lines = false }: { value: JsonBytes; lines?: boolean }): JSX.Element {
  const pattern = useContext(MatchPattern);
  const parts = pattern === undefined || typeof value !== 'string' ? [value] : value.split(pattern);
  const shown = parts.map((part, i) => <EscapedBytes key={i} value={part} lines={lines} />);
  return <>{shown.map((part, i) => (i % 2 === 0 ? part : <mark key={i}>{part}</mark>))}</>;
}

const quoted = /"(?:[^"\\\n]|\\.)*"/.source;
const literal = /-?\b\d[\d.eE+-]*|\btrue\b|\bfalse\b|\bnull\b/.source;
/** The CSS class for each capture group of the `tokenPatterns`, in order. */
const tokenClasses = ['name', 'string', 'literal', 'comment'];
const tokenPatterns = {
  json: new RegExp(`(${quoted}(?=\\s*:))|(${quoted})|(${literal})`, 'g'),
  yaml: new RegExp(`(^[ -]*[\\w./][\\w./-]*(?=:(?: |$)))|(${quoted})|( (?:${literal})$)|((?:^| )#.*)`, 'gm'),
};

export function HighlightedText({
  text,
  language,
  lines = false,
}: {
  text: string;
  language: TextLanguage;
  lines?: boolean;
}): JSX.Element {
  const parts: JSX.Element[] = [];
  let at = 0;
  for (const match of language === 'text' ? [] : text.matchAll(tokenPatterns[language])) {
    const kind = tokenClasses[match.slice(1).findIndex((group) => group !== undefined)];
    parts.push(
      <MarkedBytes value={text.slice(at, match.index)} lines={lines} />,
      <span class={`token-${kind}`}>
        <MarkedBytes value={match[0]} lines={lines} />
      </span>,
    );
    at = match.index + match[0].length;
  }
  return <>{[...parts, <MarkedBytes key="rest" value={text.slice(at)} lines={lines} />]}</>;
}

/** A part of a value on one line. A click reveals its secrets. */
export function ValuePreview(props: { name: JsonBytes; value: JsonBytes; secret?: boolean | undefined }): JSX.Element {
  const { name, value, secret = false } = props;
  const [revealed, setRevealed] = useState(false);
  const shown = revealed ? value : secret ? secretMask : maskSecrets(name, value);
  if (typeof shown !== 'string') return <EscapedBytes value={shown} />;
  const text = (
    <HighlightedText text={shown.replace(/\r?\n\s*/g, ' ')} language={/^\s*[[{]/.test(shown) ? 'json' : 'text'} />
  );
  const reveal = (event: Event): void => {
    event.stopPropagation();
    setRevealed(true);
  };
  return shown === value ? (
    text
  ) : (
    <span class="masked" title={t.key.revealHint} onClick={reveal}>
      {text}
    </span>
  );
}
