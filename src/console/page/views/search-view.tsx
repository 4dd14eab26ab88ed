/** The search form, and the matches as they arrive. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { JsonBytes, AccessRange, SearchProgressMessage, SearchQuery } from '../../protocol.ts';
import { jsonBytesMapKey, toDisplayString } from '../bytes.ts';
import { MarkedBytes, ValuePreview } from '../value/highlight.tsx';
import { SelectionBar } from '../tree/selection-bar.tsx';
import { streamConsoleApi } from '../api-client.ts';
import { Notice, useShortcuts } from '../components.tsx';
import { Checkbox, Form, Input, Select } from '../controls.tsx';
import { t } from '../texts.ts';

type SearchMatch = NonNullable<SearchProgressMessage['found']>[number];

export function SearchForm({
  ranges,
  current,
  onSearch,
}: {
  ranges: readonly AccessRange[];
  /** The search whose results are shown. */
  current: SearchQuery | undefined;
  onSearch: (query: SearchQuery) => void;
}): JSX.Element {
  const [query, setQuery] = useState<Omit<SearchQuery, 'ranges'>>({
    text: '',
    kind: 'contains',
    values: false,
    ignoreCase: false,
  });
  const fill = (part: Partial<SearchQuery>): void => setQuery((before) => ({ ...before, ...part }));
  useEffect(() => current && fill({ values: current.values, ignoreCase: current.ignoreCase }), [current]);
  // As with `find`, values are searched only by substring.
  const offersValues = query.kind === 'contains';
  const bar = useRef<HTMLDivElement>(null);
  useShortcuts((event) => {
    if (event.key !== '/') return;
    event.preventDefault();
    bar.current?.querySelector('input')?.focus();
  });
  return (
    <Form
      class="search"
      role="search"
      onSubmit={() => query.text !== '' && onSearch({ ranges, ...query, values: offersValues && query.values })}
    >
      <div ref={bar} class="bar">
        <Input
          type="search"
          value={query.text}
          placeholder={t.search.placeholder}
          aria-label={t.search.label}
          onInput={(text) => fill({ text })}
        />
      </div>
      <div class="bar small" hidden={query.text === ''}>
        <Select
          label={t.search.kind}
          labelAt="hidden"
          options={t.search.kinds}
          value={query.kind}
          onChange={(kind) => fill({ kind })}
        />
        <button type="submit">{t.search.go}</button>
      </div>
      <div class="bar small" hidden={query.text === ''}>
        {offersValues && (
          <Checkbox label={t.search.values} checked={query.values} onChange={(values) => fill({ values })} />
        )}
        <Checkbox
          label={t.search.ignoreCase}
          checked={query.ignoreCase}
          onChange={(ignoreCase) => fill({ ignoreCase })}
        />
      </div>
    </Form>
  );
}

export interface SearchViewProps {
  readonly query: SearchQuery;
  readonly chosen: JsonBytes | undefined;
  readonly onChoose: (key: JsonBytes) => void;
  readonly onSearch: (query: SearchQuery) => void;
  readonly onBack: () => void;
}

export function SearchView({ query, chosen, onChoose, onSearch, onBack }: SearchViewProps): JSX.Element {
  const [found, setFound] = useState<readonly SearchMatch[]>([]);
  const [state, setState] = useState<SearchProgressMessage>({ scanned: 0, total: 0 });
  const [error, setError] = useState('');
  const [stopped, setStopped] = useState(false);
  const [ticked, setTicked] = useState<ReadonlyMap<string, SearchMatch>>(new Map());
  const [search] = useState(() => new AbortController());
  useEffect(() => {
    streamConsoleApi('search', query, search.signal, (line) => {
      if (line.found !== undefined && line.found.length > 0) setFound((all) => [...all, ...(line.found ?? [])]);
      setState(line);
    }).catch((problem: Error) => {
      if (!search.signal.aborted) setError(problem.message);
    });
    return () => search.abort();
  }, []);
  const tick = (finds: readonly SearchMatch[], on: boolean): void => {
    const next = new Map(ticked);
    for (const one of finds) {
      if (on) next.set(jsonBytesMapKey(one.key), one);
      else next.delete(jsonBytesMapKey(one.key));
    }
    setTicked(next);
  };
  const running = state.end === undefined && !stopped && error === '';
  return (
    <div class="finds">
      <p class="bar" role="status">
        {t.search.progress(found.length, state.scanned, state.total)}
        <span class="space" />
        {running && (
          <button
            type="button"
            onClick={() => {
              search.abort();
              setStopped(true);
            }}
          >
            {t.search.stop}
          </button>
        )}
        <button type="button" onClick={onBack}>
          {t.search.back}
        </button>
      </p>
      {error !== '' && <Notice kind="bad">{error}</Notice>}
      {found.length > 0 && (
        <div class="bar">
          <input
            type="checkbox"
            aria-label={t.search.all}
            checked={ticked.size === found.length}
            onChange={(event) => tick(found, event.currentTarget.checked)}
          />
          {ticked.size === 0 ? (
            <span class="quiet">{t.search.all}</span>
          ) : (
            <SelectionBar
              ranges={[...ticked.values()].map(({ key }) => ({ start: key, single: true }))}
              // Only a search in values has shown the user a value, so only those matches get a revision check on
              // deletion.
              seen={[...ticked.values()].flatMap((one) =>
                one.excerpt === undefined ? [] : [{ key: one.key, revision: one.modRevision }],
              )}
              onClear={() => setTicked(new Map())}
            />
          )}
        </div>
      )}
      <ul>
        {found.map((one) => (
          <li key={jsonBytesMapKey(one.key)}>
            <input
              type="checkbox"
              aria-label={t.tree.select(toDisplayString(one.key))}
              checked={ticked.has(jsonBytesMapKey(one.key))}
              onChange={(event) => tick([one], event.currentTarget.checked)}
            />{' '}
            <button
              type="button"
              class={`link mono ${chosen !== undefined && jsonBytesMapKey(chosen) === jsonBytesMapKey(one.key) ? 'chosen' : ''}`}
              onClick={() => onChoose(one.key)}
            >
              <MarkedBytes value={one.key} />
            </button>
            {one.excerpt !== undefined && (
              <div class="quiet mono">
                <ValuePreview name={one.key} value={one.excerpt} secret={one.secret} />
              </div>
            )}
          </li>
        ))}
      </ul>
      {state.end === 'all' && found.length === 0 && (
        <Notice>
          {t.search.none}{' '}
          {!query.values && query.kind === 'contains' && (
            <button type="button" onClick={() => onSearch({ ...query, values: true })}>
              {t.search.inValues}
            </button>
          )}{' '}
          {!query.ignoreCase && (
            <button type="button" onClick={() => onSearch({ ...query, ignoreCase: true })}>
              {t.search.anyCase}
            </button>
          )}
        </Notice>
      )}
      {state.end === 'full' && <Notice>{t.search.full}</Notice>}
    </div>
  );
}
