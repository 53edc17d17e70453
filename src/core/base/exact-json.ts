// JSON that keeps all digits of a `bigint`, and notices what `JSON.stringify` would lose.
import { isDate } from './any-realm.ts'
import { markedCollection, markedNumber, markOfCollection, markOfNumber } from './marked-json.ts'

/**
 * How a text tells a `bigint` from a number beyond 2^53. Other parsers take the tab for white space.
 *
 * - `internal`: only Althing writes it. Plain digits are a number; a `bigint` ends with a tab.
 * - `dated`: as `internal`, and the text of a `Date` ends with a tab too. It is read as `internal`.
 * - `lossless`: as `internal`, and tabs also mark `NaN`, `Infinity`, a `Map`, a `Set` and a typed array.
 * - `shared`: other programs write it too. Plain digits are a `bigint`; a number ends with a tab.
 * - `store`: as `shared`, but a number has an exponent, and -0 is kept. Conditions compare these bytes, so they must never change.
 * - `quiet`: as `internal`, for readers that expect a `Date` as text.
 *
 * With `+dates`, the text of a `Date` ends with a space and a tab, and releases before 0.5 read it as text. `internal`, `lossless`
 * and `store` read such a date too, and keep it when they write it back. The same mark follows the `type` of a `Buffer`.
 */
export type JsonDialect = BaseDialect | `${BaseDialect}+dates` | 'dated' | 'quiet'
export type BaseDialect = 'internal' | 'lossless' | 'shared' | 'store'

const dateMark = ' \t'
const bufferStart = `{"type":"Buffer"${dateMark},"data":`
/** The dates and buffers that were read with {@link dateMark}. */
const keptParts = new WeakSet<object>()

/** Whether this dialect writes `date` so that it comes back as a `Date`. */
export function keepsDate(dialect: JsonDialect, date: Date): boolean {
  return dialect === 'dated' || marks(dialect, date)
}

function marks(dialect: JsonDialect, part: object): boolean {
  return dialect.endsWith('+dates') || (readsDates(dialect) && keptParts.has(part))
}

function readsDates(dialect: JsonDialect): boolean {
  return dialect !== 'shared' && dialect !== 'quiet'
}

function baseOf(dialect: JsonDialect): BaseDialect {
  if (dialect === 'shared' || dialect === 'shared+dates') return 'shared'
  if (dialect === 'store' || dialect === 'store+dates') return 'store'
  return dialect === 'lossless' || dialect === 'lossless+dates' ? 'lossless' : 'internal'
}

/** A part of a value that would not come back as it is. */
export interface Misfit {
  /**
   * `converted`: the content survives (`Date`). `lost`: it does not (`Map`, `NaN`). `unwritable`: there is no JSON for it.
   * `small-bigint`: only Althing's own dialects keep its type, and earlier versions read a number even there.
   */
  readonly kind: 'converted' | 'lost' | 'unwritable' | 'small-bigint'
  /** `.orders[3].at` */
  readonly place: string
  readonly part: unknown
  readonly shown: string
  readonly allowed: string
}

const plainDepthMax = 64
const boxes: ReadonlySet<string> = new Set(['Number', 'String', 'Boolean', 'BigInt'])

/** Empty where `JSON.stringify` gives `undefined`. `onMisfit` refuses a part by throwing. An unwritable part throws a `TypeError` otherwise. */
export function exactJson(
  value: unknown,
  dialect: JsonDialect = 'internal',
  onMisfit?: (misfit: Misfit) => void,
): string {
  return (isPlainJson(value) ? JSON.stringify(value) : new JsonWriter(dialect, onMisfit).textOf(value)) ?? ''
}

/** The fast path: most values need nothing but `JSON.stringify`. */
export function isPlainJson(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0)
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || value === undefined
  if (value === null) return true
  if (depth > plainDepthMax || hasToJson(value)) return false
  if (Array.isArray(value)) {
    for (const item of value) if (item === undefined || !isPlainJson(item, depth + 1)) return false
    return true
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false
  for (const name in value)
    if (!isPlainJson((value as Record<string, unknown>)[name], depth + 1)) return false
  return true
}

/** As {@link isPlainJson}, and freezes each plain part on the way. It leaves the inside of a frozen object as it is. */
export function freezeIfPlain(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || Object.isFrozen(value)) return isPlainJson(value, depth)
  if (depth > plainDepthMax || hasToJson(value)) return false
  if (Array.isArray(value)) {
    for (const item of value) if (item === undefined || !freezeIfPlain(item, depth + 1)) return false
  } else {
    if (Object.getPrototypeOf(value) !== Object.prototype) return false
    for (const name in value)
      if (!freezeIfPlain((value as Record<string, unknown>)[name], depth + 1)) return false
  }
  Object.freeze(value)
  return true
}

function isOwn(dialect: JsonDialect): boolean {
  const base = baseOf(dialect)
  return base === 'internal' || base === 'lossless'
}

function hasToJson(value: unknown): value is { toJSON(name: string): unknown } {
  return typeof (value as { toJSON?: unknown } | undefined)?.toJSON === 'function'
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

/** A leading U is a consonant in the built-in names: a Uint8Array, a URL. */
function withArticle(name: string): string {
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`
}

class JsonWriter {
  readonly #dialect: JsonDialect
  readonly #onMisfit: ((misfit: Misfit) => void) | undefined
  readonly #containers: object[] = []
  readonly #names: (string | number)[] = []

  constructor(dialect: JsonDialect, onMisfit?: (misfit: Misfit) => void) {
    this.#dialect = dialect
    this.#onMisfit = onMisfit
  }

  textOf(given: unknown): string | undefined {
    let value = given
    if (hasToJson(given)) {
      if (isDate(given) && keepsDate(this.#dialect, given) && !Number.isNaN(given.getTime()))
        return `"${given.toISOString()}"${this.#dialect === 'dated' && !keptParts.has(given) ? '\t' : dateMark}`
      if (isDate(given) && this.#dialect.endsWith('+dates'))
        this.#report('lost', given, 'an invalid Date', 'a valid Date')
      this.#report(
        'converted',
        given,
        withArticle(tagOf(given)),
        'plain JSON data, such as the result of its toJSON()',
      )
      // It is reported even so, because state that must stay unchanged cannot freeze it.
      if (ArrayBuffer.isView(given) && Buffer.isBuffer(given) && marks(this.#dialect, given))
        return `${bufferStart}[${given.join()}]}`
      value = given.toJSON(String(this.#names.at(-1) ?? ''))
    }
    if (typeof value === 'number') return this.#number(value)
    if (typeof value === 'bigint') return this.#bigint(value)
    if (typeof value === 'object' && value !== null) return this.#container(value)
    if (typeof value === 'function' || typeof value === 'symbol')
      this.#report('converted', value, `a ${typeof value}`, 'a JSON value')
    return JSON.stringify(value)
  }

  #number(value: number): string {
    if (!Number.isFinite(value)) {
      if (baseOf(this.#dialect) === 'lossless') return `null${markOfNumber(value)}`
      this.#report('lost', value, String(value), 'a finite number')
    }
    if (baseOf(this.#dialect) === 'store' && Object.is(value, -0)) return '-0'
    const text = JSON.stringify(value)
    if (isOwn(this.#dialect) || !isLongInteger(text)) return text
    return baseOf(this.#dialect) === 'store' ? value.toExponential() : `${text}\t`
  }

  /** A reader that knows the marks of collections also keeps a small `bigint`. */
  get #isInCollection(): boolean {
    return (
      baseOf(this.#dialect) === 'lossless' &&
      this.#containers.some((each) => markOfCollection(tagOf(each)) !== '')
    )
  }

  #bigint(value: bigint): string {
    if (Number.isSafeInteger(Number(value)) && !this.#isInCollection)
      this.#report(
        'small-bigint',
        value,
        `${value}n`,
        `the plain number ${value}, because a bigint this small would be read back as a number`,
      )
    if (!Number.isFinite(Number(value)))
      this.#report(
        'unwritable',
        value,
        `${value}n`,
        'a bigint below 2^1024; store larger integers as strings',
      )
    return isOwn(this.#dialect) ? `${value}\t` : String(value)
  }

  #container(value: object): string | undefined {
    if (this.#containers.includes(value))
      this.#report(
        'unwritable',
        value,
        'a circular reference',
        'a value without cycles, which JSON cannot represent',
      )
    // Array.from, since map passes over holes.
    if (Array.isArray(value))
      return `[${Array.from(value, (item, i) => this.#part(value, i, item) ?? 'null').join(',')}]`
    if ((JSON as { isRawJSON?(value: object): boolean }).isRawJSON?.(value) === true)
      return JSON.stringify(value)
    const tag = tagOf(value)
    if (boxes.has(tag)) return this.textOf(value.valueOf())
    const marked =
      baseOf(this.#dialect) === 'lossless' && tag !== 'Object' ? this.#collection(value, tag) : undefined
    if (marked !== undefined) return marked
    if (tag === 'Uint8Array' && this.#dialect.endsWith('+dates'))
      return this.textOf(Buffer.from(value as Uint8Array))
    let text = ''
    for (const [name, item] of Object.entries(value)) {
      const part = this.#part(value, name, item)
      if (part !== undefined) text += `${text === '' ? '' : ','}${JSON.stringify(name)}:${part}`
    }
    if (tag !== 'Object') {
      const kind = text === '' && !(value instanceof Uint8Array) ? 'lost' : 'converted'
      this.#report(
        kind,
        value,
        withArticle(tag),
        'plain JSON data, such as Object.fromEntries(map), [...set] or error.message',
      )
    }
    return `{${text}}`
  }

  /** The items by their index, which is how `JSON.stringify` writes a typed array. `undefined` if it cannot be kept. */
  #collection(value: object, tag: string): string | undefined {
    const mark = markOfCollection(tag)
    if (mark === '') return undefined
    const depth = this.#names.length
    try {
      const items = [...(value as Iterable<unknown>)]
      return `{${items.map((item, i) => `"${i}":${this.#part(value, i, item) ?? 'null'}`).join(',')}}${mark}`
    } catch {
      // A set of timers or sockets has cycles. It is reported as lost, and the rest is still written.
      this.#containers.length = this.#names.length = depth
      return undefined
    }
  }

  #part(container: object, name: string | number, part: unknown): string | undefined {
    this.#containers.push(container)
    this.#names.push(name)
    if (part === undefined && typeof name === 'number')
      this.#report('converted', part, 'undefined', 'a JSON value')
    const text = this.textOf(part)
    this.#containers.pop()
    this.#names.pop()
    return text
  }

  #report(kind: Misfit['kind'], part: unknown, shown: string, allowed: string): void {
    const place = this.#names.map((name) => (typeof name === 'number' ? `[${name}]` : `.${name}`)).join('')
    this.#onMisfit?.({ kind, place, part, shown, allowed })
    if (kind === 'unwritable') throw new TypeError(`value${place} is ${shown}, but must be ${allowed}`)
  }
}

function isLongInteger(text: string): boolean {
  return text.length >= 16 && /^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text))
}

/** A marked buffer, a number, or a text with the colon that makes a name of it. */
const token =
  /\{"type":"Buffer" \t,"data":\[[\d,]*\]\}|"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g
const isoDate = /^"[+-]?\d+-\d\d-\d\dT[\d:.]{12}Z"$/
/** Only these can be numbers that JavaScript cannot hold. */
const suspicious = /(?:^|[\s:,[])-?(?:\d{16}|[\d.]+[eE]\+?\d{3})/
/** In a short text, a look at the parsed numbers costs less than that search. */
const walkedCharsMax = 512

/** A fraction is the nearest number, as everywhere in JavaScript. Throws a `SyntaxError`, and a `RangeError` for a number that would become `Infinity`. */
export function parseExactJson(text: string, dialect: JsonDialect = 'internal'): unknown {
  const value = JSON.parse(text) as unknown
  if (isOwn(dialect)) return text.includes('\t') ? withMarkedParts(text, dialect) : value
  if (readsDates(dialect) && text.includes('\t')) return withMarkedParts(text, dialect)
  if (text.length <= walkedCharsMax && !hasHugeNumber(value)) return value
  return suspicious.test(text) ? withMarkedParts(text, dialect) : value
}

function hasHugeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object' || value === null) return false
  if (Array.isArray(value)) return value.some(hasHugeNumber)
  for (const name in value) if (hasHugeNumber((value as Record<string, unknown>)[name])) return true
  return false
}

/** Sends such numbers past `JSON.parse` as texts that begin with a NUL; a text that has one there itself gets a second. */
function withMarkedParts(text: string, dialect: JsonDialect): unknown {
  const marked = text.replace(token, (part: string, colon: string | undefined, at: number) => {
    if (colon !== undefined) return part
    const hasTab = text[at + part.length] === '\t'
    if (hasTab && isOwn(dialect) && isoDate.test(part)) return `"\\u0000d${part.slice(1)}`
    if (text.startsWith(dateMark, at + part.length) && readsDates(dialect) && isoDate.test(part))
      return `"\\u0000k${part.slice(1)}`
    if (part.startsWith(bufferStart))
      return readsDates(dialect) ? `"\\u0000b${part.slice(bufferStart.length, -1)}"` : part
    if (part.startsWith('"')) return part.startsWith('"\\u0000') ? `"\\u0000${part.slice(1)}` : part
    if (!Number.isFinite(Number(part)))
      throw new RangeError(`${part} in the JSON text is too large for a JavaScript number`)
    if (!(isOwn(dialect) ? /^-?\d+$/.test(part) : isLongInteger(part))) return part
    const isNumber = isOwn(dialect) ? !hasTab : hasTab && String(Number(part)) === part
    return isNumber ? part : `"\\u0000${part}"`
  })
  return JSON.parse(baseOf(dialect) === 'lossless' ? marked.replace(tabMark, markAsText) : marked, revived)
}

/** JSON escapes a tab in a string, so this never matches inside one. */
const tabMark = /(null|\{?\})(\t+)/g

/** A collection gets a last field, which {@link revived} turns into the function that builds it. */
function markAsText(_: string, end: string, { length }: string): string {
  return end === 'null' ? `"\\u0000n${length}"` : `${end === '{}' ? '{' : ','}"build":"\\u0000c${length}"}`
}

function revived(_: string, part: unknown): unknown {
  if (typeof part === 'object' && part !== null && 'build' in part && typeof part.build === 'function')
    return part.build(Object.values(part).slice(0, -1))
  if (typeof part !== 'string' || !part.startsWith('\0')) return part
  if (part[1] === 'd') return new Date(part.slice(2))
  if (part[1] === 'b') return kept(Buffer.from(JSON.parse(part.slice(2)) as number[]))
  if (part[1] === 'k') return kept(new Date(part.slice(2)))
  if (part[1] === 'n') return markedNumber(Number(part.slice(2)))
  if (part[1] === 'c') return (items: unknown[]) => markedCollection(Number(part.slice(2)), items)
  return part[1] === '\0' ? part.slice(1) : BigInt(part.slice(1))
}

function kept(part: object): object {
  keptParts.add(part)
  return part
}
