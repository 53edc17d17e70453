import { invalidArgument } from './errors.ts'

/** Whether the value is an integer from `min` to `max`, inclusive. */
export function isWholeNumber(value: unknown, min = 0, max = Number.MAX_SAFE_INTEGER): value is number {
  return Number.isInteger(value) && (value as number) >= min && (value as number) <= max
}

/** Checks an option or argument. Throws `invalid-argument` with the field, the value and the bounds. */
export function wholeNumber(
  field: string,
  value: unknown,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number {
  if (isWholeNumber(value, min, max)) return value
  const maxShows = max < Number.MAX_SAFE_INTEGER || (typeof value === 'number' && value > max)
  throw invalidArgument(field, value, `a whole number from ${min}${maxShows ? ` to ${max}` : ''}`)
}
