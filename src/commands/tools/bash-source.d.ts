/** The bundlers embed a bash file as text. */
declare module '*.bash' {
  const text: string;
  export default text;
}
