/** Helpers that render comments and declarations as Markdown. */
import ts from 'typescript';

export const code = (text) => `\`\`\`ts\n${text}\n\`\`\``;
/** The anchor that GitHub gives a heading. */
export const anchor = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
/** Escapes text for one cell of a Markdown table. */
export const cell = (text) => text.replace(/\s+/g, ' ').replaceAll('|', '\\|');

/** The text of the last comment before a node, without comment markers. */
export function commentOf(node) {
  if (node === undefined || ts.isSourceFile(node)) return undefined;
  const { text } = node.getSourceFile();
  const range = (ts.getLeadingCommentRanges(text, node.getFullStart()) ?? [])
    .filter((r) => text.startsWith('/**', r.pos))
    .at(-1);
  if (range === undefined) return undefined;
  return text
    .slice(range.pos + 3, range.end - 2)
    .replace(/^[ \t]*\* ?/gm, '')
    .trim();
}

/** The comment of one member of a union type, which precedes the member's `|`. */
export function partComment(union, part) {
  const before = union.types[union.types.indexOf(part) - 1]?.end ?? union.getFullStart();
  const text = union.getSourceFile().text.slice(before, part.getStart());
  return /\/\*\*([\s\S]*?)\*\//
    .exec(text)?.[1]
    ?.replace(/^[ \t]*\* ?/gm, '')
    .trim();
}

export const isInternal = (node) => /@internal\b/.test(commentOf(node) ?? '');

/** Whether a class member is hidden from users of the class. */
export function isHidden(node) {
  const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
  return (
    (ts.getCombinedModifierFlags(node) & hidden) !== 0 ||
    node.name?.kind === ts.SyntaxKind.PrivateIdentifier ||
    isInternal(node)
  );
}

/** The source text of a type, without the `| undefined` of optional fields. */
export function typeText(type) {
  const text = type.getText().replace(/\/\*[\s\S]*?\*\/\s*|\s\/\/.*/g, '');
  return (type.parent.questionToken === undefined ? text : text.replace(/ \| undefined$/, ''))
    .replace(/\s+/g, ' ')
    .replace(/^\| /, '');
}

/** Paragraphs of a comment. A paragraph that is indented by two spaces is an example; tags become sentences. */
export function markdown(comment) {
  const [about, ...tags] = comment.replace(/\s*@internal\b/, '').split(/(?:^|\s)@(?=(?:param|returns|throws)\b)/);
  const blocks = [];
  let last;
  for (const line of about.split('\n')) {
    if (line.trim() === '') {
      // An example continues after an empty line, a paragraph does not.
      if (last?.isCode) last.lines.push('');
      else last = undefined;
      continue;
    }
    // An indented line within a paragraph continues a list item.
    const isCode = line.startsWith('  ') && last?.isCode !== false;
    if (last?.isCode !== isCode) blocks.push((last = { isCode, lines: [] }));
    last.lines.push(isCode ? line.slice(2) : line);
  }
  const texts = blocks.map(({ isCode, lines }) => (isCode ? code(lines.join('\n').trimEnd()) : lines.join('\n')));
  return [...texts, ...tags.map(tagSentence)];
}

function tagSentence(tag) {
  const [, kind, rest] = /^(\w+)\s+([\s\S]*)/.exec(tag) ?? [];
  const line = (rest ?? '').replace(/\s+/g, ' ').trim();
  const words = {
    throws: `Throws ${line}`,
    returns: `Returns ${line}`,
    param: line.replace(/^(\w+)\s+/, '`$1`: '),
  };
  return words[kind].replace(/([^.])$/, '$1.');
}
