/**
 * The console's HTML page as one string, with its scripts and styles inlined. `scripts/build.mjs` builds it from
 * `page/`.
 */
declare module '*/page.html' {
  const text: string;
  export default text;
}
