/**
 * The editor for long texts, as a separate script. The page embeds it as text, and runs it on the first edit. A
 * textarea would lay out the whole text on every keystroke; this editor lays out only the visible part.
 */
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import { yaml } from '@codemirror/lang-yaml';
import { HighlightStyle, indentUnit, syntaxHighlighting } from '@codemirror/language';
import { highlightSelectionMatches, search, searchKeymap } from '@codemirror/search';
import { Compartment, EditorSelection, EditorState, type Extension } from '@codemirror/state';
import { EditorView, highlightActiveLine, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { TextLanguage } from './value/value-layout.ts';

export interface TextEditorOptions {
  readonly parent: ShadowRoot;
  readonly label: string;
  readonly text: string;
  readonly language: TextLanguage;
}

/** Inserts a newline followed by the previous line's indentation, which may be tabs. Other whitespace is unchanged. */
function breakLine(view: EditorView): boolean {
  const { doc } = view.state;
  const broken = view.state.changeByRange(({ from, to }) => {
    const line = doc.lineAt(from);
    const [blanks = ''] = /^\s*/.exec(line.text.slice(0, from - line.from)) ?? [];
    return { changes: { from, to, insert: `\n${blanks}` }, range: EditorSelection.cursor(from + 1 + blanks.length) };
  });
  view.dispatch(broken, { scrollIntoView: true, userEvent: 'input' });
  return true;
}

const plain = (): Extension => keymap.of([{ key: 'Enter', run: breakLine, shift: breakLine }]);

const languages: Readonly<Record<TextLanguage, () => Extension>> = { text: plain, json, yaml };

const colours = HighlightStyle.define([
  { tag: [tags.propertyName, tags.definition(tags.propertyName)], color: 'var(--line-1)' },
  { tag: [tags.number, tags.bool, tags.null, tags.keyword], color: 'var(--line-2)' },
  { tag: tags.string, color: 'var(--line-3)' },
  { tag: tags.comment, color: 'var(--quiet)' },
]);

const editorTheme = EditorView.theme({
  '&': { color: 'var(--text)', backgroundColor: 'var(--paper)', fontSize: '0.87rem', height: '100%' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.45' },
  '.cm-content': { caretColor: 'var(--text)' },
  '.cm-gutters': { backgroundColor: 'var(--back)', color: 'var(--quiet)', borderColor: 'var(--border)' },
  '.cm-activeLine': { backgroundColor: 'transparent' },
  '.cm-activeLineGutter': { backgroundColor: 'var(--raised)' },
  '.cm-selectionMatch, .cm-searchMatch': { backgroundColor: 'var(--marked)' },
  '.cm-specialChar': { color: 'var(--bad)' },
  '.cm-panels': { backgroundColor: 'var(--raised)', color: 'var(--text)', borderColor: 'var(--border)' },
  '.cm-textfield, .cm-button': { background: 'var(--paper)', color: 'var(--text)', borderColor: 'var(--border)' },
});

export class TextEditor {
  readonly #view: EditorView;
  readonly #language = new Compartment();
  #given;

  constructor({ parent, label, text, language }: TextEditorOptions) {
    const state = EditorState.create({
      doc: text,
      extensions: [
        lineNumbers(),
        history(),
        highlightSpecialChars(),
        highlightActiveLine(),
        highlightSelectionMatches(),
        search({ top: true }),
        syntaxHighlighting(colours),
        this.#language.of(languages[language]()),
        indentUnit.of(/^\t/m.test(text) ? '\t' : '  '),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': label }),
        keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
        editorTheme,
      ],
    });
    this.#given = state.doc;
    this.#view = new EditorView({ state, parent });
  }

  get text(): string {
    return this.#view.state.doc.toString();
  }

  /** Whether the user has changed the text. */
  get changed(): boolean {
    return !this.#view.state.doc.eq(this.#given);
  }

  /** Replaces the text with a different formatting of the same value. */
  replace(text: string, language: TextLanguage): void {
    const { changed } = this;
    this.#view.dispatch({
      changes: { from: 0, to: this.#view.state.doc.length, insert: text },
      effects: this.#language.reconfigure(languages[language]()),
    });
    if (!changed) this.#given = this.#view.state.doc;
  }

  focus(): void {
    this.#view.focus();
  }

  destroy(): void {
    this.#view.destroy();
  }
}

globalThis.EditorClass = TextEditor;
