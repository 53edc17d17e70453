// Hides credentials in whatever leaves the process for others to read: spans, log lines, error messages, and the
// answers to a read-only caller. Stored values and the results of calls are never masked.
import { isError, isPlainObject } from './any-realm.ts'
import { unlessThrown } from './unless-thrown.ts'

export const mask = '***'

const secretNames =
  'pass(?:word|wd|phrase)|secret|token|credentials?|authorization|cookie|(?:api|private|access|secret)[-_]?key|webhook(?:[-_]?url)?'
/** `seed` is secret too, since a run's random values follow from it. */
const secretName = new RegExp(`(?:${secretNames}|^seed)$`, 'i')
const secretParameter = new RegExp(`(?:${secretNames}|signature)$|^(?:key|sig|code|auth|otp)$`, 'i')
const secretJsonField = new RegExp(String.raw`((?:${secretNames})":\s*")(?:[^"\\]|\\.){1,4096}`, 'gi')
const targetName = /^(?:url|url\.path|http\.target)$/
/** Fields that a caller needs to ask for the next page, or for one item of a list. */
const identityName = /^(?:id|key|name|cursor|next|after)$/
const errorFields = ['name', 'message', 'stack', 'code', 'cause', 'errors']
const settingFields: ReadonlySet<string> = new Set(['value', 'before', 'after'])

const minRandomChars = 16
/** Matches a number, or a word in any usual case that ends with a short number. */
const plainWord =
  /^(?:\d{0,20}|(?:[A-Z]{1,12}|[a-z]{0,20}(?:[A-Z][a-z]{2,19}|By|To|Of|In|On|Is|At|Up|Id|ID){0,8})\d{0,4})$/
/** Captures a URL's host with its login, and the rest. A trailing bracket or full stop belongs to the sentence. */
const url = /(?<=\w:\/\/)(?!\/)([^\s"\\/?#]*)((?:[^\s"'<>\\]*[^\s"'<>\\).,;:])?)/g
const maxDepth = 64
const maxLoggedItems = 1_000
/** Leaves room for a stack trace with its causes. */
const maxLoggedChars = 16_384

/** Whether a field or a route's parameter with this name holds a credential. */
export function isSecretName(name: string): boolean {
  return secretName.test(name)
}

/** Whether a segment of a path may be a credential: it is long, and not made of words and numbers. */
export function looksRandom(segment: string): boolean {
  return (
    segment.length >= minRandomChars &&
    !segment.split(/%[\dA-F]{2}|[\W_]/).every((word) => plainWord.test(word))
  )
}

/** Masks the segments of a URL's path, or of a key, that look random. */
export function maskedPath(path: string): string {
  if (path.length < minRandomChars) return path
  return path.replace(/[^/]{16,}/g, (segment) => (looksRandom(segment) ? mask : segment))
}

/** Masks the tokens that Althing issues: those of workflows, and those of access control. */
export function maskedTokens(text: string): string {
  if (text.length <= 32) return text
  return text
    .replace(/[\da-f]{32}[\w-]{3,8192}/g, (word) =>
      isWorkflowToken(word) ? mask : word.replace(/[^\da-f].*/, maskedTokens),
    )
    .replace(/\balt_[\da-f]{16}[\w-]{20,}/g, mask)
}

/** Masks tokens, secret fields of JSON, authorization headers, and the secret parts of URLs. */
export function maskedText(text: string): string {
  if (text.length < 10) return text
  return maskedTokens(text)
    .replace(secretJsonField, `$1${mask}`)
    .replace(/\b(Bearer|Basic) ([\w.~+/=-]{16,})/g, (all, scheme: string, value: string) =>
      looksRandom(value) ? `${scheme} ${mask}` : all,
    )
    .replace(
      url,
      (_, host: string, target: string) => host.replace(/^.*@/, `${mask}@`) + maskedTarget(target),
    )
}

/** Like {@link maskedText}, and cuts out the middle of a long text. The end of a stack trace has its frames. */
export function loggedText(text: string, maxChars = maxLoggedChars): string {
  if (text.length <= maxChars) return maskedText(text)
  const quarter = Math.floor((maxChars - 48) / 4)
  const gap = ` [${text.length - 4 * quarter} characters left out] `
  return maskedText(text.slice(0, 3 * quarter) + gap + text.slice(-quarter))
}

/** Masks a log field or span attribute whose name says that it is a secret or a path. */
export function maskedByName(name: string, text: string): string {
  if (text !== '' && isSecretName(name)) return mask
  return targetName.test(name) && text.startsWith('/') ? maskedTarget(text) : text
}

/** Masks the texts in plain objects, arrays and errors. Copies only the parts that change. */
export function maskedValue<T>(value: T): T {
  return new Masker(false).masked(value, '', 0) as T
}

/** As {@link maskedValue}, and shortens long texts, lists and bytes. */
export function loggedValue<T>(value: T): T {
  return new Masker(true).masked(value, '', 0) as T
}

/** Such a token is 32 hex digits, and then the run's `NAME/ID` in base64url. An escape such as `%2f` may precede it. */
function isWorkflowToken(word: string): boolean {
  return [32, 33, 34, 35, 36].some((start) => {
    const digits = word.slice(start, start + 2_048).replace(/[-_]/g, (char) => (char === '-' ? '+' : '/'))
    return /^[\w.%~!*'()-]+\//.test(atob(digits.length % 4 === 1 ? digits.slice(0, -1) : digits))
  })
}

/** Masks the path of `/path?name=value#fragment`, and each parameter whose name or value suggests a secret. */
function maskedTarget(target: string): string {
  return target.replace(
    /^[^?#]+|([?&#])(?:([^=&#]*)=)?([^&#]*)/g,
    (all, mark?: string, name = '', value = '') => {
      if (mark === undefined) return maskedPath(all)
      const isSecret = value !== '' && (secretParameter.test(name) || looksRandom(value))
      return isSecret ? all.slice(0, -value.length) + mask : all
    },
  )
}

/** One walk over a value. `name` is the field that holds the current part. */
class Masker {
  readonly #shortens: boolean
  readonly #seen = new Map<object, unknown>()

  constructor(shortens: boolean) {
    this.#shortens = shortens
  }

  masked(value: unknown, name: string, depth: number): unknown {
    if (typeof value === 'string') return this.#text(value, name)
    if (typeof value !== 'object' || value === null) return value
    if (value instanceof Uint8Array)
      return this.#shortens && value.length > maxLoggedChars ? `${value.length} bytes` : value
    if (depth > maxDepth) return mask
    if (!this.#seen.has(value)) {
      // A cycle then resolves to the original object.
      this.#seen.set(value, value)
      this.#seen.set(value, this.#object(value, name, depth + 1))
    }
    return this.#seen.get(value)
  }

  #text(text: string, name: string): string {
    if (this.#shortens) return maskedByName(name, loggedText(text))
    return maskedByName(name, identityName.test(name) ? maskedTokens(text) : maskedText(text))
  }

  #object(value: object, name: string, depth: number): unknown {
    if (Array.isArray(value)) {
      const kept: unknown[] = this.#shortens ? value.slice(0, maxLoggedItems) : value
      const items = kept.map((item) => this.masked(item, name, depth))
      return items.length === value.length && items.every((item, i) => Object.is(item, value[i]))
        ? value
        : items
    }
    // HTTP clients keep the headers of a failed request in a class of their own.
    if (!isPlainObject(value) && !isError(value) && name !== 'headers') return value
    const fields = fieldsOf(value)
    // A setting is named by the field that holds it, or by its `key`. Its value takes that name.
    const setting = [name, fields.get('key')].find((each) => typeof each === 'string' && isSecretName(each))
    const masked = [...fields].map(([field, item]): [string, unknown] => {
      const nameOfItem = typeof setting === 'string' && settingFields.has(field) ? setting : field
      return [field, this.masked(item, nameOfItem, depth)]
    })
    return masked.every(([field, item]) => Object.is(item, fields.get(field))) ? value : copyOf(value, masked)
  }
}

function fieldsOf(value: object): Map<string, unknown> {
  const fields = new Map<string, unknown>()
  for (const name of [...Object.keys(value), ...(isError(value) ? errorFields : [])]) {
    // A getter that throws costs only its field.
    const item: unknown = unlessThrown(() => Reflect.get(value, name))
    if (item !== undefined) fields.set(name, item)
  }
  return fields
}

/** Copies an object with its class, so that error trackers group the copy like the original. */
function copyOf(original: object, fields: readonly [string, unknown][]): object {
  const copy = isError(original) ? new Error() : {}
  for (const [name, value] of fields) {
    const enumerable = Object.prototype.propertyIsEnumerable.call(original, name)
    Object.defineProperty(copy, name, { value, enumerable, writable: true, configurable: true })
  }
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(original) as object | null) as object
}
