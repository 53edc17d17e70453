import type { JsonValue } from '../../core/base/json-value.ts'
import { AlthingError } from '../../core/contracts/errors.ts'

/** A value at the top of a file, with the line on which it begins. */
export interface PlacedValue {
  readonly value: JsonValue
  readonly line: number
}

export interface DataReaderOptions {
  readonly notation: 'EDN' | 'JSON'
  /** The maximum nesting depth of a value. */
  readonly depthMax: number
  /** The number of the text's first line. Default 1. */
  readonly line?: number
}

const closings: Readonly<Record<string, string>> = { '[': ']', '(': ')', '{': '}', '#{': '}' }
const words: Readonly<Record<string, JsonValue>> = { nil: null, null: null, true: true, false: false }
const patterns = {
  EDN: { space: /[\s,]+|;[^\n]*/y, token: /#[{_]|[[\](){}"]|\\?[^\s,;[\](){}"\\]+|\\./y },
  JSON: { space: /[\s,:]+/y, token: /[[\]{}"]|[^\s,:[\]{}"]+/y },
}
const integer = /^[+-]?\d+N?$/
const decimal = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?M?$/

/**
 * Reads EDN (github.com/edn-format/edn) or JSON as JSON values, with the line number of each.
 *
 * Keywords, symbols and characters become strings. Lists and sets become arrays. A tag is dropped and its value
 * stays. An integer beyond 2^53 becomes a string of its digits, so that two never become equal. Separators are
 * optional.
 */
export class DataReader {
  readonly #text: string
  readonly #options: DataReaderOptions
  #position = 0
  #line: number
  /** The position of the first newline that `#line` does not count yet, or -1. */
  #lineEnd: number

  constructor(text: string, options: DataReaderOptions) {
    this.#text = text
    this.#options = options
    this.#line = options.line ?? 1
    this.#lineEnd = text.indexOf('\n')
  }

  /** Yields the top-level values, and the members of top-level lists. Throws `invalid-argument` with the line. */
  *members(): Generator<PlacedValue> {
    for (let token = this.#next(0); token !== undefined; token = this.#next(0)) {
      const line = this.#currentLine()
      if (token === '[' || token === '(') yield* this.#inside(token, 0)
      else yield { value: this.#value(token, 0), line }
    }
  }

  /** The first value of the text, or `null` if it is empty. Throws as {@link members} does. */
  first(): JsonValue {
    const token = this.#next(0)
    return token === undefined ? null : this.#value(token, 0)
  }

  *#inside(opening: string, depth: number): Generator<PlacedValue> {
    const openedAt = this.#currentLine()
    const closing = closings[opening]
    for (let token = this.#next(depth); token !== closing; token = this.#next(depth)) {
      if (token === undefined || /^[\])}]/.test(token)) {
        throw this.#unexpected(token, `${closing} must first close the ${opening} of line ${openedAt}`)
      }
      const line = this.#currentLine()
      yield { value: this.#value(token, depth), line }
    }
  }

  #value(token: string | undefined, depth: number): JsonValue {
    if (token === undefined || /^[\])}]/.test(token)) throw this.#unexpected(token, 'a value is expected')
    if (token === '"') return this.#string()
    if (Object.hasOwn(closings, token)) return this.#collection(token, depth + 1)
    if (this.#options.notation === 'EDN' && /^#[a-z]/i.test(token)) {
      return this.#value(this.#next(depth + 1), depth + 1)
    }
    return this.#atom(token)
  }

  #collection(opening: string, depth: number): JsonValue {
    const items: JsonValue[] = []
    for (const { value } of this.#inside(opening, depth)) items.push(value)
    if (opening === '#{') return sortedByText(items)
    if (opening !== '{') return items
    if (items.length % 2 === 1) throw this.#unexpected('}', 'the last key of the map must have a value')
    const entries: [string, JsonValue][] = []
    for (let i = 0; i < items.length; i += 2) {
      const key = items[i]
      entries.push([typeof key === 'string' ? key : JSON.stringify(key), items[i + 1] ?? null])
    }
    return Object.fromEntries(entries)
  }

  #atom(token: string): JsonValue {
    if (Object.hasOwn(words, token)) return words[token] ?? null
    if (decimal.test(token) || integer.test(token)) {
      const digits = token.replace(/^\+|[NM]$/g, '')
      const number = Number(digits)
      const isExact = integer.test(token) ? Number.isSafeInteger(number) : Number.isFinite(number)
      return isExact ? number : digits
    }
    if (this.#options.notation === 'JSON') throw this.#unexpected(token, 'a value is expected')
    return /^[:\\]./.test(token) ? token.slice(1) : token
  }

  #string(): string {
    const start = this.#position
    let end = start
    while (end < this.#text.length && this.#text[end] !== '"') end += this.#text[end] === '\\' ? 2 : 1
    if (end >= this.#text.length) throw this.#unexpected('"', 'the string has no closing quote')
    // EDN allows raw newlines and tabs in a string, and JSON does not.
    const content = this.#text.slice(start, end).replace(/[\0-\x1f]/g, (c) => JSON.stringify(c).slice(1, -1))
    try {
      const text = JSON.parse(`"${content}"`) as string
      this.#position = end + 1
      return text
    } catch {
      throw this.#unexpected(
        content,
        'the only valid escapes in a string are \\" \\\\ \\n \\r \\t \\b \\f and \\u0000',
      )
    }
  }

  /** The next token, past spaces, comments and what `#_` discards. */
  #next(depth: number): string | undefined {
    const { notation, depthMax } = this.#options
    if (depth > depthMax) throw this.#error(`a value is nested deeper than ${depthMax} levels`)
    for (;;) {
      while (this.#take(patterns[notation].space) !== undefined);
      if (this.#position === this.#text.length) return undefined
      const token = this.#take(patterns[notation].token)
      if (token === undefined) throw this.#unexpected(this.#text[this.#position], 'a value is expected')
      if (token !== '#_' || notation === 'JSON') return token
      this.#value(this.#next(depth + 1), depth + 1)
    }
  }

  #take(pattern: RegExp): string | undefined {
    const start = this.#position
    pattern.lastIndex = start
    if (!pattern.test(this.#text)) return undefined
    this.#position = pattern.lastIndex
    return this.#text.slice(start, this.#position)
  }

  #currentLine(): number {
    while (this.#lineEnd >= 0 && this.#lineEnd < this.#position) {
      this.#line += 1
      this.#lineEnd = this.#text.indexOf('\n', this.#lineEnd + 1)
    }
    return this.#line
  }

  #unexpected(token: string | undefined, rule: string): AlthingError {
    const found = token === undefined ? 'it ends here' : `it has ${token.slice(0, 40)}`
    return this.#error(`the input is not ${this.#options.notation}: ${found}, but ${rule}`)
  }

  #error(problem: string): AlthingError {
    const line = this.#currentLine()
    return new AlthingError('invalid-argument', `line ${line}: ${problem}`, { details: { line } })
  }
}

/** Sorts a set's members, so that equal sets become equal arrays. */
function sortedByText(items: readonly JsonValue[]): JsonValue[] {
  return items
    .map((item) => ({ item, text: JSON.stringify(item) }))
    .sort((a, b) => (a.text < b.text ? -1 : 1))
    .map(({ item }) => item)
}
