import { byteStringFromText } from '../../core/base/bytes.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { ActorKeys } from './actor-keys.ts'
import type { ActorMethod, ActorMethods, ActorsOptions } from './actor-types.ts'

export type AnyState = Readonly<Record<string, unknown>>
export type AnyOptions = ActorsOptions<AnyState, unknown, ActorMethods<AnyState, unknown>>

const partsMax = 32
const partitionsMax = 1_024
const depthMax = 200

/** The checked definition of the actors of one name. */
export class ActorKind {
  readonly name: string
  readonly keys: ActorKeys
  readonly prefix: string
  /** `undefined`: the number that the store has, or the default. */
  readonly partitions: number | undefined
  readonly watched: readonly string[]
  /** Otherwise only the keys of sagas outlast their receipts. */
  readonly keepsAllKeys: boolean
  readonly keepKeysMs: number
  readonly defaults: AnyState
  /** Each part, with the start of its keys. */
  readonly parts: ReadonlyMap<string, string>
  readonly methods: ReadonlyMap<string, ActorMethod<AnyState, unknown>>
  readonly wake: AnyOptions['wake']
  readonly sleep: AnyOptions['sleep']

  constructor(name: string, options: AnyOptions) {
    this.name = name
    this.keys = new ActorKeys(name)
    assertKnownOptions(options, [
      'state',
      'methods',
      'wake',
      'sleep',
      'prefix',
      'partitions',
      'watched',
      'keepKeysFor',
    ])
    const {
      state,
      methods,
      wake,
      sleep,
      partitions,
      prefix = `/actors/${keySegment('name', name)}/`,
    } = options
    if (checkedPrefix(prefix).startsWith('/althing/'))
      throw invalidArgument('prefix', prefix, "outside of '/althing/'")
    this.prefix = prefix
    this.partitions =
      partitions === undefined ? undefined : wholeNumber('partitions', partitions, 1, partitionsMax)
    this.parts = new Map(partNames(state).map((part) => [part, byteStringFromText(`${prefix}${part}/`)]))
    const { watched = [] } = options
    if (!Array.isArray(watched) || !watched.every((part) => this.parts.has(part)))
      throw invalidArgument(
        'watched',
        watched,
        `a list of state fields: ${[...this.parts.keys()].join(', ')}`,
      )
    this.watched = [...watched]
    this.keepsAllKeys = options.keepKeysFor !== undefined
    this.keepKeysMs = durationArgument('keepKeysFor', options.keepKeysFor ?? '1d', 1)
    this.defaults = frozenJson('state', { ...state })
    if (!isRecord(methods)) throw invalidArgument('methods', methods, 'an object of functions')
    this.methods = new Map(Object.entries(methods))
    for (const [method, run] of this.methods)
      assertFunction(`methods.${checkedName('a method', method)}`, run)
    if (wake !== undefined) assertFunction('wake', wake)
    if (sleep !== undefined) assertFunction('sleep', sleep)
    this.wake = wake
    this.sleep = sleep
  }

  assertMethod(method: string): void {
    if (!this.methods.has(method))
      throw invalidArgument('method', method, `one of ${[...this.methods.keys()].join(', ')}`)
  }
}

/**
 * Freezes a value and all that it holds, so that nothing changes the state behind the store's back. Throws `invalid-argument` for a value that would come back
 * from the store as something else.
 */
export function frozenJson<T>(field: string, value: T, depth = 0): T {
  if (typeof value !== 'object') {
    const isJson =
      typeof value === 'number'
        ? Number.isFinite(value)
        : typeof value === 'string' ||
          typeof value === 'boolean' ||
          typeof value === 'bigint' ||
          value === undefined
    if (isJson) return value
    throw invalidArgument(
      `a value in ${field}`,
      typeof value === 'number' ? value : `a ${typeof value}`,
      'JSON',
    )
  }
  if (value === null || Object.isFrozen(value)) return value
  if (depth > depthMax)
    throw invalidArgument(field, 'circular or too deep', `JSON of at most ${depthMax} levels`)
  if (Array.isArray(value)) {
    for (const each of value)
      if (frozenJson(field, each, depth + 1) === undefined)
        throw invalidArgument(`an item in ${field}`, each, 'JSON')
  } else if (isRecord(value)) for (const key in value) frozenJson(field, value[key], depth + 1)
  else throw invalidArgument(`a value in ${field}`, `a ${value.constructor.name}`, 'JSON')
  return Object.freeze(value)
}

/** A plain object, also one of another realm. */
function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

function checkedPrefix(prefix: string): string {
  if (typeof prefix === 'string' && prefix.length > 0 && prefix.length <= 2_400) return prefix
  throw invalidArgument('prefix', prefix, "a key prefix, such as '/shop/'")
}

function partNames(state: unknown): string[] {
  if (!isRecord(state))
    throw invalidArgument('state', state, 'an object with the initial value of each field')
  const parts = Object.keys(state)
  if (parts.length > partsMax)
    throw invalidArgument('the number of parts', parts.length, `at most ${partsMax}`)
  for (const part of parts)
    if (checkedName('a part', part).includes('/') || part === '__proto__')
      throw invalidArgument('a part', part, "a name without '/', and not __proto__")
  return parts
}

function assertFunction(field: string, value: unknown): void {
  if (typeof value !== 'function') throw invalidArgument(field, value, 'a function')
}
