// A fact is a value that has left a run: a reply, the published state, a child's input or a step's declared arguments.
// This module gives facts a short stored form, and compares a stored one with what a replay computes. No I/O.
import { isPlainRecord, isDate } from '../../../core/base/any-realm.ts'
import { exactJson } from '../../../core/base/exact-json.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { valueIn } from './values.ts'

/** One part of a fact that a replay computes differently. */
export interface FactChange {
  /** Such as `fees.*.cents in the published state`. It holds no data, so it may be logged. */
  readonly subject: string
  /** Such as `from 200 to 300`. */
  readonly values: string
  /** Identifies the new values. */
  readonly digest: string
}

type Fields = Readonly<Record<string, unknown>>

export const publishedState = 'the published state'
/** The fact for an update that was rejected. The error's wording may change. */
export const refusedUpdate = '(a refusal)'

const maxFactChars = 512
const maxFields = 32
const digestStart = '(a large value with the digest '
const digestChars = 16
/** A field that is no longer than its digest is always kept. */
const minFieldChars = 50
const shownChars = 80
/** A time that is this close to the present was read from the clock. */
const clockReadingMs = 60_000

export const wholeText = (value: unknown): string => exactJson(value, valueDialects.internal)

/** The stored form of a fact. In a large one, digests take the place of the long fields. */
export function factText(value: unknown): string {
  const text = wholeText(value)
  if (text.length <= maxFactChars) return text
  const fields = isPlainRecord(value) ? Object.entries(value) : []
  if (fields.length === 0 || fields.length > maxFields) return JSON.stringify(digestFor(text))
  const fieldChars = Math.max(minFieldChars, maxFactChars / fields.length)
  const shortened = fields.map(([name, field]) => {
    const fieldText = wholeText(field)
    return [name, fieldText.length <= fieldChars ? field : digestFor(fieldText)]
  })
  return wholeText(Object.fromEntries(shortened))
}

/** Compares two JSON texts of the fact that `name` describes. `stored` may come from {@link factText}. */
export function changesOf(name: string, stored: string, replayed: string, nowMs: number): FactChange[] {
  const changes = new Map<string, FactChange>()
  const compare = (path: readonly string[], before: unknown, after: unknown): void => {
    if (isPlainRecord(before) && isPlainRecord(after)) {
      // A field that only the replay has was never told to anybody, so it contradicts nothing.
      const fields = name === publishedState ? notRenamed(before, after, nowMs) : Object.keys(before)
      for (const field of fields) compare([...path, field], before[field], after[field])
    } else if (Array.isArray(before) && Array.isArray(after) && before.length === after.length) {
      for (const [i, item] of before.entries()) compare([...path, '*'], item, after[i])
    } else if (!isSame(before, after) && !isTimestamp(before, after, nowMs)) {
      const subject = path.length === 0 ? name : `${path.join('.')} in ${name}`
      const change = { subject, values: `from ${shown(before)} to ${shown(after)}`, digest: wholeText(after) }
      addChange(changes, change)
    }
  }
  compare([], valueIn(stored), valueIn(replayed))
  return [...changes.values()]
}

/** The fields of a stored state, except those whose value the replay has under a new name. */
function notRenamed(before: Fields, after: Fields, nowMs: number): string[] {
  const added = new Set(Object.keys(after).filter((field) => !Object.hasOwn(before, field)))
  if (added.size > maxFields) return Object.keys(before)
  return Object.keys(before).filter((field) => {
    if (Object.hasOwn(after, field)) return true
    const stored = wholeText(before[field])
    const newName = added
      .values()
      .find((each) => changesOf(publishedState, stored, wholeText(after[each]), nowMs).length === 0)
    return newName === undefined || !added.delete(newName)
  })
}

/** Keeps one change for each subject. It shows the first values, and its digest covers all. */
export function addChange(changes: Map<string, FactChange>, change: FactChange): void {
  const first = changes.get(change.subject) ?? change
  const digest = digestOf([first.digest, change.digest]).slice(0, digestChars)
  changes.set(change.subject, { ...first, digest })
}

function isSame(before: unknown, after: unknown): boolean {
  const text = wholeText(after)
  const isDigest = typeof before === 'string' && before.startsWith(digestStart)
  return isDigest ? before === digestFor(text) : wholeText(before) === text
}

/** A field such as `updatedAt: new Date()` differs in every replay, although the code is the same. */
function isTimestamp(before: unknown, after: unknown, nowMs: number): boolean {
  return Math.abs(timeIn(after) - nowMs) < clockReadingMs && timeIn(before) <= nowMs + clockReadingMs
}

/** Returns NaN unless the value is a date, an ISO time or a number. */
function timeIn(value: unknown): number {
  if (typeof value === 'string') return /^\d{4}-\d\d-\d\dT/.test(value) ? Date.parse(value) : Number.NaN
  return typeof value === 'number' || isDate(value) ? Number(value) : Number.NaN
}

function digestFor(text: string): string {
  return `${digestStart}${digestOf(text).slice(0, digestChars)})`
}

function shown(value: unknown): string {
  const isPlaceholder =
    typeof value === 'string' && (value === refusedUpdate || value.startsWith(digestStart))
  if (isPlaceholder) return value
  const text = wholeText(value).replaceAll('\t', '') || 'undefined'
  return text.length > shownChars ? `${text.slice(0, shownChars)}…` : text
}
