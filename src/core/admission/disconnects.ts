import { targetMs } from './overload-detector.ts'

/** Most clients are giving up once disconnects outnumber answers by this many. */
const majority = 32
const maxVotes = 8
/** Disconnects must persist this long to count as timeouts. A wave of cancellations passes faster. */
const steadyMs = 3 * targetMs

/** Decides whether disconnects are timeouts or cancellations. At a timeout most clients leave, longest wait first. */
export class Disconnects {
  /** Recent disconnects, minus recent answers. */
  #surplus = 0
  /** Negative when most clients left the queue early, while others went on waiting. */
  #votes = 0
  #votedMs = -Infinity
  #sinceMs = 0

  leftQueue(nowMs: number, waitedMs: number, longestWaitMs: number): void {
    const vote = waitedMs + targetMs / 4 < longestWaitMs ? -1 : 1
    this.#votes = Math.max(-maxVotes, Math.min(maxVotes, this.#votes + vote))
    this.#votedMs = nowMs
    this.ended(nowMs, true)
  }

  ended(nowMs: number, hasLeft: boolean): void {
    const areEarly = this.#votes < 0 && nowMs - this.#votedMs < steadyMs
    if (this.#surplus < majority || areEarly) this.#sinceMs = nowMs
    this.#surplus = Math.max(0, Math.min(2 * majority, this.#surplus + (hasLeft ? 1 : -1)))
  }

  areTimeouts(nowMs: number): boolean {
    return nowMs - this.#sinceMs >= steadyMs
  }
}
