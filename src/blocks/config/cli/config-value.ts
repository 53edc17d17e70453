import { jsonMistake } from '../../../core/base/json-mistake.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { readTextInput } from '../../../cli/read-input.ts'

export interface ConfigValue {
  readonly key: string
  readonly value: JsonValue
  /** A warning that the value is stored differently than the user may expect. */
  readonly notice?: string
}

export interface ConfigValueOptions {
  /** Takes the value as literal text, rather than as JSON or a file name. */
  readonly isText: boolean
  /** The keys whose values must not appear in any message. */
  readonly secret: readonly string[]
}

const maxValueBytes = 1024 * 1024

// Parses a `KEY=VALUE` argument of `althing config set`. The value is JSON if it parses, and text otherwise. `@FILE`
// and `@-` read it from a file or standard input. Rejects with `invalid-argument`, `too-large` or `not-found`.
export async function configValue(given: string, options: ConfigValueOptions): Promise<ConfigValue> {
  const equalsAt = given.indexOf('=')
  if (equalsAt <= 0) throw invalidArgument('value', given, 'KEY=VALUE')
  const key = given.slice(0, equalsAt)
  const typed = given.slice(equalsAt + 1)
  if (options.isText) return { key, value: typed }
  const isFile = typed.startsWith('@')
  const text = isFile ? await readTextInput(typed, maxValueBytes) : typed
  const isSecret = options.secret.includes(key)
  let value: JsonValue
  try {
    value = JSON.parse(text) as JsonValue
  } catch {
    const mistake = jsonMistake(text, { isShown: !isSecret })
    if (isFile && /\.json$/i.test(typed))
      throw refusal('invalid-argument', `${typed.slice(1)} is not JSON: ${mistake}`)
    const isMeantAsJson = /^\s*[[{"]/.test(text)
    const notice = `${key} is stored as text, since it is not JSON: ${mistake}`
    return { key, value: text, ...(isMeantAsJson ? { notice } : {}) }
  }
  return typeof value === 'number' ? numberValue(key, value, text.trim(), isSecret) : { key, value }
}

/** Warns when JSON changes a number's notation: `1.10`, which may be a version, becomes 1.1. */
function numberValue(key: string, value: number, text: string, isSecret: boolean): ConfigValue {
  if (String(value) === text) return { key, value }
  const isWhole = /^-?\d+$/.test(text)
  if (!Number.isFinite(value) || (isWhole && !Number.isSafeInteger(value)))
    throw invalidArgument(key, isSecret ? '(a secret)' : text, 'a number within 2^53, or text (--text)')
  const stored = isSecret ? 'a number, in another notation' : `the number ${value}`
  return { key, value, notice: `${key} is stored as ${stored}; use --text to store it exactly as typed` }
}
