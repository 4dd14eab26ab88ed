/**
 * Go's `fmt.Sprintf` with the verbs d, f, q, s, t, v and x. Where Go would print a complaint such as `%!d(bool=true)`,
 * this fails. Since stored values are strings, it converts between numbers and strings as the verb requires.
 */
import { asBuffer } from '../base/bytes.ts';
import { argumentToBytes, quote } from '../base/text/quote.ts';
import { describeValue, formatTemplateValue, templateError, type TemplateValue } from './template-value.ts';

const widthMax = 1000;
/** The limit of `toFixed`. */
const decimalsMax = 100;

interface Directive {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  readonly verb: string;
}

/** @throws OperationError */
export function sprintf(format: string, values: readonly TemplateValue[]): string {
  let next = 0;
  const result = format.replace(
    /%([-0+]*)(\d*)(?:\.(\d*))?(.?)/gsu,
    (all, flags: string, width: string, digits: string | undefined, verb: string) => {
      if (verb === '%' || all === '%') return '%';
      if (!/[dfqstvx]/.test(verb) || Number(width) > widthMax) throw templateError(`printf does not support ${all}`);
      if (next === values.length) throw templateError(`the value for ${all} of printf is missing`);
      const precision = digits === undefined ? undefined : Number(digits);
      const value = values[next++];
      const text = formatValue(value, { flags, width: Number(width), precision, verb });
      if (text === undefined) throw templateError(`printf cannot format ${describeValue(value)} with ${all}`);
      return text;
    },
  );
  if (next < values.length) throw templateError(`printf has ${values.length} values, but its format uses ${next}`);
  return result;
}

function formatValue(value: TemplateValue, directive: Directive): string | undefined {
  const { flags, precision, verb } = directive;
  const text = formatTemplateValue(value);
  const isMissing = value === undefined || value === null;
  const isInteger = /^-?\d+$/.test(text);
  const cut = precision === undefined || typeof value === 'boolean' ? text : [...text].slice(0, precision).join('');
  switch (verb) {
    case 'd':
      if (isInteger) return formatInteger(text, directive);
      // Stored numbers may be empty, or have a line end, a fraction or a unit. They are printed as they are.
      return isMissing || /^\s*([-+]?\.?\d|$)/.test(text) ? padLoosely(value, directive) : undefined;
    case 'f':
      if (text.trim() === '') return formatFloat(0, { ...directive, flags: flags.replaceAll('+', '') });
      return formatFloat(isMissing ? 0 : Number(text), directive);
    case 'q':
      return flags.includes('+') && /[^\0-\x7f]/.test(cut) ? undefined : pad(quote(cut), directive);
    case 't':
      return isMissing || /^\s*(true|false|yes|no|on|off|[01]|)\s*$/i.test(text) ? pad(text, directive) : undefined;
    case 'x':
      if (typeof value === 'string')
        return pad(asBuffer(argumentToBytes(value)).toString('hex', 0, precision), directive);
      return isInteger || isMissing ? formatInteger(BigInt(isMissing ? 0 : text).toString(16), directive) : undefined;
    default: {
      if (typeof value !== 'number' && typeof value !== 'bigint') return pad(cut, directive);
      if (precision !== undefined && !(isInteger && verb === 'v')) return undefined;
      return formatInteger(text, { ...directive, flags: flags.replaceAll('+', '') });
    }
  }
}

function padLoosely(value: TemplateValue, directive: Directive): string {
  const sign = directive.flags.includes('+') && typeof value === 'number' && value > 0 ? '+' : '';
  return pad(sign + formatTemplateValue(value), directive);
}

/** The precision of an integer is its minimum number of digits. */
function formatInteger(text: string, directive: Directive): string | undefined {
  const { precision, flags, width } = directive;
  if (precision === undefined) return padNumber(text, directive);
  if (precision > widthMax) return undefined;
  if (precision === 0 && text === '0') return ' '.repeat(width);
  return padNumber(
    text.replace(/\w+/, (digits) => digits.padStart(precision, '0')),
    { ...directive, flags: flags.replaceAll('0', '') },
  );
}

function formatFloat(value: number, directive: Directive): string | undefined {
  const { precision = 6 } = directive;
  // From 1e21 on, `toFixed` prints an exponent.
  if (!(Math.abs(value) < 1e21) || precision >= decimalsMax) return undefined;
  // Go rounds a tie to the even digit, and `toFixed` away from zero.
  const exact = value.toFixed(decimalsMax);
  const truncated = exact.slice(0, precision - decimalsMax).replace(/\.$/, '');
  const isEvenTie = /^50*$/.test(exact.slice(precision - decimalsMax)) && /[02468]$/.test(truncated);
  return padNumber(isEvenTie ? truncated : value.toFixed(precision), directive);
}

/** Zeros go between the sign and the digits. */
function padNumber(text: string, directive: Directive): string {
  const { flags, width } = directive;
  const sign = text.startsWith('-') ? '-' : flags.includes('+') ? '+' : '';
  const digitsMin = flags.includes('0') && !flags.includes('-') ? width - sign.length : 0;
  return pad(sign + text.replace(/^-/, '').padStart(digitsMin, '0'), directive);
}

function pad(text: string, { flags, width }: Directive): string {
  const missing = width === 0 ? 0 : Math.max(0, width - [...text].length);
  return flags.includes('-') ? text + ' '.repeat(missing) : (flags.includes('0') ? '0' : ' ').repeat(missing) + text;
}
