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
  /** Since when the disconnects have looked like timeouts. */
  #sinceMs = 0

  /** Records a client that left while it waited. It votes for a timeout if it had waited about the longest. */
  leftQueue(nowMs: number, waitedMs: number, longestWaitMs: number): void {
    const vote = waitedMs + targetMs / 4 < longestWaitMs ? -1 : 1
    this.#votes = Math.max(-maxVotes, Math.min(maxVotes, this.#votes + vote))
    this.#votedMs = nowMs
    this.ended(nowMs, true)
  }

  /** Records the end of a request, by its answer or because its client has left. */
  ended(nowMs: number, hasLeft: boolean): void {
    const areEarly = this.#votes < 0 && nowMs - this.#votedMs < steadyMs
    if (this.#surplus < majority || areEarly) this.#sinceMs = nowMs
    this.#surplus = Math.max(0, Math.min(2 * majority, this.#surplus + (hasLeft ? 1 : -1)))
  }

  areTimeouts(nowMs: number): boolean {
    return nowMs - this.#sinceMs >= steadyMs
  }
}
