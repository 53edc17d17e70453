// An S3 object whose key is not a valid path is "set aside": stored as a file below `BUCKET/.s3-keys`, named by its
// escaped key. The escapes preserve the order of keys, so a listing can read that directory in order.
import type { Path } from '../file-path.ts'

export const asideName = '.s3-keys'

/** Longer names continue in a subdirectory. The longest key then takes 26 levels, and emoji stay below 255 units. */
const partLength = 120

// Each escape character sorts within the range that it escapes: `%` for everything up to `/`, and `~` for everything
// from `~` to the last control character.
// oxlint-disable-next-line no-control-regex -- control characters are what is escaped
const escaped = /[\u0000-/~-\u009f]/g

/** A key's path below {@link asideName}. Directory names end with `+`, so they cannot clash with a file. */
export function asideNames(key: string): Path {
  const chars = Array.from(
    key.replace(
      escaped,
      (char) => (char < '0' ? '%' : '~') + char.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0'),
    ),
  )
  const names: string[] = []
  for (let at = 0; at < chars.length; at += partLength)
    names.push(chars.slice(at, at + partLength).join('') + (at + partLength < chars.length ? '+' : ''))
  return names
}

/** The inverse of {@link asideNames}, for a joined path. Returns `undefined` for a file with any other name. */
export function keyOfAside(path: string): string | undefined {
  const key = path
    .replaceAll('+/', '')
    .replace(/[%~]([0-9A-F]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)))
  return asideNames(key).join('/') === path ? key : undefined
}
