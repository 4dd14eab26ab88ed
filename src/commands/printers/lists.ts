/** Converts list responses to rows, for the output formats that print tables. */
import { enumName } from '../../api/enum-name.ts';
import { Permission_Type as PermissionType } from '../../api/gen/authpb.ts';
import { AlarmType, type ResponseOp } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { type TableCell, defaultColumns, createValueCellFormatter } from './columns.ts';
import type { OutputFormat } from './response-kinds.ts';
import { createEtcdctlTableFormat } from './table.ts';
import type { PrintOptions } from './print-options.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';

/** @param isContinued  true if these rows continue an earlier call's table, which has the same header */
export type RowPrinter = (
  header: readonly string[],
  rows: readonly (readonly TableCell[])[],
  isContinued?: boolean,
) => void;

export interface ListFormatOptions extends Pick<PrintOptions, 'decode' | 'pairColumns'> {
  /** Machine-readable output: sizes are plain byte counts, and the header has column names instead of titles. */
  readonly exact: boolean;
}

export function createListFormat(
  draw: RowPrinter,
  { exact, decode, pairColumns = defaultColumns }: ListFormatOptions,
): OutputFormat {
  const head = pairColumns.map(({ name, title }) => (exact ? name : title));
  const shown = createValueCellFormatter(decode);
  const cells = (kv: KeyValue): TableCell[] => pairColumns.map(({ cell }) => cell(kv, shown));
  /** One row for each key-value pair of a response, or a single row if there are none. */
  const responseRows = ({ responsePut, responseRange, responseDeleteRange }: ResponseOp): TableCell[][] => {
    const request = responsePut !== undefined ? 'put' : responseRange !== undefined ? 'get' : 'del';
    const kvs =
      responseRange?.kvs ??
      responseDeleteRange?.prevKvs ??
      (responsePut?.prevKv === undefined ? [] : [responsePut.prevKv]);
    return (kvs.length === 0 ? [head.map(() => '')] : kvs.map(cells)).map((row) => [request, ...row]);
  };
  const names = (title: string, list: readonly string[]): void =>
    draw(
      [title],
      list.map((name) => [name]),
    );
  return {
    ...createEtcdctlTableFormat((header, rows) => draw(header, rows), exact ? String : undefined),
    rows: ({ header, rows, isContinued }) => draw(header, rows, isContinued),
    put: (r) => (r.prevKv === undefined ? names('result', ['OK']) : draw(head, [cells(r.prevKv)])),
    del: (r) => (r.prevKvs.length > 0 ? draw(head, r.prevKvs.map(cells)) : draw(['deleted'], [[String(r.deleted)]])),
    txn: ({ succeeded, responses }) => {
      const rows = responses.length === 0 ? [['', ...head.map(() => '')]] : responses.flatMap(responseRows);
      draw(
        ['result', 'request', ...head],
        rows.map((row) => [succeeded ? 'SUCCESS' : 'FAILURE', ...row]),
      );
    },
    leases: (r) =>
      names(
        'lease',
        r.leases.map((l) => formatPaddedHexId(l.ID)),
      ),
    alarm: (r) =>
      draw(
        ['member', 'alarm'],
        r.alarms.map((a) => [a.memberID.toString(16), enumName(AlarmType, a.alarm)]),
      ),
    roleGet: ({ response: r }) =>
      draw(
        ['permission', 'key', 'range end'],
        r.perm.map((p) => [enumName(PermissionType, p.permType).toLowerCase(), p.key, p.rangeEnd]),
      ),
    roleList: (r) => names('role', r.roles),
    userGet: ({ user, response }) => draw(['user', 'roles'], [[user, response.roles.join(', ')]]),
    userList: (r) => names('user', r.users),
    authStatus: (r) => draw(['enabled', 'auth revision'], [[String(r.enabled), String(r.authRevision)]]),
  };
}
