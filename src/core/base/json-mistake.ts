/** Spaces, signs, texts, numbers and words of JSON (RFC 8259). */
const tokens =
  /[ \t\r\n]+|[[\]{},:]|"[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\0-\x1f]*)*"|(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.+-])/y

type Wanted =
  | 'a value'
  | 'a value or ]'
  | 'a name in "quotes"'
  | 'a name in "quotes" or }'
  | 'a colon'
  | 'more'

const maxShown = 30

/** Where and why a text that `JSON.parse` refuses is not JSON: `line 4, column 2 has "]", but a value must stand there`. The messages of the runtime leave out the place. With `isShown` false, nothing of the text is in it. */
export function jsonMistake(text: string, { isShown = true } = {}): string {
  const open: string[] = []
  let wanted: Wanted | undefined = 'a value'
  let at = 0
  tokens.lastIndex = 0
  for (let token = tokens.exec(text)?.[0]; token !== undefined; token = tokens.exec(text)?.[0]) {
    const next: Wanted | undefined = /^\s/.test(token) ? wanted : after(token, wanted, open)
    if (next === undefined) break
    wanted = next
    at = tokens.lastIndex
  }
  const lines = text.slice(0, at).split('\n')
  const place = `line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}`
  const [rest = ''] = text.slice(at, at + maxShown).split(/\r?\n/)
  const found =
    rest === ''
      ? 'is the end of the input'
      : isShown
        ? `has ${JSON.stringify(rest)}`
        : 'has an unexpected character'
  if (wanted !== 'more') return `${place} ${found}, but ${wanted} was expected`
  const closing = open.at(-1)
  return `${place} ${found}, but ${closing === undefined ? 'nothing more' : `a comma or ${closing}`} was expected`
}

/** What may follow the token; `undefined`: it may not stand here. `open` holds the ends of what it lies in. */
function after(token: string, wanted: Wanted, open: string[]): Wanted | undefined {
  if (token === open.at(-1)) {
    if (wanted !== 'more' && !wanted.endsWith(`or ${token}`)) return undefined
    open.pop()
    return 'more'
  }
  if (wanted === 'more') {
    if (token !== ',' || open.length === 0) return undefined
    return open.at(-1) === ']' ? 'a value' : 'a name in "quotes"'
  }
  if (wanted === 'a colon') return token === ':' ? 'a value' : undefined
  if (wanted.startsWith('a name')) return token.startsWith('"') ? 'a colon' : undefined
  if (token === '[') {
    open.push(']')
    return 'a value or ]'
  }
  if (token === '{') {
    open.push('}')
    return 'a name in "quotes" or }'
  }
  return /^[\]},:]/.test(token) ? undefined : 'more'
}
