// An object whose key is no path of the tree is set aside: it is a file below `BUCKET/.s3-keys`, named by its escaped key. The escapes keep the order of
// keys, so a listing reads that directory from front to back.
import type { Path } from '../file-path.ts'

export const asideName = '.s3-keys'

/** A longer name goes on in a directory. The longest key then takes 26 levels, and a name of emoji stays below 255 characters. */
const partLength = 120

/** Each escape stands for one run of characters, and is itself in that run: `%` for all up to `/`, and `~` for all from there to the last control character. */
// oxlint-disable-next-line no-control-regex -- control characters are what is escaped
const escaped = /[\u0000-/~-\u009f]/g

/** The names below {@link asideName}. Those of directories end with `+`, so that none is taken by a file. */
export function asideNames(key: string): Path {
  const signs = Array.from(
    key.replace(
      escaped,
      (sign) => (sign < '0' ? '%' : '~') + sign.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0'),
    ),
  )
  const names: string[] = []
  for (let at = 0; at < signs.length; at += partLength)
    names.push(signs.slice(at, at + partLength).join('') + (at + partLength < signs.length ? '+' : ''))
  return names
}

/** Of names that are joined by `/`. `undefined` for a file that somebody has put there under another name. */
export function keyOfAside(path: string): string | undefined {
  const key = path
    .replaceAll('+/', '')
    .replace(/[%~]([0-9A-F]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)))
  return asideNames(key).join('/') === path ? key : undefined
}
