/**
 * Decoded values reach templates and JSONPath as JSON text. What JSON cannot say travels in fields with these names,
 * which `template/decoded-fields.ts` removes again. Unicode reserves their first character for internal use.
 */
export const templateMarkPrefix = '\ufdd1tsetcd:';

export const templateMarks = {
  /** In a protobuf message: the omitted fields that have a default. */
  defaults: `${templateMarkPrefix}defaults`,
  /** In a response: begins the name of a field that is omitted, because it is zero or empty. */
  omittedField: `${templateMarkPrefix}omitted:`,
  /** In a key-value pair without a value: the protobuf message that no bytes stand for. */
  emptyMessage: `${templateMarkPrefix}empty`,
  /** The only field of an object that stands for a value guessed to be YAML: its stored text and its content. */
  guessedYaml: `${templateMarkPrefix}yaml`,
} as const;
