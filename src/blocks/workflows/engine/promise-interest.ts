// Finds out whether a workflow still wants a promise's value, or has left it behind in a `Promise.race`.
// ECMAScript makes that observable: `await` reads the promise's `constructor`, while `Promise.race` reads it and then
// calls `then` with the race's own resolvers. Tracking adds no microtask, so it cannot change a replay.

/** `callbacks`: the promise has lost its races, but functions given to its `then` would still run. */
export type Interest = 'wanted' | 'callbacks' | 'none'

type Callback = ((value: unknown) => unknown) | null | undefined

type Resolvers = readonly [resolve: NonNullable<Callback>, reject: NonNullable<Callback>]

interface Uses {
  /** Reads of `constructor` that no combinator such as `Promise.race` has accounted for. */
  awaits: number
  readonly races: Resolvers[]
  /** It was given to `Promise.race` or the like. An async function that returns it only calls `then`. */
  isCombined?: boolean
  readonly derived: Promise<unknown>[]
}

// These only mark promises and resolvers that the user's code owns, and that must get no visible property.
const usesOf = new WeakMap<object, Uses>()
const calledResolvers = new WeakSet<object>()

const trackedPrototype = {
  __proto__: Promise.prototype,

  get constructor(): PromiseConstructor {
    const uses = usesOf.get(this)
    if (uses !== undefined) uses.awaits += 1
    return Promise
  },

  // oxlint-disable-next-line unicorn/no-thenable -- This is the prototype of real promises.
  then(this: Promise<unknown>, onValue: Callback, onError: Callback): Promise<unknown> {
    const uses = usesOf.get(this) as Uses
    const { awaits } = uses
    const isRace = isResolver(onValue) && isResolver(onError)
    const next = isRace
      ? Promise.prototype.then.call(this, noting(onValue), noting(onError))
      : Promise.prototype.then.call(this, onValue, onError)
    uses.awaits = isRace ? Math.max(0, awaits - 1) : awaits
    uses.isCombined ||= isRace && awaits > 0
    if (isRace) uses.races.push([onValue, onError])
    else uses.derived.push(trackInterest(next))
    return next
  },
}

export function trackInterest<Value>(promise: Promise<Value>): Promise<Value> {
  usesOf.set(promise, { awaits: 0, races: [], derived: [] })
  return Object.setPrototypeOf(promise, trackedPrototype)
}

/**
 * If in doubt, it answers `wanted`: for a promise that is untracked, unused so far, or awaited by an async function.
 */
export function interestIn(promise: Promise<unknown>): Interest {
  const { awaits = 0, races = [], derived = [] } = usesOf.get(promise) ?? {}
  const hasLost =
    awaits === 0 &&
    races.length + derived.length > 0 &&
    races.every((resolvers) => resolvers.some((each) => calledResolvers.has(each))) &&
    derived.every((each) => interestIn(each) !== 'wanted')
  if (!hasLost) return 'wanted'
  return derived.length > 0 ? 'callbacks' : 'none'
}

export function isUsed(promise: Promise<unknown>): boolean {
  return useCount(promise) > 0
}

export function isCombined(promise: Promise<unknown>): boolean {
  const { isCombined: isMember = false, derived = [] } = usesOf.get(promise) ?? {}
  return isMember || derived.some(isCombined)
}

/** The one consumer of the promise, past any `then`. `undefined` if it has none or several. */
export function onlyUseOf(promise: Promise<unknown>): 'await' | Resolvers | undefined {
  if (useCount(promise) !== 1) return undefined
  const { races, derived } = usesOf.get(promise) as Uses
  return derived[0] === undefined ? (races[0] ?? 'await') : onlyUseOf(derived[0])
}

function useCount(promise: Promise<unknown>): number {
  const { awaits = 0, races = [], derived = [] } = usesOf.get(promise) ?? {}
  return awaits + races.length + derived.length
}

function isResolver(callback: Callback): callback is NonNullable<Callback> {
  return typeof callback === 'function' && callback.name === '' && String(callback).includes('[native code]')
}

function noting(resolver: NonNullable<Callback>): NonNullable<Callback> {
  return (value) => {
    calledResolvers.add(resolver)
    return resolver(value)
  }
}
