// The token bucket that processes share, and how one of them books a chunk of it. Pure: time is given. `Amounts` are
// pairs of tokens and requests. A peer is a process that uses the bucket, and a key is the user that a call is for.
//
// A booking may overdraw the bucket. Its process then sleeps until the refill has paid for it, so processes take
// turns without polling. The bucket and the chunks together never hold more than one period's budget.
import { type Amounts, amountsOf, covers, least, minus, nothing, plus } from './amounts.ts'

export interface Bounds {
  readonly sizes: Amounts
  readonly everyMs: number
}

/** One process's entry in the record, as of its last write. */
export interface Peer {
  /** An upper bound on what the process has booked and may still spend. */
  readonly held: Amounts
  readonly heldUntilMs: number
  /** The priority of the calls that the process has not booked yet. It counts only if `keys` is not 0. */
  readonly priority: number
  readonly keys: number
  /** The keys that have the most waiters in the process. */
  readonly busiest: readonly string[]
  /** When the process will book again. */
  readonly nextMs: number
}

/** The shared bucket, as the store holds it. A missing record means a full bucket. */
export interface BudgetRecord {
  readonly atMs: number
  /** What the bucket holds. It is negative until the refill has paid for an overdraft. */
  readonly level: Amounts
  /** The sum of all refills and corrections so far. It measures when an overdraft has been paid for. */
  readonly credited: Amounts
  /** The fraction of the normal refill rate. The provider's 429s lower it, and it recovers over time. */
  readonly pace: number
  readonly pausedUntilMs: number
  readonly peers: Readonly<Record<string, Peer>>
}

/** A summary of one process's waiters. `head` is the cost of the next one, and `total` the cost of all. */
export interface Demand {
  readonly head: Amounts
  readonly priority: number
  /** The number of keys that wait at this priority. */
  readonly keys: number
  readonly total: Amounts
  readonly count: number
}

export interface Booking {
  readonly amounts: Amounts
  /** The booking is paid for once the record's `credited` has reached this mark. */
  readonly mark: Amounts
  /** If the booking overdraws the bucket, its process books nothing more until this time. */
  readonly restUntilMs: number
}

/** While the budget is short, each process books about once in this time. */
export const roundMs = 250
const roundMsPerPeer = 50
const maxRestMs = 2_000
/** A peer's demand counts for this long after it should have booked again. */
const lateMs = 1_000
const slowing = { factor: 0.7, min: 0.1, recoveryMs: 60_000 }

export function fullRecord({ sizes }: Bounds, atMs: number): BudgetRecord {
  return { atMs, level: sizes, credited: nothing, pace: 1, pausedUntilMs: 0, peers: {} }
}

function ratesOf({ pace }: BudgetRecord, { sizes, everyMs }: Bounds): Amounts {
  return amountsOf((i) => (sizes[i] * pace) / everyMs)
}

function heldAt(peers: readonly Peer[], atMs: number): Amounts {
  return peers.reduce((sum, { held, heldUntilMs }) => (heldUntilMs > atMs ? plus(sum, held) : sum), nothing)
}

/** Refills the bucket, and forgets the processes that have fallen silent. */
export function advanced(record: BudgetRecord, bounds: Bounds, nowMs: number): BudgetRecord {
  const peers = Object.values(record.peers)
  const rates = ratesOf(record, bounds)
  const startMs = Math.min(nowMs, Math.max(record.atMs, record.pausedUntilMs))
  // Held chunks cap the bucket, so refill in steps, from one chunk's expiry to the next.
  const lapses = peers.map(({ heldUntilMs }) => heldUntilMs).filter((ms) => ms > startMs && ms < nowMs)
  let level = record.level
  let fromMs = startMs
  for (const toMs of [...lapses.sort((a, b) => a - b), nowMs]) {
    const refill = amountsOf((i) => rates[i] * (toMs - fromMs))
    level = least(plus(level, refill), minus(bounds.sizes, heldAt(peers, fromMs)))
    fromMs = toMs
  }
  const isLive = ({ heldUntilMs, nextMs }: Peer): boolean => Math.max(heldUntilMs, nextMs + lateMs) > nowMs
  return {
    ...record,
    atMs: nowMs,
    level,
    credited: amountsOf((i) => record.credited[i] + rates[i] * (nowMs - startMs)),
    pace: Math.min(1, record.pace + (nowMs - startMs) / slowing.recoveryMs),
    peers: Object.fromEntries(Object.entries(record.peers).filter(([, peer]) => isLive(peer))),
  }
}

/** Applies a 429 from the provider: empties the bucket, pauses the refill, and slows it afterwards. */
export function throttled(record: BudgetRecord, untilMs: number): BudgetRecord {
  const isNew = record.pausedUntilMs <= record.atMs
  const pace = isNew ? Math.max(slowing.min, record.pace * slowing.factor) : record.pace
  const pausedUntilMs = Math.max(record.pausedUntilMs, untilMs)
  return { ...record, level: least(record.level, nothing), pace, pausedUntilMs }
}

/** Takes back unused tokens, and charges what calls have cost beyond their estimates. */
export function settled(
  record: BudgetRecord,
  { sizes }: Bounds,
  unused: Amounts,
  owed: Amounts,
): BudgetRecord {
  // The overdraft is capped at two periods' budget.
  const level = amountsOf((i) => Math.max(-2 * sizes[i], record.level[i] + unused[i] - owed[i]))
  const isPaused = record.pausedUntilMs > record.atMs
  const credited = minus(record.credited, owed)
  return { ...record, level: isPaused ? least(level, nothing) : level, credited }
}

/** When the refill will have paid for a booking. A refund may make that earlier. */
export function dueMsOf(record: BudgetRecord, bounds: Bounds, mark: Amounts): number {
  const rates = ratesOf(record, bounds)
  const waits = amountsOf((i) => (record.level[i] >= 0 ? 0 : (mark[i] - record.credited[i]) / rates[i]))
  return Math.max(record.atMs, record.pausedUntilMs) + Math.max(0, ...waits)
}

const othersIn = ({ peers }: BudgetRecord, id: string): Peer[] =>
  Object.entries(peers).flatMap(([each, peer]) => (each === id ? [] : peer))

const isWaiting = ({ keys, nextMs }: Peer, atMs: number): boolean => keys > 0 && nextMs + lateMs > atMs

/** For each key that waits in other processes, counts those processes plus this one. */
export function spreadOf(record: BudgetRecord, id: string): Map<string, number> {
  const spread = new Map<string, number>()
  for (const peer of othersIn(record, id))
    if (isWaiting(peer, record.atMs))
      for (const key of peer.busiest) spread.set(key, (spread.get(key) ?? 1) + 1)
  return spread
}

/** How much this process may hold: one period's budget, minus what the other processes hold. */
export function roomFor(record: BudgetRecord, bounds: Bounds, id: string): Amounts {
  return minus(bounds.sizes, heldAt(othersIn(record, id), record.atMs))
}

/** Returns `undefined` if the process may book now. Otherwise returns when to retry, and the priority to announce. */
export function obstacleTo(
  record: BudgetRecord,
  bounds: Bounds,
  id: string,
  { head, priority }: Demand,
): Pick<Peer, 'priority' | 'nextMs'> | undefined {
  const { atMs } = record
  const others = othersIn(record, id)
  const retryTime = (times: readonly number[]): number => Math.max(atMs + roundMs, Math.min(...times))
  // A call that lacks room outranks its equals until it has booked. Otherwise their small chunks could starve it.
  // Half a step of priority does that without outranking the next level.
  const hasRoom = covers(roomFor(record, bounds, id), head)
  const rank = !hasRoom || record.peers[id]?.priority === priority + 0.5 ? priority + 0.5 : priority
  const ahead = others.filter((peer) => isWaiting(peer, atMs) && peer.priority > rank)
  if (ahead.length > 0) return { priority: rank, nextMs: retryTime(ahead.map(({ nextMs }) => nextMs)) }
  if (hasRoom) return undefined
  const expiries = others.map(({ heldUntilMs }) => heldUntilMs).filter((ms) => ms > atMs)
  return { priority: rank, nextMs: retryTime(expiries) }
}

/**
 * Sizes the next chunk of a process that holds `pool`. Processes share a round by the number of keys that wait in
 * each. `ahead` is for calls that have not come yet, and is granted only if the bucket has tokens to spare.
 */
export function bookingFor(
  record: BudgetRecord,
  bounds: Bounds,
  id: string,
  { demand, pool, ahead }: { readonly demand: Demand; readonly pool: Amounts; readonly ahead: Amounts },
): Booking {
  const { atMs, level, credited } = record
  const { head, total, count, keys, priority } = demand
  const rivals = othersIn(record, id).filter((peer) => isWaiting(peer, atMs) && peer.priority >= priority)
  // This process's fraction of all waiting keys decides how many of a round's calls it books.
  const share = keys / rivals.reduce((sum, peer) => sum + peer.keys, keys)
  const rates = ratesOf(record, bounds)
  const callsIn = (amounts: Amounts): number => Math.min(...amountsOf((i) => (amounts[i] * count) / total[i]))
  const msFor = (amounts: Amounts): number => Math.max(...amountsOf((i) => amounts[i] / rates[i]))
  const lengthMs = Math.max(roundMs, roundMsPerPeer * rivals.length)
  const callsPerRound = (lengthMs * count) / msFor(total)
  const calls = callsIn(pool) + Math.max(1, share * Math.max(callsPerRound, callsIn(level)))
  const room = roomFor(record, bounds, id)
  const needed = amountsOf((i) => Math.max(head[i], Math.min(total[i], (calls * total[i]) / count)))
  const isPlenty = rivals.length === 0 && covers(plus(level, pool), total)
  const spare = amountsOf((i) => (isPlenty ? Math.min(ahead[i], (level[i] + pool[i] - total[i]) / 2) : 0))
  // Book what the calls need plus the spare, within the room, less what the pool already holds.
  const amounts = amountsOf((i) => Math.max(0, Math.min(room[i], needed[i] + spare[i]) - pool[i]))
  const mark = amountsOf((i) => credited[i] + amounts[i] - level[i])
  // Before it books again, the process lets the refill serve the others in proportion to their shares.
  const restMs = Math.min(msFor(amounts) / share, Math.max(maxRestMs, 4 * msFor(amounts)))
  return { amounts, mark, restUntilMs: atMs + Math.max(lengthMs, share < 1 ? restMs : 0) }
}
