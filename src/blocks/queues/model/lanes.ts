// Schedules the job keys of a queue. A key that may start a job is in the index `turns`, sorted by priority and turn.
// A key at its limit is in `resting`, sorted by the epoch (the version of the limits) and the time when it is free.
// So a claim never walks over jobs that are held back, and new limits wake the keys a few at a time. A place is a
// sort key in an index, made of `sortable` numbers.
import type { Draft } from './draft.ts'
import { firstPart, lines, sortable, timeOf } from './layout.ts'
import type { Head } from './records.ts'
import { emptyAtMs, fitToRate, nextStartMs, noStarts, type Starts } from './starts.ts'

/** The state of one job key, which its per-key limits are checked against. */
export interface Lane {
  active: number
  /** The number of delayed jobs that have been attempted. */
  retrying: number
  readonly starts: Starts
  /** The key's place in `turns`, or in `resting`. */
  turn?: string | undefined
  rest?: string | undefined
}

const neverMs = Number.MAX_SAFE_INTEGER
const laneKey = (key: string): string => `line/lane/${key}`

export class Lanes {
  readonly #draft: Draft
  readonly #head: Head
  readonly #nowMs: number

  constructor(draft: Draft, head: Head, steadyMs: number) {
    this.#draft = draft
    this.#head = head
    this.#nowMs = steadyMs
  }

  /** Changes a key's lane, and moves the key to the index where it then belongs. */
  update(key: string, change?: (lane: Lane) => void): void {
    const before = this.#draft.get(laneKey(key))
    const lane = laneOf(before)
    const { turn, rest } = lane
    fitToRate(lane.starts, this.#head.limits.perKey?.rate, this.#nowMs)
    change?.(lane)
    this.#place(key, lane)
    this.#move(lines.turns, turn, lane.turn, key)
    this.#move(lines.resting, rest, lane.rest, key)
    const isNeeded = lane.active + lane.retrying > 0 || (lane.turn ?? lane.rest) !== undefined
    const after = isNeeded ? JSON.stringify(lane) : undefined
    if (before === undefined && after !== undefined) this.#head.lanes += 1
    if (before !== undefined && after === undefined) this.#head.lanes -= 1
    if (after !== before) this.#draft.set(laneKey(key), after)
  }

  mayStart(key: string): boolean {
    return this.#freeAtMs(laneOf(this.#draft.get(laneKey(key)))) <= this.#nowMs
  }

  /** The milliseconds until the first resting key is due. */
  get restMs(): number {
    const place = this.#head.lanes === 0 ? undefined : this.#draft.line(lines.resting).first()?.[0]
    if (place === undefined) return Infinity
    const epoch = sortable(this.#head.epoch)
    // A key from an older epoch is due at once.
    const atMs = place.startsWith(epoch) ? timeOf(place.slice(epoch.length)) : 0
    return atMs === neverMs ? Infinity : Math.max(0, atMs - this.#nowMs)
  }

  /** Wakes the first resting key. Returns false if none is due. */
  wakeOne(): boolean {
    const resting = this.#draft.line(lines.resting)
    const due = this.restMs === 0 ? resting.first() : undefined
    if (due === undefined) return false
    resting.set(due[0], undefined)
    this.update(due[1])
    return true
  }

  // Sets `rest` if the key must wait, or has no jobs but starts that still count. Otherwise it keeps its turn, unless
  // the priority of its first job (`firstPart`) has changed.
  #place(key: string, lane: Lane): void {
    const head = this.#head
    const next = this.#draft.line(lines.ofKey(key)).first()
    const untilMs =
      next === undefined ? emptyAtMs(lane.starts, head.limits.perKey?.rate) : this.#freeAtMs(lane)
    lane.rest = untilMs > this.#nowMs ? sortable(head.epoch) + sortable(untilMs) + key : undefined
    if (next === undefined || lane.rest !== undefined) lane.turn = undefined
    else if (lane.turn?.startsWith(firstPart(next[0])) !== true)
      lane.turn = firstPart(next[0]) + sortable(++head.tick)
  }

  #freeAtMs({ active, retrying, starts }: Lane): number {
    const { concurrency = Infinity, rate } = this.#head.limits.perKey ?? {}
    if (active >= concurrency || (concurrency === 1 && retrying > 0)) return neverMs
    return nextStartMs(starts, rate, this.#nowMs)
  }

  #move(line: string, from: string | undefined, to: string | undefined, key: string): void {
    if (from === to) return
    if (from !== undefined) this.#draft.line(line).set(from, undefined)
    if (to !== undefined) this.#draft.line(line).set(to, key)
  }
}

function laneOf(text: string | undefined): Lane {
  return text === undefined ? { active: 0, retrying: 0, starts: noStarts() } : (JSON.parse(text) as Lane)
}
