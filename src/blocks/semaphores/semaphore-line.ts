import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import type { Awaited, WaitQueue, QueueView, Standing } from '../locks/line.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import {
  decodeLimit,
  isLimitKey,
  type LimitEntry,
  limitKey,
  type PermitEntry,
  permitEntry,
  semaphoreRange,
} from './semaphore-entry.ts'

/** The limit that sizes the reads if the caller passes none, and relies on an operator's. */
const limitExpected = 100
/** With a larger limit than this, a waiter reads the whole queue. */
const maxNearest = 1_000
/** The first waiters (the "front") watch every change of the queue. Each costs a watch event, so there are few. */
const maxFront = 64
/** Caches by the store's own key-value objects and lists, which waiters share through one read of the queue. */
const decoded = new WeakMap<KeyValue, PermitEntry>()
const states = new WeakMap<readonly KeyValue[], SemaphoreState>()

export interface SemaphoreParty {
  readonly kv: KeyValue
  readonly entry: PermitEntry
  readonly holds: boolean
}

/** A semaphore's holders, waiters and limit at one revision. */
export interface SemaphoreState {
  /** The holders and waiters, in arrival order. */
  readonly parties: readonly SemaphoreParty[]
  /** The limit that an operator has set. */
  readonly set: (LimitEntry & { readonly modRevision: number }) | undefined
  /** The limit in force: the operator's, or else the one that the earliest party passed. */
  readonly limit: number | undefined
}

/**
 * Decides who holds. A party holds once its permits plus those of all earlier parties fit the limit, so large
 * requests never starve. A party that is marked with `heldSinceMs` keeps holding even if the limit is lowered;
 * `setLimit` marks the holders. Waiters take their turns concurrently, so a marked party may come after one that
 * still waits.
 */
export function semaphoreState(kvs: readonly KeyValue[]): SemaphoreState {
  const limitKv = kvs.find(({ key }) => isLimitKey(key))
  const given = limitKv && decodeLimit(limitKv.value)
  const set = limitKv && given && { ...given, modRevision: limitKv.modRevision }
  const queue = byCreation(kvs.filter(({ key }) => !isLimitKey(key))).map((kv) => {
    const entry = decoded.get(kv) ?? permitEntry(kv)
    decoded.set(kv, entry)
    return { kv, entry }
  })
  const limit = set?.limit ?? queue[0]?.entry.limit
  let permits = permitsOf(queue.filter(isMarked))
  const parties = queue.map((party) => {
    if (!isMarked(party)) permits += party.entry.permits
    const holds = isMarked(party) || (limit !== undefined && permits <= limit)
    return { kv: party.kv, entry: party.entry, holds }
  })
  return { parties, set, limit }
}

function isMarked({ entry }: Pick<SemaphoreParty, 'entry'>): boolean {
  return entry.heldSinceMs !== undefined
}

function permitsOf(parties: readonly Pick<SemaphoreParty, 'entry'>[]): number {
  return parties.reduce((sum, { entry }) => sum + entry.permits, 0)
}

function partiesBefore({ parties }: SemaphoreState, own: Fence): readonly SemaphoreParty[] {
  return parties.filter(({ kv }) => kv.createRevision < own.token)
}

/** The wait queue of a semaphore, for a caller that wants `permits` and passed the limit `stated`, if any. */
export function semaphoreWaitQueue(name: string, permits: number, stated: number | undefined): WaitQueue {
  const span = semaphoreRange(name)
  const what = `semaphore "${name}"`
  const expected = Math.min(stated ?? limitExpected, maxNearest)
  return {
    name,
    what,
    span,
    ahead: [span],
    hasManyHolders: true,
    // Enough to show that the party one front's length ahead is still waiting.
    nearest: expected + frontLength(expected),
    room: expected,
    setting: limitKey(name),
    keyOf: (id) => span.key + id,
    admit: (view) => {
      const { set, parties } = stateOf(view)
      const theirs = parties[0]?.entry.limit
      if (set !== undefined || stated === undefined || theirs === undefined || theirs === stated) return
      throw limitsConflict(what, name, stated, theirs)
    },
    standing: (view, own) => {
      const state = stateOf(view)
      const limit = state.set?.limit ?? stated
      if (limit === undefined) throw noLimit(what, name)
      if (permits > limit)
        throw invalidArgument('permits', permits, `from 1 to ${limit}, the limit of ${what}`)
      const standing = standingAt(view, state, own, permits, limit, name)
      // At the end of a long queue, `admit` may have seen only callers with the same wrong limit.
      const isTurn = standing !== undefined && standing.waitsFor === undefined
      const { limit: inForce = limit } = state
      if (isTurn && inForce < limit && permitsOf(partiesBefore(state, own)) + permits > inForce)
        throw limitsConflict(what, name, limit, inForce)
      return standing
    },
  }
}

export function stateOf({ before, later = [], setting, whole }: QueueView): SemaphoreState {
  if (whole === undefined)
    return semaphoreState([...(setting === undefined ? [] : [setting]), ...before, ...later])
  const state = states.get(whole) ?? semaphoreState(whole)
  states.set(whole, state)
  return state
}

/** Returns `undefined` if the view does not show whether an earlier party waits, or who else holds. */
function standingAt(
  view: QueueView,
  state: SemaphoreState,
  own: Fence,
  permits: number,
  limit: number,
  name: string,
): Standing | undefined {
  const before = partiesBefore(state, own)
  const compare = writtenAt(limitKey(name), state.set?.modRevision ?? 0)
  let taken = 0
  const waiting: KeyValue[] = []
  for (const { kv, entry } of before) {
    taken += entry.permits
    if (taken > limit && entry.heldSinceMs === undefined) waiting.push(kv)
  }
  let turnsAhead = waiting.length + 1
  if (!view.hasAllBefore) {
    if (waiting.length === 0) return undefined
    turnsAhead = Math.max(turnsAhead, (view.counts[0] ?? 0) - limit)
  }
  // A later waiter may have taken its turn just before the limit was lowered.
  const laterHolders = state.parties.filter((party) => party.kv.createRevision > own.token && isMarked(party))
  taken += permitsOf(laterHolders)
  if (taken + permits <= limit) {
    // Later parties may hold too, if permits are left or were granted under another limit.
    const mayOthersHold = taken + permits < limit || state.set !== undefined
    if (view.later === undefined && mayOthersHold) return undefined
    const holders = state.parties.filter(({ kv, holds }) => holds && kv.createRevision !== own.token)
    const live = [...holders.map(({ kv }) => kv.createRevision), own.token]
    return { waitsFor: undefined, turnsAhead: 0, compare: [compare], live, limit }
  }
  // Turns come in order. So only the front watches the releases; each other waiter sleeps until one party leaves it.
  const ahead = waiting.at(-frontLength(limit)) ?? (view.hasAllBefore ? undefined : waiting[0])
  const waitsFor =
    ahead === undefined
      ? { ...semaphoreRange(name), isOver: untilFreed([...before, ...laterHolders], taken + permits - limit) }
      : { key: ahead.key, isOver: () => true }
  return { waitsFor, turnsAhead, compare: [compare] }
}

/** The number of waiters that can get their permits at once. */
function frontLength(limit: number): number {
  return Math.min(limit, maxFront)
}

/** Counts the permits that these parties release, so a waiter reads only once enough are free or the limit changes. */
function untilFreed(parties: readonly SemaphoreParty[], missing: number): Awaited['isOver'] {
  const left = new Map(parties.map(({ kv, entry }) => [kv.key, entry.permits]))
  return (event) => {
    if (event.type !== 'delete') return isLimitKey(event.kv.key)
    missing -= left.get(event.key) ?? 0
    left.delete(event.key)
    return missing <= 0 || isLimitKey(event.key)
  }
}

function limitsConflict(what: string, name: string, stated: number, theirs: number): AlthingError {
  return refusal(
    'conflict',
    `${what} is in use with a limit of ${theirs}, but this call passes ${stated}: use the same limit everywhere, or call ` +
      `setLimit("${name}", ...)`,
    { name, limit: theirs, stated },
  )
}

function noLimit(what: string, name: string): AlthingError {
  return refusal(
    'not-found',
    `${what} has no limit: pass the limit option, or call setLimit("${name}", ...)`,
    { name },
  )
}
