import { AlthingError } from '../../core/contracts/errors.ts'

/** The unchecked fields of one event in a history file. Each function here checks one, and names the line in errors. */
export type Fields = Readonly<Record<string, unknown>>

export function oneOf<const T extends string>(
  fields: Fields,
  field: string,
  allowed: readonly T[],
  line: number,
): T {
  const value = fields[field]
  for (const choice of allowed) if (choice === value) return choice
  throw wrong(line, field, mustBe(value, allowed.map((choice) => `"${choice}"`).join(' or ')))
}

export function text(fields: Fields, field: string, line: number): string {
  const value = fields[field]
  if (typeof value === 'string' && value !== '') return value
  throw wrong(line, field, mustBe(value, 'a non-empty string'))
}

export function name(fields: Fields, field: string, line: number): string {
  const value = optionalName(fields, field, line)
  if (value !== undefined) return value
  throw wrong(line, field, mustBe(undefined, 'a string or a number'))
}

export function optionalName(fields: Fields, field: string, line: number): string | undefined {
  const value = fields[field]
  if (value === undefined || value === null) return undefined
  if (typeof value === 'string') return value
  if (typeof value === 'number' && Number.isFinite(value)) return String(value)
  throw wrong(line, field, mustBe(value, 'a string or a number'))
}

export function mustBe(value: unknown, allowed: string): string {
  return value === undefined
    ? `is missing; it must be ${allowed}`
    : `is ${show(value)}, but must be ${allowed}`
}

export function wrong(line: number, field: string, problem: string): AlthingError {
  return new AlthingError('invalid-argument', `line ${line}: field ${field} ${problem}`, {
    details: { line, field },
  })
}

export function tooLarge(where: string, what: string, limit: number): AlthingError {
  return new AlthingError('too-large', `${where}: ${what} than the limit of ${limit}`, { details: { limit } })
}

export function show(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'an array' : 'an object'
  return shorten(JSON.stringify(value) ?? String(value))
}

export function shorten(message: string): string {
  return message.length > 80 ? `${message.slice(0, 77)}...` : message
}
