/**
 * Shows a text of any length, in chunks. The browser lays out only the visible chunks, and further ones are added
 * incrementally.
 */
import type { JSX, TargetedClipboardEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { sliceByDisplayOffsets } from '../bytes.ts';
import { Notice } from '../components.tsx';
import { t } from '../texts.ts';
import { HighlightedText } from './highlight.tsx';
import type { TextLanguage } from './value-layout.ts';

/** Longest time spent adding chunks before yielding, ms. Shorter delays are imperceptible. */
const sliceMs = 10;
/** Number of chunks in the first render. They fill more than a screen. */
const initialChunks = 3;
/** Maximum number of chunks per text. Browsers cannot show much taller elements. */
const chunksMax = 2_000;
/**
 * Maximum number of chunks with syntax highlighting. Each token is a DOM element, and a megabyte would have too many.
 */
const highlightedChunksMax = 5;

interface RenderedChunks {
  readonly language: TextLanguage;
  readonly elements: readonly JSX.Element[];
  /** The text of each element. */
  readonly texts: readonly string[];
  readonly done: boolean;
}

/** Reads `chunks` only once. To show another text, remount with a different `key`. */
export function LongText({ chunks, language }: { chunks: Iterable<string>; language: TextLanguage }): JSX.Element {
  const [source] = useState(() => chunks[Symbol.iterator]());
  const [made, setMade] = useState(() =>
    renderMoreChunks(source, { language, elements: [], texts: [], done: false }, (count) => count >= initialChunks),
  );
  const { elements, texts, done } = made;
  const full = elements.length >= chunksMax;
  useEffect(() => {
    if (done || full) return undefined;
    const timer = setTimeout(() => {
      const until = performance.now() + sliceMs;
      setMade(renderMoreChunks(source, made, (count) => count >= chunksMax || performance.now() > until));
    });
    return () => clearTimeout(timer);
  }, [elements]);
  return (
    <>
      {full && !done && <Notice>{t.key.long}</Notice>}
      <pre
        class="mono"
        tabIndex={0}
        data-testid="value"
        aria-busy={!done && !full}
        onCopy={(event) => copyExactly(event, texts)}
      >
        {elements}
      </pre>
    </>
  );
}

function renderMoreChunks(
  source: Iterator<string>,
  before: RenderedChunks,
  isEnough: (count: number) => boolean,
): RenderedChunks {
  const { language } = before;
  const elements = [...before.elements];
  const texts = [...before.texts];
  do {
    const { value, done } = source.next();
    if (done === true) return { language, elements, texts, done };
    texts.push(value);
    elements.push(
      <div key={elements.length} class="piece" style={{ '--lines': String(value.split('\n').length) }}>
        <HighlightedText text={value} language={elements.length < highlightedChunksMax ? language : 'text'} lines />
      </div>,
    );
  } while (!isEnough(elements.length));
  return { language, elements, texts, done: false };
}

/**
 * Copies the selection exactly as it is stored: without newlines between chunks, and with the original characters in
 * place of escapes.
 */
function copyExactly(event: TargetedClipboardEvent<HTMLElement>, chunks: readonly string[]): void {
  const selection = getSelection();
  if (selection === null || selection.rangeCount === 0) return;
  const selected = selection.getRangeAt(0);
  let text = '';
  const { startContainer, startOffset, endContainer, endOffset } = selected;
  for (const [i, element] of [...event.currentTarget.children].entries()) {
    if (!selected.intersectsNode(element)) continue;
    const from = element.contains(startContainer) ? charOffsetIn(element, startContainer, startOffset) : 0;
    const to = element.contains(endContainer) ? charOffsetIn(element, endContainer, endOffset) : Infinity;
    text += sliceByDisplayOffsets(chunks[i] ?? '', from, to);
  }
  event.clipboardData?.setData('text/plain', text);
  event.preventDefault();
}

/** Counts the characters of an element before a boundary of the selection. */
function charOffsetIn(element: Node, container: Node, offset: number): number {
  const before = document.createRange();
  before.selectNodeContents(element);
  before.setEnd(container, offset);
  return before.toString().length;
}
