import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import type { Line, LineView, Standing } from '../locks/line.ts'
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
const nearestMax = 1_000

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
 * that are over it, and they are marked (`heldSinceMs`) by who lowers it.
 */
export function semaphoreState(kvs: readonly KeyValue[]): SemaphoreState {
  const limitKv = kvs.find(({ key }) => isLimitKey(key))
  const entry = limitKv === undefined ? undefined : decodeLimit(limitKv.value)
  const set =
    limitKv === undefined || entry === undefined ? undefined : { ...entry, modRevision: limitKv.modRevision }
  const line = byCreation(kvs.filter(({ key }) => !isLimitKey(key))).map((kv) => ({
    kv,
    entry: permitEntry(kv),
  }))
  const limit = set?.limit ?? line[0]?.entry.limit
  let permits = 0
  const parties = line.map((party) => {
    permits += party.entry.permits
    return {
      ...party,
      holds: party.entry.heldSinceMs !== undefined || (limit !== undefined && permits <= limit),
    }
  })
  return { parties, set, limit }
}

/** The line of a semaphore for one who wants `permits`, and says that the limit is `stated`, if it says so. */
export function semaphoreLine(name: string, permits: number, stated: number | undefined): Line {
  const span = semaphoreRange(name)
  const what = `semaphore "${name}"`
  return {
    name,
    what,
    span,
    ahead: [span],
    areManyServed: true,
    // One more than can hold: so the last of them waits.
    nearest: Math.min(stated ?? limitExpected, nearestMax) + 1,
    setting: limitKey(name),
    keyOf: (id) => span.key + id,
    admit: (view) => {
      const { set, parties } = stateOf(view)
      const theirs = parties[0]?.entry.limit
      if (set !== undefined || stated === undefined || theirs === undefined || theirs === stated) return
      throw limitsConflict(what, name, stated, theirs)
    },
    standing: (view, own) => {
      const limit = stateOf(view).set?.limit ?? stated
      if (limit === undefined) throw noLimit(what, name)
      if (permits > limit)
        throw invalidArgument('permits', permits, `from 1 to ${limit}, the limit of ${what}`)
      return standingAt(view, own, permits, limit, name)
    },
  }
}

export function stateOf({ before, later = [], setting }: LineView): SemaphoreState {
  return semaphoreState([...(setting === undefined ? [] : [setting]), ...before, ...later])
}

/** Undefined when what was read does not tell: not whether anybody before waits, or not who holds beside the own permits. */
function standingAt(
  view: LineView,
  own: Fence,
  permits: number,
  limit: number,
  name: string,
): Standing | undefined {
  const state = stateOf(view)
  const before = state.parties.filter(({ kv }) => kv.createRevision < own.token)
  const compare = writtenAt(limitKey(name), state.set?.modRevision ?? 0)
  let taken = 0
  let lastWaiting: KeyValue | undefined
  let turnsAhead = 1
  for (const { kv, entry } of before) {
    taken += entry.permits
    if (taken <= limit || entry.heldSinceMs !== undefined) continue
    lastWaiting = kv
    turnsAhead += 1
  }
  if (!view.hasAllBefore) {
    if (lastWaiting === undefined) return undefined
    turnsAhead = Math.max(turnsAhead, (view.counts[0] ?? 0) - limit)
  }
  if (taken + permits <= limit) {
    // Later ones may hold too where permits are left, or where they were given under another limit.
    const mayOthersHold = taken + permits < limit || state.set !== undefined
    if (view.later === undefined && mayOthersHold) return undefined
    const holders = state.parties.filter(({ kv, holds }) => holds && kv.createRevision !== own.token)
    const live = [...holders.map(({ kv }) => kv.createRevision), own.token]
    return { waitsFor: undefined, turnsAhead: 0, compare: [compare], live, limit }
  }
  // Behind another that waits, nothing but its turn or its leaving can matter. Who is first of those that wait looks at every change.
  const waitsFor =
    lastWaiting === undefined
      ? { ...semaphoreRange(name), isOver: mayMakeRoom }
      : { key: lastWaiting.key, isOver: () => true }
  return { waitsFor, turnsAhead, compare: [compare] }
}

function mayMakeRoom(event: WatchEvent): boolean {
  return event.type === 'delete' || isLimitKey(event.kv.key)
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
