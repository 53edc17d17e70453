// Serializes users' values by the rules of docs/guides/store.md. A misfit is a part that plain JSON would convert,
// lose or fail on. Each function accepts some misfits, and throws `invalid-argument` with the path of any other. Each
// returns '' for `undefined`. A dialect says which types are written with a tag, so that they can be restored.
import { isResponse } from '../base/any-realm.ts'
import { errorText } from '../base/error-text.ts'
import {
  exactJson,
  type JsonDialect,
  type Misfit,
  parseExactJson,
  type BaseDialect,
  keepsTypes,
} from '../base/exact-json.ts'
import { hiddenStateOf } from '../base/hidden-state.ts'
import { AlthingError, invalidArgument, isAlthingError } from './errors.ts'
import { warnOnce } from './known-options.ts'

export type ValueDialect = JsonDialect

/** The dialects for users' values. They keep dates, bytes, collections and `bigint`s. */
export const valueDialects = {
  internal: 'internal+dates+types',
  lossless: 'lossless+dates+types',
  shared: 'shared+dates+types',
  store: 'store+dates+types',
} as const satisfies Record<BaseDialect, JsonDialect>

/** `lossless` holds work in progress, which must not fail over a field that it may never use. */
function refusesLoss(dialect: JsonDialect): boolean {
  return keepsTypes(dialect) && !dialect.startsWith('lossless')
}

/** For a value in the store, which later updates build on. Refuses a part whose content JSON would lose. */
export function storedJson(field: string, value: unknown, dialect: JsonDialect = 'store'): string {
  return checkedJson(field, value, dialect, ({ kind }) => kind === 'converted')
}

/** For a job, message or input. Without `+types`, `NaN` becomes `null` and a `Map` `{}`, with one warning each. */
export function valueJson(field: string, value: unknown, dialect: ValueDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => {
    if (misfit.kind === 'lost' && refusesLoss(dialect)) return false
    if (misfit.kind === 'lost') warnOfLoss(field, misfit)
    return misfit.kind === 'converted' || misfit.kind === 'lost'
  })
}

/** Parses intermediate data, such as checkpoints. It keeps a `NaN`, `Map`, `Set` or typed array. */
export function parseWorkingJson(text: string): unknown {
  return text === '' ? undefined : parseExactJson(text, 'lossless')
}

/** Parses JSON that other programs write too. */
export function parseSharedJson(text: string): unknown {
  return parseExactJson(text, 'shared')
}

/** For state that lives on in memory, and must be the same when it is loaded. Refuses a `Date` too. */
export function unchangedJson(field: string, value: unknown, dialect: JsonDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => isKeptBigint(misfit, dialect))
}

/** Like {@link unchangedJson}, for a value that is not frozen, and so may hold bytes and typed arrays. */
export function itemJson(field: string, value: unknown, dialect: JsonDialect): string {
  return checkedJson(field, value, dialect, (misfit) => {
    const { kind, part } = misfit
    if (kind !== 'converted' || !ArrayBuffer.isView(part)) return isKeptBigint(misfit, dialect)
    return ArrayBuffer.isView(parseExactJson(exactJson(part, dialect)))
  })
}

function isKeptBigint({ kind }: Misfit, dialect: JsonDialect): boolean {
  return kind === 'small-bigint' && /^(internal|dated)/.test(dialect)
}

/**
 * For a handler's result. Handlers often return an object by accident, so only lost entries and numbers are warned of.
 * A small `bigint`, such as an ORM's row count, is kept: a refusal would fail work that is already done.
 * With `+types`, every loss is refused, except the `Response` of a handler that ends with a `fetch`, and
 * the private fields of an object whose data is public, such as the reference to its client in an SDK's reply.
 */
export function resultJson(field: string, value: unknown, dialect: ValueDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => {
    const { kind, part } = misfit
    if (kind === 'lost' && refusesLoss(dialect)) return isResponse(part) || hiddenStateOf(part) === 'aside'
    const hasContent = part instanceof Map || part instanceof Set ? part.size > 0 : typeof part === 'number'
    if (kind === 'lost' && hasContent) warnOfLoss(field, misfit)
    return kind !== 'unwritable'
  })
}

/** Returns the value as other processes will read it, without its class. Never throws: the write does that. */
export function asStored<Value>(value: Value, dialect: JsonDialect): Value {
  let isConverted = typeof value === 'object'
  try {
    const text = checkedJson('value', value, dialect, ({ kind }) => (isConverted = kind === 'converted'))
    return isConverted ? (parseExactJson(text) as Value) : value
  } catch {
    return value
  }
}

function warnOfLoss(field: string, { place, shown, allowed }: Misfit): void {
  warnOnce(
    'ALTHING_LOST_ENTRIES',
    `${field} ${shown}`,
    `${field}${place} is ${shown}, whose content is lost when it is stored as JSON; use ${allowed}`,
  )
}

function checkedJson(
  field: string,
  value: unknown,
  dialect: ValueDialect,
  accepts: (misfit: Misfit) => boolean,
): string {
  try {
    return exactJson(value, dialect, (misfit) => {
      if (!accepts(misfit)) throw invalidArgument(field + misfit.place, misfit.shown, misfit.allowed)
    })
  } catch (cause) {
    const details = isAlthingError(cause) ? cause.details : { field }
    const message = `${field} cannot be written as JSON: ${errorText(cause)}`
    throw new AlthingError('invalid-argument', message, { cause, outcome: 'none', details })
  }
}
