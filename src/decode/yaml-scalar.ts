/**
 * Writes strings so that YAML 1.2, YAML 1.1 (PyYAML) and the parser of Helm and kubectl all read them unchanged. Scripts
 * search the output, so a string is quoted only if one of these needs it.
 */

const nullOrBoolean =
  /^(?:|~|[Nn]ull|NULL|[Tt]rue|TRUE|[Ff]alse|FALSE|[YyNn]|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$/;
/** The other types of YAML 1.1: infinity and NaN, integers, fractions, base 60, dates, times, and two special keys. */
const yaml11Types = [
  /^(?:[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))$/,
  /^[-+]?0(?:b[01_]+|x[\da-fA-F_]+)$/,
  /^\.(?:\d[\d_]*(?:[eE][-+]\d+)?|\d(?:_?\d)*[eE][-+]?\d(?:_?\d)*)$/,
  /^[-+]?(?:[1-9][\d_]*(?::[0-5]?\d)+|\d[\d_]*(?::[0-5]?\d)+\.[\d_]*)$/,
  /^\d{4}-\d\d-\d\d$/,
  /^\d{4}-\d\d?-\d\d?(?:[Tt]|[ \t]+)\d\d?:\d\d:\d\d(?:\.\d*)?(?:[ \t]*(?:Z|[-+]\d\d?(?::\d\d)?))?$/,
  /^(?:<<|=)$/,
];
/** What Go reads as a number, after a digit or sign, once it has removed all underscores. This includes YAML 1.2's. */
const goNumber = /^(?:[-+]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?|0x[\da-f]+|0o[0-7]+|0b[01]+)|0b[-+][01]+)$/i;

/** Whether some parser reads this text, without quotes, as another type than a string. */
export function hasImplicitType(text: string): boolean {
  if (!/^[-+.\d<=]/.test(text)) return nullOrBoolean.test(text);
  if (!text.startsWith('.') && goNumber.test(text.replaceAll('_', ''))) return true;
  return yaml11Types.some((type) => type.test(text));
}

/** Characters that need an escape: parsers refuse them, or disagree on whether they are line breaks or spaces. */
const unprintable = /[\0-\x08\x0b-\x1f\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff\p{Cs}]/u;
/** One-line texts that would be read as syntax, or lose a space. PyYAML accepts no tab outside quotes and blocks. */
const hasSyntax = /^[ !"#%&'*,>@[\]`{|}]|^[-?](?: |$)|: | #|[ :]$|\t/;
/** Texts of several lines whose first or last whitespace would not survive in a block. */
const unfitForBlock = /^\n*\t|\n[ \t]+$/;
const documentMarker = /^(?:---|\.\.\.)/;

const shortEscapes: Readonly<Record<string, string>> = { '00': '0', '07': 'a', '0b': 'v', '1b': 'e' };

export function doubleQuote(text: string): string {
  return JSON.stringify(text).replace(
    /\\u00(..)|\\.| (?=\\n)|[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]/g,
    (found, control: string | undefined) => {
      if (control !== undefined) return `\\${shortEscapes[control] ?? `x${control}`}`;
      if (found.startsWith('\\')) return found;
      return found === ' ' ? '\\ ' : `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`;
    },
  );
}

const needsEscapes = (text: string): boolean => unprintable.test(text) || text.trim() === '';

function formatLine(text: string, startsLine: boolean): string {
  if (!hasSyntax.test(text) && !hasImplicitType(text) && !(startsLine && documentMarker.test(text))) return text;
  return text.includes('"') && !text.includes("'") ? `'${text}'` : doubleQuote(text);
}

/** @param startsLine  whether the key is written in the first column */
export function formatYamlKey(text: string, startsLine: boolean): string {
  // PyYAML gives `=` a type only as a value.
  if (text === '=') return text;
  return needsEscapes(text) || text.includes('\n') ? doubleQuote(text) : formatLine(text, startsLine);
}

/** @param indent  the indentation of a block's lines; empty if the string is the whole document */
export function formatYamlString(text: string, indent: string): string {
  if (needsEscapes(text)) return doubleQuote(text);
  if (!text.includes('\n')) return formatLine(text, indent === '');
  if (unfitForBlock.test(text)) return doubleQuote(text);
  const startsWithSpace = /^\n* /.test(text);
  // Parsers disagree on what an explicit indentation means outside a collection.
  if (startsWithSpace && indent === '') return doubleQuote(text);
  const body = text.endsWith('\n') ? text.slice(0, -1) : text;
  const endsInBlankLine = /^[ \t]*$/.test(body.slice(body.lastIndexOf('\n') + 1));
  const chomping = body === text ? '-' : endsInBlankLine ? '+' : '';
  const lineStart = `\n${indent || '  '}`;
  return `|${startsWithSpace ? '2' : ''}${chomping}${lineStart}${body.replace(/\n(?=[^\n])/g, lineStart)}`;
}
