import { withoutIds } from '../base/without-ids.ts'
import type { ShiftWork } from '../contracts/shifts.ts'

const maxKinds = 1_000
/** Each attempt shrinks the estimate by this factor, unless it takes longer itself. */
const decay = 0.9
const margin = 1.25
/** Work without a timeout is assumed to take up to this share of a call. A delay does less harm than a repeat. */
const assumedShare = 0.5

/** What this process has seen of one kind of work. */
interface Kind {
  longestMs: number
  /** The attempts that have ended. */
  attempts: number
  readonly replies: { lastMs: number }
}

/** Remembers how long each kind of work has lately taken in this process, to estimate the time that it needs. */
export class WorkDurations {
  readonly #kinds = new Map<string, Kind>()
  readonly #isDelayBrief: boolean

  /** `isDelayBrief`: work that is put off gets a fresh call at once, and need not wait for the platform's cron. */
  constructor({ isDelayBrief }: { readonly isDelayBrief: boolean }) {
    this.#isDelayBrief = isDelayBrief
  }

  learn(work: ShiftWork, ms: number, hasEnded: boolean): void {
    const kind = this.#seenOf(work)
    kind.longestMs = Math.max(ms, (hasEnded ? decay : 1) * kind.longestMs)
    if (hasEnded) kind.attempts += 1
  }

  repliesTo(work: ShiftWork): Kind['replies'] {
    return this.#seenOf(work).replies
  }

  /** `callMs` is the working time of a whole call. A longer timeout says nothing about the work's duration. */
  needMs(work: ShiftWork, callMs: number): number {
    const { timeoutMs = Infinity, overruns = 0 } = work
    if (timeoutMs <= callMs) return timeoutMs
    if (overruns > 0) return callMs
    const { longestMs = 0, attempts = 0 } = this.#kinds.get(kindOf(work)) ?? {}
    return Math.max(margin * longestMs, this.#assumedShareOf(work, attempts) * callMs)
  }

  #assumedShareOf({ hasBegun, isHarmless }: ShiftWork, attempts: number): number {
    // Stopping an attempt halfway would be a repeat too.
    if (hasBegun === true) return 0
    if (this.#isDelayBrief) return assumedShare
    // A long delay is worth it only to protect an effect, and only until the work is known to be quick.
    return isHarmless === true ? 0 : assumedShare * decay ** attempts
  }

  #seenOf(work: ShiftWork): Kind {
    const name = kindOf(work)
    const kind = this.#kinds.get(name) ?? { longestMs: 0, attempts: 0, replies: { lastMs: -Infinity } }
    // The map is in the order of last use, so that steps with unique names do not push out the common ones.
    this.#kinds.delete(name)
    this.#kinds.set(name, kind)
    if (this.#kinds.size > maxKinds) this.#kinds.delete(this.#kinds.keys().next().value as string)
    return kind
  }
}

/** The steps `page`, `page#2` and `page#3` are of one kind, and so are `page 1` and `page 2`. */
function kindOf({ queue, step = '' }: ShiftWork): string {
  return `${queue} ${withoutIds(step.replace(/#\d+$/, ''))}`
}
