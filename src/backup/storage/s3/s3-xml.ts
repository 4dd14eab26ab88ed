/**
 * A minimal XML reader for S3 responses. Their elements have no relevant attributes and do not contain elements of the
 * same name. Text may contain entities.
 */

/** Returns the inner XML of all elements with this name. */
export function findXmlElements(xml: string, name: string): string[] {
  return [...xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, 'gs'))].map((m) => m[1] as string);
}

/** Returns the text of the first element with this name; empty if there is none. */
export function xmlElementText(xml: string, name: string): string {
  const start = xml.indexOf(`<${name}>`);
  const end = start < 0 ? -1 : xml.indexOf(`</${name}>`, start);
  return end < 0 ? '' : unescapeXml(xml.slice(start + name.length + 2, end));
}

/** Name of the root element; empty if the text is not XML. */
export function xmlRootName(xml: string): string {
  return /^\uFEFF?(?:\s|<\?.*?\?>|<!--.*?-->)*<([\w-]+)[\s/>]/s.exec(xml)?.[1] ?? '';
}

const entities: Readonly<Partial<Record<string, string>>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

function unescapeXml(xml: string): string {
  if (!xml.includes('&')) return xml;
  return xml.replace(/&(?:#(\d+)|#x([0-9a-f]+)|(\w+));/gi, (all: string, decimal?: string, hex?: string, name = '') => {
    if (decimal === undefined && hex === undefined) return entities[name] ?? all;
    const code = decimal === undefined ? parseInt(hex ?? '', 16) : parseInt(decimal, 10);
    return code <= 0x10ffff ? String.fromCodePoint(code) : all;
  });
}

export function escapeXml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
}
