/** The values with which Go templates compute. A string holds bytes that are not UTF-8 as in `bytesToArgument`. */
import { OperationError } from '../base/operation-error.ts';
import { quote } from '../base/text/quote.ts';
import type { JsonTree } from '../decode/json-text.ts';
import { orStoredText } from './decoded-fields.ts';
import { formatJsonTree } from './output-template.ts';

/** JSON, or `undefined` for a missing field. */
export type TemplateValue = JsonTree | undefined;

/** The error for a value that a function cannot use. Its text quotes only values that were meant as numbers or lists, since others may be secrets. */
export function templateError(text: string): OperationError {
  return new OperationError('failed', text);
}

/** As in Go: missing, zero and empty values are false. */
export function isTemplateTruthy(v: TemplateValue): boolean {
  if (v instanceof Map) return v.size > 0;
  return Array.isArray(v) ? v.length > 0 : Boolean(v);
}

export function formatTemplateValue(v: TemplateValue): string {
  return v === undefined || v === null ? '<no value>' : formatJsonTree(orStoredText(v));
}

const describedLengthMax = 60;

export const shorten = (text: string): string =>
  text.length > describedLengthMax ? `${text.slice(0, describedLengthMax)}...` : text;

/** A value for an error message. */
export const describeValue = (v: TemplateValue): string =>
  v instanceof Map || Array.isArray(v)
    ? v instanceof Map
      ? 'an object'
      : 'a list'
    : typeof v === 'string'
      ? quote(shorten(v))
      : formatTemplateValue(v);
