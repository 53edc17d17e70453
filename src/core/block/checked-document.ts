// Validates a request body against a zod schema, and words the errors for people.
import type { z } from 'zod'
import { AlthingError } from '../contracts/errors.ts'

type Issue = z.core.$ZodIssue

const kinds: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  int: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
}
/** Values and names in a message are cut to this many characters. */
const maxShown = 60
const maxMistakes = 5
const maxNames = 5

/** In a document with more values, only the first mistake is reported: finding mistakes is expensive. */
const maxValues = 2_000
/** In a list that is too long, only this many items are checked. */
const checkedItems = 3

const untilFirstMistake: z.core.ParseContextInternal<Issue> = { abortEarly: true }

/**
 * Returns the parsed document. `where` names it in errors, such as `body`. Throws `invalid-argument` with the first
 * few mistakes (`then[3].op is "set", but must be put, delete or get`), or `too-large` for a list that is too long.
 */
export function checkedDocument<T>(where: string, schema: z.ZodType<T>, document: unknown): T {
  const result = schema.safeParse(document, untilFirstMistake)
  if (result.success) return result.data
  const [first] = result.error.issues
  if (first?.code !== 'too_big' || first.origin !== 'array') {
    const issues = isShort(document) ? allIssues(schema, document) : [first as Issue]
    throw refusal('invalid-argument', where, document, issues)
  }
  const others = allIssues(schema, withShortLists(document)).filter(({ code }) => code !== 'too_big')
  throw refusal('too-large', where, document, [first, ...others])
}

function refusal(
  code: 'invalid-argument' | 'too-large',
  where: string,
  document: unknown,
  issues: readonly Issue[],
): AlthingError {
  const [first] = issues
  const mistakes = issues.slice(0, maxMistakes).map((issue) => mistake(`the ${where}`, document, issue))
  const omitted = issues.length - mistakes.length
  const limit = first?.code === 'too_big' && code === 'too-large' ? { limit: Number(first.maximum) } : {}
  return new AlthingError(code, `${mistakes.join('; ')}${omitted > 0 ? `; and ${omitted} more` : ''}`, {
    outcome: 'none',
    details: { field: cut((first?.path ?? []).join('.')) || where, ...limit },
  })
}

function allIssues(schema: z.ZodType, document: unknown): readonly Issue[] {
  return schema.safeParse(document).error?.issues ?? []
}

function isShort(document: unknown): boolean {
  let left = maxValues
  const count = (value: unknown): boolean =>
    --left >= 0 && (typeof value !== 'object' || value === null || Object.values(value).every(count))
  return count(document)
}

/** Keeps only the first items of each list. A mistake in those is often in all, and so worth reporting. */
function withShortLists(document: unknown): unknown {
  const fields = Object.entries(document as object).map(([name, value]: [string, unknown]) => [
    name,
    Array.isArray(value) ? value.slice(0, checkedItems) : value,
  ])
  return Object.fromEntries(fields)
}

function mistake(whole: string, document: unknown, issue: Issue): string {
  const place = pathText(issue.path) || whole
  if (issue.code === 'unrecognized_keys') return `${place} has ${unknownNames(issue.keys)}`
  const given = issue.path.reduce<unknown>(
    (value, step) => (value as Record<PropertyKey, unknown>)[step],
    document,
  )
  if (issue.code === 'too_big' && Array.isArray(given))
    return `${place} has ${given.length} entries, but at most ${issue.maximum} are allowed`
  const allowed = allowedBy(issue)
  if (allowed === undefined) return `${place}: ${issue.message}`
  return `${place} is ${given === undefined ? 'missing' : shown(given)}, but must be ${allowed}`
}

function unknownNames(keys: readonly string[]): string {
  const omitted = keys.length - maxNames
  const names = keys.slice(0, maxNames).map(shown).join(', ')
  return omitted > 0
    ? `${names} and ${omitted} more, which are not known there`
    : `${names}, which is not known there`
}

function pathText(path: readonly PropertyKey[]): string {
  return path
    .map((step, i) => (typeof step === 'number' ? `[${step}]` : `${i === 0 ? '' : '.'}${cut(String(step))}`))
    .join('')
}

/** Describes the allowed values. Returns `undefined` if the issue's own message says it. */
function allowedBy(issue: Issue): string | undefined {
  switch (issue.code) {
    case 'invalid_type':
      return kinds[issue.expected]
    case 'invalid_value':
      return anyOf(issue.values.map(String))
    case 'invalid_union': {
      if ('options' in issue) return anyOf((issue.options as readonly unknown[]).map(String))
      const choices = issue.errors.map(([first]) => (first === undefined ? undefined : allowedBy(first)))
      return choices.includes(undefined) ? undefined : anyOf(choices as readonly string[])
    }
    case 'too_small':
      return issue.origin === 'number' ? `at least ${issue.minimum}` : undefined
    case 'too_big':
      return issue.origin === 'number' || issue.origin === 'int' ? `at most ${issue.maximum}` : undefined
    case 'invalid_format':
      return issue.format === 'base64' ? 'bytes in base64' : undefined
    default:
      return undefined
  }
}

function anyOf(names: readonly string[]): string | undefined {
  if (names.length < 2) return names[0]
  return `${names.slice(0, -1).join(', ')} or ${names.at(-1)}`
}

function shown(value: unknown): string {
  return cut(JSON.stringify(beginning(value)))
}

/** Keeps just enough of a value to show it cut, since serializing a large one takes long. */
function beginning(value: unknown, depth = 0): unknown {
  if (typeof value === 'string') return value.slice(0, maxShown)
  if (typeof value !== 'object' || value === null) return value
  if (depth === 3) return Array.isArray(value) ? [] : {}
  if (Array.isArray(value)) return value.slice(0, maxShown).map((item) => beginning(item, depth + 1))
  const names = Object.keys(value).slice(0, maxShown / 2)
  return Object.fromEntries(
    names.map((name) => [name, beginning((value as Record<string, unknown>)[name], depth + 1)]),
  )
}

function cut(text: string): string {
  return text.length > maxShown ? `${text.slice(0, maxShown - 3)}...` : text
}
