import { invalidArgument } from '../../core/contracts/errors.ts'

/** The segments of a path, starting at the root. */
export type Path = readonly string[]

/** The depth is limited because a transaction compares every directory of up to two paths. */
const maxDepth = 32
const maxNameChars = 255

/** Splits and validates a path, or throws `invalid-argument`. Names keep their case and Unicode form. */
export function parsePath(field: string, path: string): Path {
  if (typeof path !== 'string' || !path.startsWith('/'))
    throw invalidArgument(field, path, "a path that begins with '/', such as '/reports/may.csv'")
  const names = path === '/' ? [] : path.slice(1).split('/')
  const allowed =
    names.length > maxDepth ? `a path of at most ${maxDepth} segments` : names.map(violatedRule).find(Boolean)
  if (allowed !== undefined) throw invalidArgument(field, path, allowed)
  return names
}

/** Like {@link parsePath}, but refuses the root. */
export function parseInnerPath(field: string, path: string): Path {
  if (path === '/') throw invalidArgument(field, path, 'a path below the root')
  return parsePath(field, path)
}

export function pathText(path: Path): string {
  return `/${path.join('/')}`
}

export function isWithin(path: Path, above: Path): boolean {
  return above.every((name, i) => name === path[i])
}

function violatedRule(name: string): string | undefined {
  if (name === '') return "a path without '//', and without '/' at its end"
  if (name === '.' || name === '..') return "a path without '.' and '..'"
  if (name.length > maxNameChars) return `a path whose names have at most ${maxNameChars} characters`
  if (/[\p{Cc}\p{Surrogate}]/u.test(name)) return 'well-formed text without control characters'
  return undefined
}
