import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import type { Awaited, Line, LineView, Standing } from '../locks/line.ts'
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

/** Where programs leave the limit to an operator. */
const limitExpected = 100
/** Past it a waiter reads the whole line. */
const maxNearest = 1_000
/** At most this many waiters hear of every release. Each costs a watch event for each change of the line. */
const maxFront = 64
/** Waiters share their reads of the line. */
const decoded = new WeakMap<KeyValue, PermitEntry>()
const states = new WeakMap<readonly KeyValue[], SemaphoreState>()

export interface SemaphoreParty {
  readonly kv: KeyValue
  readonly entry: PermitEntry
  readonly holds: boolean
}

/** A semaphore at one revision, as its keys tell. */
export interface SemaphoreState {
  /** In the order of their coming. */
  readonly parties: readonly SemaphoreParty[]
  /** What an operator has set. */
  readonly set: (LimitEntry & { readonly modRevision: number }) | undefined
  /** What is in force: the operator's, else what the first in line says. */
  readonly limit: number | undefined
}

/**
 * A party holds as soon as its permits and those of all before it, whether they hold or wait, are within the limit: strictly first come, first served, so no
 * request for many permits starves. What is before a party only becomes less, so a turn once come stays; only a limit that is lowered lets those hold on
 * that are over it, and they are marked (`heldSinceMs`) by who lowers it. Waiters take their turns together, so a marked party may also stand behind one that waits.
 */
export function semaphoreState(kvs: readonly KeyValue[]): SemaphoreState {
  const limitKv = kvs.find(({ key }) => isLimitKey(key))
  const given = limitKv && decodeLimit(limitKv.value)
  const set = limitKv && given && { ...given, modRevision: limitKv.modRevision }
  const line = byCreation(kvs.filter(({ key }) => !isLimitKey(key))).map((kv) => {
    const entry = decoded.get(kv) ?? permitEntry(kv)
    decoded.set(kv, entry)
    return { kv, entry }
  })
  const limit = set?.limit ?? line[0]?.entry.limit
  let permits = permitsOf(line.filter(isMarked))
  const parties = line.map((party) => {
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

/** The line of a semaphore for one who wants `permits`, and says that the limit is `stated`, if it says so. */
export function semaphoreLine(name: string, permits: number, stated: number | undefined): Line {
  const span = semaphoreRange(name)
  const what = `semaphore "${name}"`
  const expected = Math.min(stated ?? limitExpected, maxNearest)
  return {
    name,
    what,
    span,
    ahead: [span],
    areManyServed: true,
    // Enough to prove that the party a front's length ahead still waits.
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
      // At the end of a long line, `admit` may have seen only callers with the same wrong limit.
      const isTurn = standing !== undefined && standing.waitsFor === undefined
      const { limit: inForce = limit } = state
      if (isTurn && inForce < limit && permitsOf(partiesBefore(state, own)) + permits > inForce)
        throw limitsConflict(what, name, limit, inForce)
      return standing
    },
  }
}

export function stateOf({ before, later = [], setting, whole }: LineView): SemaphoreState {
  if (whole === undefined)
    return semaphoreState([...(setting === undefined ? [] : [setting]), ...before, ...later])
  const state = states.get(whole) ?? semaphoreState(whole)
  states.set(whole, state)
  return state
}

/** Undefined when what was read does not tell: not whether anybody before waits, or not who holds beside the own permits. */
function standingAt(
  view: LineView,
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
  const passed = state.parties.filter((party) => party.kv.createRevision > own.token && isMarked(party))
  taken += permitsOf(passed)
  if (taken + permits <= limit) {
    // Later ones may hold too where permits are left, or where they were given under another limit.
    const mayOthersHold = taken + permits < limit || state.set !== undefined
    if (view.later === undefined && mayOthersHold) return undefined
    const holders = state.parties.filter(({ kv, holds }) => holds && kv.createRevision !== own.token)
    const live = [...holders.map(({ kv }) => kv.createRevision), own.token]
    return { waitsFor: undefined, turnsAhead: 0, compare: [compare], live, limit }
  }
  // No turn comes before that of an earlier waiter. So the front follows the releases, and each of the rest sleeps until one party has left the front.
  const ahead = waiting.at(-frontLength(limit)) ?? (view.hasAllBefore ? undefined : waiting[0])
  const waitsFor =
    ahead === undefined
      ? { ...semaphoreRange(name), isOver: untilFreed([...before, ...passed], taken + permits - limit) }
      : { key: ahead.key, isOver: () => true }
  return { waitsFor, turnsAhead, compare: [compare] }
}

/** The number of waiters that can get their permits at once. */
function frontLength(limit: number): number {
  return Math.min(limit, maxFront)
}

/** Counts the permits that these parties give up, so that a waiter reads the line only when its turn has come or the limit has changed. */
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
