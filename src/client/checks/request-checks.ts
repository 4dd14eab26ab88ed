/**
 * Finds the parts of a hand-written request that its encoder would drop. For a transaction that is an error, since it
 * would succeed without a condition or an operation.
 */
import { Compare, type RequestOp } from '../../api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import { checkArgumentCount, ignoredError } from './ignored-arguments.ts';
import { callOptionSchema, checkOptionNames, checkOptions } from '../known-options.ts';
import { describeType, typeTag } from './type-names.ts';

type Fields = Readonly<Record<string, unknown>>;
type Codec = { create(): unknown };

const txnForm = 'client.txn().if(...conditions).then(...operations).commit()';
const callForm = 'client.call(method, request, { timeoutMs, signal })';
const operationKinds: readonly (keyof RequestOp)[] = ['requestRange', 'requestPut', 'requestDeleteRange', 'requestTxn'];
/** Options of the client's own methods, which a request does not have, and the field that has their effect. */
const optionFields: ReadonlyMap<string, string> = new Map(
  Object.entries({
    prefix: 'rangeEnd',
    end: 'rangeEnd',
    fromKey: 'rangeEnd',
    sort: 'sortOrder',
    ttl: 'lease',
    timeoutMs: '',
    signal: '',
  }),
);

/** Excludes arrays, promises and a `Txn`, which also has `then`. */
const isMessage = (value: unknown): value is Fields =>
  (value as object | null)?.constructor === Object ||
  (typeTag(value) === 'Object' && typeof (value as Fields)['then'] !== 'function');

function wrongPartError(expected: string, value: unknown): TypeError {
  const given = typeof value === 'object' ? describeType(value) : typeof value;
  return new TypeError(
    `a transaction takes values created by compare and op, not ${given} in place of ${expected}; write ${txnForm}`,
  );
}

const isZero = (value: unknown): boolean => value === 0 || value === 0n || value === '0';

/** A name in place of an enum's number is encoded as 0, which is right only for `namesOfZero`. */
const isLostName = (value: unknown, namesOfZero: RegExp): boolean =>
  Number.isNaN(Number(value)) && !namesOfZero.test(String(value));

/** @throws TypeError */
export function checkCondition(condition: unknown): void {
  if (!isMessage(condition) || (condition['key'] === undefined && condition['target'] === undefined))
    throw wrongPartError('a condition', condition);
  const { target = 0, result = 0, version, value, modRevision, createRevision, lease } = condition;
  // Compared with 0, the version and both revisions all tell whether the key exists.
  const targetNames = [createRevision, modRevision].some(isZero) ? /^(version|create|mod)$/i : /^version$/i;
  const hasName = isLostName(target, targetNames) || isLostName(result, /^(equal|=+)$/i);
  // The default target is the version.
  const lacksTarget =
    condition['target'] === undefined &&
    version === undefined &&
    Boolean(value || modRevision || createRevision || lease);
  if (hasName || lacksTarget || findDroppedField(Compare, condition) !== undefined)
    throw new TypeError("a condition has fields that would be lost; create it as in compare.value(key, '=', value)");
}

/** @throws TypeError */
export function checkOperation(operation: unknown): void {
  const kinds = isMessage(operation) ? operationKinds.filter((kind) => operation[kind] !== undefined) : [];
  if (kinds.length !== 1) throw wrongPartError('one operation', operation);
  if (kinds[0] === 'requestTxn') checkTxnRequest((operation as Fields)['requestTxn']);
}

function checkTxnRequest(request: unknown): void {
  if (!isMessage(request)) throw wrongPartError('{ compare, success, failure }', request);
  for (const [name, parts] of Object.entries(request)) {
    if (typeof parts !== 'object' || parts === null) continue;
    if (name === 'compare' || name === 'success' || name === 'failure') {
      if (!(Symbol.iterator in parts)) throw wrongPartError(`an array as ${name}`, parts);
      // An empty message loses nothing, and gets the server's error.
      for (const part of Array.isArray(parts) ? parts : [])
        if (!isEmptyMessage(part)) (name === 'compare' ? checkCondition : checkOperation)(part);
    } else if ([parts].flat().some(isTxnPart))
      throw new TypeError(`a transaction has the fields compare, success and failure, not ${JSON.stringify(name)}`);
  }
}

function isEmptyMessage(value: unknown): boolean {
  if (!isMessage(value)) return false;
  for (const name in value) if (value[name] !== undefined) return false;
  return true;
}

const isTxnPart = (value: unknown): boolean =>
  isMessage(value) && ('key' in value || operationKinds.some((kind) => kind in value));

/** `client.txn` has no parameters. @throws TypeError for anything that may hold conditions or operations */
export function checkTxnArguments(args: ArrayLike<unknown>): void {
  const isHarmless = (value: unknown): boolean =>
    isMessage(value)
      ? Object.entries(value).every(
          ([name, field]) => name in callOptionSchema || (name !== 'key' && Object(field) !== field),
        )
      : Object(value) !== value && typeof value !== 'string';
  if (!Array.from(args).every(isHarmless)) throw new TypeError(`txn takes no arguments; write ${txnForm}`);
  checkArgumentCount(args, 0, 'client.txn().commit({ timeoutMs, signal })');
}

/** Checks the options of `client.call`. They may contain those of `get` or `put`, which pass theirs on. */
export function checkCallOptions(given: object, args: ArrayLike<unknown>): void {
  const options = checkOptions(given, args, 2, callForm);
  if (!isMessage(options) || 'timeout' in options || 'deadline' in options)
    checkOptionNames(options, callOptionSchema, callForm);
}

/** Checks the request of `client.call`. @throws TypeError */
export function checkRequest(method: MethodDef, request: unknown): void {
  if (method.path === KV.txn.path) checkTxnRequest(request);
  if (!isMessage(request)) {
    if (request !== undefined && request !== null)
      throw ignoredError(`the request, ${describeType(request)}`, callForm);
    return;
  }
  const dropped = findDroppedField(method.request, request);
  if (dropped === undefined) return;
  const fields = [...fieldNames(method.request)].join(', ');
  throw ignoredError(`the field ${dropped} of a ${method.name} request`, `client.call(method, { ${fields} }, options)`);
}

const knownFields = new WeakMap<Codec, ReadonlySet<string>>();

function fieldNames(codec: Codec): ReadonlySet<string> {
  let names = knownFields.get(codec);
  // The codec of a program's own method may only be able to encode.
  if (names === undefined) knownFields.set(codec, (names = new Set(Object.keys(codec.create?.() ?? {}))));
  return names;
}

/**
 * Finds an option, or another spelling of a field, such as `range_end`. Other unknown fields are harmless: programs pass
 * a response or a key-value pair as a request.
 */
function findDroppedField(codec: Codec, message: Fields): string | undefined {
  const known = fieldNames(codec);
  for (const name in message) {
    if (known.has(name) || message[name] === undefined || message[name] === 0) continue;
    const plain = name.replaceAll('_', '').toLowerCase();
    const meant = [...known].find((field) => field.toLowerCase() === plain) ?? optionFields.get(name);
    if (meant !== undefined && message[meant] === undefined) return name;
  }
  return undefined;
}
