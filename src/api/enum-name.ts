/**
 * Returns the name of a value in a generated protobuf enum, such as `NOSPACE` in `AlarmType`, or the number as text if
 * the value has no name.
 */
export function enumName(values: Readonly<Record<string, number>>, value: number): string {
  for (const name in values) if (values[name] === value) return name;
  return String(value);
}
