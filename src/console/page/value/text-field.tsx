/** A field for texts of any length, in a shadow root, which the page's styles do not reach. */
import type { JSX, RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { TextEditor } from '../editor.ts';
import type { TextLanguage } from './value-layout.ts';

declare global {
  var EditorClass: typeof TextEditor | undefined;
}

/** Loads the editor lazily: it takes the browser longer to parse than the rest of the page. */
function loadEditorClass(): typeof TextEditor {
  if (globalThis.EditorClass === undefined) {
    const script = document.createElement('script');
    script.textContent = document.getElementById('editor')?.textContent ?? '';
    document.head.append(script);
  }
  return globalThis.EditorClass as typeof TextEditor;
}

export interface TextFieldProps {
  readonly label: string;
  /** The initial text. Edits stay in the editor until its text is read. */
  readonly text: string;
  readonly language: TextLanguage;
  readonly focused: boolean;
  /** Set to the editor while the field exists. */
  readonly editor: RefObject<TextEditor | null>;
}

export function TextField({ label, text, language, focused, editor }: TextFieldProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const parent = box.current?.attachShadow({ mode: 'open' });
    if (parent === undefined) return undefined;
    const made = new (loadEditorClass())({ parent, label, text, language });
    editor.current = made;
    if (focused) made.focus();
    return () => made.destroy();
  }, []);
  return <div ref={box} class="text-field" />;
}
