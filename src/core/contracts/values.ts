// The one rule for users' values: see docs/guides/store.md. Each function throws `invalid-argument`, naming the place, and gives '' for `undefined`.
import { errorText } from '../base/error-text.ts'
import { exactJson, type JsonDialect, type Misfit, parseExactJson } from '../base/exact-json.ts'
import { AlthingError, invalidArgument, isAlthingError } from './errors.ts'
import { warnOnce } from './known-options.ts'

/** For what a caller stores or sends. Refuses a part whose content JSON would lose. */
export function valueJson(field: string, value: unknown, dialect: JsonDialect = 'internal'): string {
  return checkedJson(field, value, dialect, ({ kind }) => kind === 'converted')
}

/** For state that lives on in memory, and must be the same when it is loaded. Refuses a `Date` too. */
export function unchangedJson(field: string, value: unknown, dialect: JsonDialect = 'internal'): string {
  return checkedJson(field, value, dialect, () => false)
}

/** For what a handler returns. Its work is done, and a refusal would repeat or undo it: so a loss is a warning, once for each field. */
export function resultJson(field: string, value: unknown): string {
  return checkedJson(field, value, 'internal', ({ kind, part, place, shown, allowed }) => {
    const hasContent = part instanceof Map || part instanceof Set ? part.size > 0 : typeof part === 'number'
    if (kind === 'lost' && hasContent)
      warnOnce('ALTHING_LOST_ENTRIES', field, `JSON loses ${shown} (${field}${place}); use ${allowed}`)
    return kind !== 'unwritable'
  })
}

/** The value as other processes read it: itself, unless JSON converts a part. Never throws: refusals are left to the write. */
export function asStored<Value>(value: Value): Value {
  let isConverted = false
  try {
    const text = checkedJson('value', value, 'internal', ({ kind }) => (isConverted = kind === 'converted'))
    return isConverted ? (parseExactJson(text) as Value) : value
  } catch {
    return value
  }
}

function checkedJson(
  field: string,
  value: unknown,
  dialect: JsonDialect,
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
