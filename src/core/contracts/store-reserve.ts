/**
 * The share of its reserve that a full store grants to each kind of write. The reserve lies above the quota:
 *
 * `quota | start (to 1/4) | finish (to 3/4) | upkeep (to 1)`
 *
 * Workers stop starting work long before its results stop fitting, and the last part stays free for clean-up. A
 * transaction's keys decide its share, so no request needs a flag. Each block declares its keys in its `block.ts`.
 */
import { isAlthingError } from './errors.ts'
import type { Compare, Operation } from './store.ts'

export const reserveShares = { none: 0, move: 0.125, start: 0.25, finish: 0.75, upkeep: 1 } as const

/** The reserve is this part of the quota, and at least `minBytes`. */
export const reserveSize = { share: 1 / 16, minBytes: 8 * 1024 * 1024 } as const

const blocksPrefix = '/althing/'

/** Matches keys by their prefix below `/althing/`, or none without patterns. In a pattern, `*` is one segment. */
export function keysUnder(patterns: readonly string[]): RegExp {
  return new RegExp(`^${blocksPrefix}(?:${patterns.join('|').replaceAll('*', '[^/]+') || '(?!)'})`)
}

/** A block's keys that decide a share. Each is a pattern for {@link keysUnder}. */
export interface ReservedKeys {
  /** Claims on work. Putting one starts work, and requiring one counts as `inFlight`. */
  readonly runs?: readonly string[]
  /** Work in flight. A transaction that requires one of these keys may write anything, also the user's keys. */
  readonly inFlight?: readonly string[]
  /** Writes that begin by putting one get no reserve, whatever else they do. */
  readonly newWork?: readonly string[]
  /** Work that must move to a `moved` key before it can run. Moving takes space, so it stops before starting does. */
  readonly unmoved?: readonly string[]
  readonly moved?: readonly string[]
  /** Keys that are needed to start work, but that traffic can multiply. */
  readonly start?: readonly string[]
  /** Keys of live processes, positions, and the records that a deletion or a cancellation leaves. */
  readonly upkeep?: readonly string[]
}

/** Returns the fraction of a full store's reserve that a transaction may use: the lowest among its puts. */
export type ReserveShare = (txn: {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
  readonly else: readonly Operation[]
}) => number

/** Whether freeing space would help. Other `no-space` errors name a `limit`, such as the keys on a lease. */
export function isStoreFull(error: unknown): boolean {
  return isAlthingError(error, 'no-space') && error.details?.['limit'] === undefined
}

export function isBlockKey(key: string): boolean {
  return key.startsWith(blocksPrefix)
}

export function beginsWithPut(keys: RegExp, operations: readonly Operation[]): boolean {
  const first = operations[0]
  return first?.op === 'put' && keys.test(first.key)
}

/** Builds the rule for a store's blocks. `held` are the keys of work in flight that a transaction requires to exist. */
export function reserveShareBy(blocks: readonly ReservedKeys[]): ReserveShare {
  const keysOf = (...kinds: readonly (keyof ReservedKeys)[]): RegExp =>
    keysUnder(blocks.flatMap((block) => kinds.flatMap((kind) => block[kind] ?? [])))
  const runs = keysOf('runs')
  const inFlight = keysOf('runs', 'inFlight')
  const newWork = keysOf('newWork')
  const unmoved = keysOf('unmoved')
  const moved = keysOf('moved')
  const start = keysOf('start')
  const upkeep = keysOf('upkeep')

  const movesWork = (operations: readonly Operation[]): boolean =>
    beginsWithPut(moved, operations) && operations.some(({ op, key }) => op !== 'range' && unmoved.test(key))
  const requiresWork = ({ key, op, value }: Compare): boolean =>
    (op === '>' || (op === '=' && value !== 0)) && inFlight.test(key)

  function shareOfPut(key: string, held: ReadonlySet<string>): number {
    if (runs.test(key) && !held.has(key)) return reserveShares.start
    if (held.size > 0) return reserveShares.finish
    if (upkeep.test(key)) return reserveShares.upkeep
    return start.test(key) ? reserveShares.start : reserveShares.none
  }

  return (txn) => {
    if (beginsWithPut(newWork, txn.then)) return movesWork(txn.then) ? reserveShares.move : reserveShares.none
    const held = new Set(txn.compare.filter(requiresWork).map(({ key }) => key))
    let share: number = reserveShares.upkeep
    for (const { op, key } of txn.then) if (op === 'put') share = Math.min(share, shareOfPut(key, held))
    for (const { op, key } of txn.else) if (op === 'put') share = Math.min(share, shareOfPut(key, new Set()))
    return share
  }
}

/** For a store that was opened without blocks: no put may use the reserve. */
export const withoutBlocks: ReserveShare = reserveShareBy([])
