import type { DisplayDecoder } from '../../decode/values.ts';
import type { KeyValueColumn } from './columns.ts';

export interface PrintOptions {
  /** The language that reads the JSON, if it is not printed itself. */
  readonly reader?: 'template' | 'jsonpath' | undefined;
  readonly hex: boolean;
  /** Values without their keys. */
  readonly valueOnly: boolean;
  /** Prints valid UTF-8 as text in JSON. */
  readonly utf8: boolean;
  /** The terminal's width, to which tables are fitted; undefined: any width. */
  readonly columns?: number | undefined;
  /** Whether the `simple` format names its columns. */
  readonly headings?: boolean | undefined;
  /** Prints a table that may be longer than the terminal. */
  readonly page: (text: string) => void;
  /** Decodes the value of a key; returns undefined to show it unchanged. */
  readonly decode?: DisplayDecoder | undefined;
  /** The selected columns, for formats that have columns. */
  readonly pairColumns?: readonly KeyValueColumn[] | undefined;
}
