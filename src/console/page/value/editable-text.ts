/** Formats a value for editing, and converts the edited text back to the stored value's formatting. */
import { indentedJson, restoreJsonWhitespace } from '../../../decode/json-layout.ts';
import { isMultiLine, findJsonSyntaxError, type TextLanguage } from './value-layout.ts';

/** Detects the line endings of a text. The editor converts them all to `\n`; `EditableText.stored` restores them. */
export function detectLineEndings(text: string): 'lf' | 'crlf' | 'mixed' {
  if (!text.includes('\r')) return 'lf';
  return /(^|[^\r])\n|\r(?!\n)/.test(text) ? 'mixed' : 'crlf';
}

export interface EditableText {
  /** The text to edit. Compact JSON is pretty-printed. */
  readonly text: string;
  /** Returns the value to store for an edited text. */
  stored(changed: string): string;
}

export function toEditableText(value: string, language: TextLanguage): EditableText {
  const crlf = detectLineEndings(value) === 'crlf';
  const plain = crlf ? value.replaceAll('\r\n', '\n') : value;
  const withEnds = (text: string): string => (crlf ? text.replaceAll('\n', '\r\n') : text);
  if (language !== 'json' || isMultiLine(plain) || findJsonSyntaxError(plain) !== undefined)
    return { text: plain, stored: withEnds };
  const text = indentedJson(plain);
  return {
    text,
    // A text that is no longer JSON is stored as it is.
    stored: (changed) =>
      withEnds(findJsonSyntaxError(changed) === undefined ? restoreJsonWhitespace(plain, text, changed) : changed),
  };
}
