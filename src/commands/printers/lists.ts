/** Converts all lists to rows, for formats that print tables. */
import { enumName } from '../../api/enum-name.ts';
import { Permission_Type as PermissionType } from '../../api/gen/authpb.ts';
import { AlarmType, type ResponseOp } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { type Cell, usualColumns, valueCells } from './columns.ts';
import type { Format } from './kinds.ts';
import type { PrintOptions } from './printer.ts';
import { hex16 } from './simple.ts';
import { tables } from './table.ts';

/** @param isContinued  the rows follow others with the same header */
export type DrawRows = (header: readonly string[], rows: readonly (readonly Cell[])[], isContinued?: boolean) => void;

export interface ListOptions extends Pick<PrintOptions, 'decode' | 'pairColumns'> {
  /** Prints sizes as numbers of bytes, and columns by their names, for programs. */
  readonly exact: boolean;
}

export function lists(draw: DrawRows, { exact, decode, pairColumns = usualColumns }: ListOptions): Format {
  const head = pairColumns.map(({ name, title }) => (exact ? name : title));
  const shown = valueCells(decode);
  const cells = (kv: KeyValue): Cell[] => pairColumns.map(({ cell }) => cell(kv, shown));
  /** A row for each pair of a response, or one without a pair. */
  const responseRows = ({ responsePut, responseRange, responseDeleteRange }: ResponseOp): Cell[][] => {
    const request = responsePut !== undefined ? 'put' : responseRange !== undefined ? 'get' : 'del';
    const kvs = responseRange?.kvs ?? responseDeleteRange?.prevKvs ?? (responsePut?.prevKv === undefined ? [] : [responsePut.prevKv]);
    return (kvs.length === 0 ? [head.map(() => '')] : kvs.map(cells)).map((row) => [request, ...row]);
  };
  const names = (title: string, list: readonly string[]): void =>
    draw(
      [title],
      list.map((name) => [name]),
    );
  return {
    ...tables((header, rows) => draw(header, rows), exact ? String : undefined),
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
        r.leases.map((l) => hex16(l.ID)),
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
