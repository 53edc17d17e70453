/** Matches JSON's white space, punctuation, strings, numbers and literals (RFC 8259). */
const tokens =
  /[ \t\r\n]+|[[\]{},:]|"[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\0-\x1f]*)*"|(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.+-])/y

type Expected =
  'a value' | 'a value or ]' | 'a name in "quotes"' | 'a name in "quotes" or }' | 'a colon' | 'more'

const maxShown = 30

/**
 * Explains where and why a text is not JSON, since `JSON.parse` omits the line and column. With `isShown: false`, the
 * message quotes nothing from the text.
 */
export function jsonMistake(text: string, { isShown = true } = {}): string {
  const closers: string[] = []
  let expected: Expected | undefined = 'a value'
  let at = 0
  tokens.lastIndex = 0
  for (let token = tokens.exec(text)?.[0]; token !== undefined; token = tokens.exec(text)?.[0]) {
    const next: Expected | undefined = /^\s/.test(token) ? expected : expectedAfter(token, expected, closers)
    if (next === undefined) break
    expected = next
    at = tokens.lastIndex
  }
  const lines = text.slice(0, at).split('\n')
  const place = `line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}`
  const [rest = ''] = text.slice(at, at + maxShown).split(/\r?\n/)
  const shown = isShown ? JSON.stringify(rest) : 'an unexpected character'
  const found = rest === '' ? 'is the end of the input' : `has ${shown}`
  if (expected !== 'more') return `${place} ${found}, but ${expected} was expected`
  const closing = closers.at(-1)
  return `${place} ${found}, but ${closing === undefined ? 'nothing more' : `a comma or ${closing}`} was expected`
}

/** Returns what may follow the token, or `undefined` if the token is not allowed here. Updates the stack. */
function expectedAfter(token: string, expected: Expected, closers: string[]): Expected | undefined {
  if (token === closers.at(-1)) {
    if (expected !== 'more' && !expected.endsWith(`or ${token}`)) return undefined
    closers.pop()
    return 'more'
  }
  if (expected === 'more') {
    if (token !== ',' || closers.length === 0) return undefined
    return closers.at(-1) === ']' ? 'a value' : 'a name in "quotes"'
  }
  if (expected === 'a colon') return token === ':' ? 'a value' : undefined
  if (expected.startsWith('a name')) return token.startsWith('"') ? 'a colon' : undefined
  if (token === '[') {
    closers.push(']')
    return 'a value or ]'
  }
  if (token === '{') {
    closers.push('}')
    return 'a name in "quotes" or }'
  }
  return /^[\]},:]/.test(token) ? undefined : 'more'
}
