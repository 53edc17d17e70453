import { isDate } from '../../core/base/any-realm.ts'

type State = Readonly<Record<string, unknown>>

// Guards the dates in actors' state. A frozen `Date` can still be changed, so this undoes any change that was not
// passed to `set` before the next method runs.
export class StateDates {
  /** The stored time of each date, keyed by the user's field value. A type without dates never creates this. */
  #times: WeakMap<object, Map<Date, number>> | undefined

  /** Copies the dates in a field's frozen value, and tracks the copies. Parts without a date are not copied. */
  own<T>(value: T, stored?: ReadonlyMap<Date, number>): T {
    const times = new Map<Date, number>()
    const copy = withDates(value, (date) => {
      const own = Object.freeze(new Date(stored?.get(date) ?? date.getTime()))
      times.set(own, own.getTime())
      return own
    })
    if (times.size > 0) (this.#times ??= new WeakMap()).set(copy as object, times)
    return copy
  }

  /** Tracks a value that a method sets. It is copied only if it was set before with other times. */
  keep<T>(value: T): T {
    const known = this.#times?.get(value as object)
    if (known !== undefined) return hasChanged(known) ? this.own(value) : value
    const times = new Map<Date, number>()
    withDates(value, (date) => {
      times.set(date, date.getTime())
      return date
    })
    if (times.size > 0) (this.#times ??= new WeakMap()).set(value as object, times)
    return value
  }

  /** Returns the state with the stored times back in any date that has been changed. */
  asStored(state: State): State {
    if (this.#times === undefined) return state
    for (const field in state) {
      const times = this.#times.get(state[field] as object)
      if (times !== undefined && hasChanged(times))
        state = Object.freeze({ ...state, [field]: this.own(state[field], times) })
    }
    return state
  }
}

function hasChanged(times: ReadonlyMap<Date, number>): boolean {
  for (const [date, ms] of times) if (!Object.is(date.getTime(), ms)) return true
  return false
}

/** Maps every date in a value through `replace`. Changed containers are frozen copies, and the others are shared. */
function withDates<T>(value: T, replace: (date: Date) => Date): T {
  if (typeof value !== 'object' || value === null) return value
  if (isDate(value)) return replace(value) as T
  const isPlain = isRecord(value)
  const items = Symbol.iterator in value ? (value as Iterable<unknown>) : []
  const parts = isPlain ? Object.entries(value) : [...items]
  const copies = parts.map((part) => withDates(part, replace))
  if (copies.every((copy, index) => Object.is(copy, parts[index]))) return value
  const entries = copies as [string, unknown][]
  if (Array.isArray(value)) return Object.freeze(copies) as T
  if (isPlain) return Object.freeze(Object.fromEntries(entries)) as T
  const collection = value.constructor.name === 'Map' ? new Map(entries) : new Set(copies)
  return Object.freeze(Object.defineProperties(collection, frozenMethods)) as T
}

function refuseChange(): never {
  throw new TypeError("a Map or Set in an actor's state is frozen; change a copy, and pass it to self.set()")
}

/** Replacements for the methods of `Map` and `Set` that `Object.freeze` does not stop. */
export const frozenMethods = Object.fromEntries(
  ['set', 'add', 'delete', 'clear'].map((name) => [name, { value: refuseChange }]),
)

/** A plain object, also one of another realm. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}
