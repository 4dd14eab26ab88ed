/** The values with which Go templates compute. A string holds bytes that are not UTF-8 as in `bytesToArgument`. */
import { OperationError } from '../base/operation-error.ts';
import type { JsonTree } from '../decode/json-text.ts';
import { formatJsonTree } from './output-template.ts';

/** JSON, or `undefined` for a missing field. */
export type TemplateValue = JsonTree | undefined;

/** The error for a value that a function cannot use. Its text must not contain the value, which may be a secret. */
export function templateError(text: string): OperationError {
  return new OperationError('failed', text);
}

/** As in Go: missing, zero and empty values are false. */
export function isTemplateTruthy(v: TemplateValue): boolean {
  if (v instanceof Map) return v.size > 0;
  return Array.isArray(v) ? v.length > 0 : Boolean(v);
}

export function formatTemplateValue(v: TemplateValue): string {
  return v === undefined || v === null ? '<no value>' : formatJsonTree(v);
}
