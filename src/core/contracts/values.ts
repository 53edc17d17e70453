// The one rule for users' values: see docs/guides/store.md. Each function throws `invalid-argument`, naming the place, and gives '' for `undefined`.
import { isDate, isResponse } from '../base/any-realm.ts'
import { keeps } from './compatibility.ts'
import { errorText } from '../base/error-text.ts'
import {
  exactJson,
  type JsonDialect,
  type Misfit,
  parseExactJson,
  type BaseDialect,
  keepsTypes,
} from '../base/exact-json.ts'
import { AlthingError, invalidArgument, isAlthingError } from './errors.ts'
import { warnOnce } from './known-options.ts'
import type { World } from './world.ts'

export type ValueDialect = JsonDialect

export type DateSetting = Pick<World, 'keepDates' | 'compatibility'>

type Dialects = Readonly<Record<BaseDialect | 'dated', JsonDialect>>

/** Without and with dates, and then the same with types. */
const tables = ['', '+types'].flatMap((types) =>
  ['', '+dates'].map((dates) => {
    const bases = ['internal', 'lossless', 'shared', 'store'].map((base) => [base, base + dates + types])
    return Object.fromEntries([...bases, ['dated', `dated${types}`]]) as Dialects
  }),
)

/** Saves reading the environment for each value. */
const ofSettings = new WeakMap<DateSetting, Dialects>()

function dialectsOf(world: DateSetting): Dialects {
  let dialects = ofSettings.get(world)
  if (dialects === undefined) {
    const hasDates = world.keepDates !== false && !keeps(world, 'kept-dates')
    dialects = tables[Number(hasDates) + (keeps(world, 'kept-types') ? 0 : 2)] as Dialects
    ofSettings.set(world, dialects)
  }
  return dialects
}

/** For the values of jobs, workflows and actors, which `keepDates: true` covers too. */
export function dialectOf(world: DateSetting): JsonDialect {
  return world.keepDates === true ? dialectsOf(world).dated : dialectFor(world)
}

/** For the values of other blocks: `base`, with dates under `compatibility: '0.5'`, and with types under `'0.7'`. */
export function dialectFor(world: DateSetting, base: BaseDialect = 'internal'): JsonDialect {
  return dialectsOf(world)[base]
}

/** Work in progress must not fail over a field that it may never use. */
function refusesLoss(dialect: JsonDialect): boolean {
  return keepsTypes(dialect) && !dialect.startsWith('lossless')
}

/** For a value in the store, which later updates build on. Refuses a part whose content JSON would lose. */
export function storedJson(field: string, value: unknown, dialect: JsonDialect = 'store'): string {
  return checkedJson(field, value, dialect, ({ kind }) => kind === 'converted')
}

/** For a job, message or input. Without `+types`, it writes a `NaN` as `null` and a `Map` as `{}`, and warns of each such loss once. */
export function valueJson(field: string, value: unknown, dialect: ValueDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => {
    if (misfit.kind === 'lost' && refusesLoss(dialect)) return false
    if (misfit.kind === 'lost') warnOfLoss(field, misfit)
    return misfit.kind === 'converted' || misfit.kind === 'lost'
  })
}

/**
 * For work in progress that Althing sets aside and resumes, such as partial results and checkpoints. The work must not notice the
 * pause, so a `NaN`, `Map`, `Set` or typed array is kept. Read it with {@link parseWorkingJson}.
 */
export function workingJson(field: string, value: unknown): string {
  return valueJson(field, value, 'lossless')
}

export function parseWorkingJson(text: string): unknown {
  return text === '' ? undefined : parseExactJson(text, 'lossless')
}

/** The parser for JSON that other programs write too. */
export function sharedJsonParser(world: Pick<World, 'compatibility'>): (text: string) => unknown {
  return keeps(world, 'large-integers') ? JSON.parse : (text) => parseExactJson(text, 'shared')
}

/** For state that lives on in memory, and must be the same when it is loaded. Refuses a `Date` too. */
export function unchangedJson(field: string, value: unknown, dialect: JsonDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => isKeptBigint(misfit, dialect))
}

/** As {@link unchangedJson}, for a value that is not frozen. So it can hold the bytes and typed arrays that come back as such. */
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
 * For what a handler returns. Handlers often return an object by accident, so only lost entries and numbers get a warning.
 * A small `bigint`, such as an ORM's row count, is kept: a refusal would fail work that is already done.
 * With `+types`, every loss is refused, except the `Response` of a handler that ends with a `fetch`.
 */
export function resultJson(field: string, value: unknown, dialect: ValueDialect = 'internal'): string {
  return checkedJson(field, value, dialect, (misfit) => {
    const { kind, part } = misfit
    if (kind === 'lost' && refusesLoss(dialect)) return isResponse(part)
    const hasContent = part instanceof Map || part instanceof Set ? part.size > 0 : typeof part === 'number'
    if (kind === 'lost' && hasContent) warnOfLoss(field, misfit)
    return kind !== 'unwritable'
  })
}

/** The value as other processes read it: itself, unless JSON converts a part or `dropsClasses` is set. Never throws: refusals are left to the write. */
export function asStored<Value>(value: Value, dialect: JsonDialect, dropsClasses: boolean): Value {
  let isConverted = dropsClasses && typeof value === 'object'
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

function warnOfDate(place: string): void {
  const advice =
    "Store a string or a number, or set compatibility: '0.7'. For jobs, workflows and actors, you can pass keepDates: true to open()"
  warnOnce(
    'ALTHING_DATE_AS_TEXT',
    place.replace(/\d+/g, ''),
    `${place} is a Date, but is read back as text. ${advice}`,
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
      if (dialect === 'internal' && isDate(misfit.part)) warnOfDate(field + misfit.place)
    })
  } catch (cause) {
    const details = isAlthingError(cause) ? cause.details : { field }
    const message = `${field} cannot be written as JSON: ${errorText(cause)}`
    throw new AlthingError('invalid-argument', message, { cause, outcome: 'none', details })
  }
}
