/** Fits help texts into a terminal. */

/** In a narrower terminal, wrapping would not make a text readable. */
const columnsMin = 20;

function fill(line: string, word: RegExp, columns: number, continuation: string): string[] {
  const [indent = ''] = /^ */.exec(line) ?? [];
  const lines: string[] = [];
  let current = '';
  for (const [text] of line.matchAll(word))
    if (current === '' || current.length + text.length <= columns) current += text;
    else {
      lines.push(current);
      current = indent + continuation + text.trimStart();
    }
  return [...lines, current];
}

/** Wraps long lines at spaces. They keep their indentation, and a comment stays one. */
export function wrapText(text: string, columns: number): string {
  if (columns < columnsMin) return text;
  const wrap = (line: string): string[] => fill(line, / *[^ ]+/g, columns, /^ *# /.test(line) ? '# ' : '');
  return text
    .split('\n')
    .flatMap((line) => (line.length <= columns ? line : wrap(line)))
    .join('\n');
}

/** Wraps a shell command between its words, so that it can still be pasted. */
export function wrapCommand(line: string, columns: number): string {
  if (columns < columnsMin || line.length <= columns) return line;
  return fill(line, / *(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ ])+/g, columns - ' \\'.length, '  ').join(' \\\n');
}
