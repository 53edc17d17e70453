import type { Logger, Timer, Timers } from '../../core/contracts/world.ts'
import type { RaftStatus } from '../../protocols/raft/types.ts'

export interface SlowDiskOptions {
  readonly electionTimeoutMs: number
  readonly timers: Timers
  readonly logger: Logger
  nowMs(): number
  /** How long the current write has been running, or 0 if there is none. */
  writingForMs(nowMs: number): number
  status(): Pick<RaftStatus, 'progress' | 'persistedIndex'>
  hasLeader(): boolean
  /** Called when {@link SlowDisk.isSlow} changes. */
  changed(): void
}

/** The disk counts as fast again after this many election timeouts without a slow write. */
const fastTimeouts = 10
/** After this many election timeouts without a leader, a slow leader is better than none. */
const leaderlessTimeouts = 3

/**
 * Decides whether this node's disk is too slow to lead: a write has taken longer than an election timeout. Such a
 * leader would keep answering heartbeats while it stalls the group. But if all disks are slow, some node must lead.
 * So the verdict is waived on a leader whose followers are slow too, and after a while without a leader.
 */
export class SlowDisk {
  readonly #options: SlowDiskOptions
  #isSlow = false
  #lastSlowWriteMs = 0
  #lastLeaderMs = 0
  #waivedUntilMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: SlowDiskOptions) {
    this.#options = options
  }

  get isSlow(): boolean {
    return this.#isSlow
  }

  /** Records a finished write. */
  wrote(tookMs: number): void {
    if (tookMs > this.#options.electionTimeoutMs) this.#sawSlowWrite(this.#options.nowMs(), tookMs)
  }

  /** Checks the write in progress. Call it periodically. */
  check(): void {
    const nowMs = this.#options.nowMs()
    const forMs = this.#options.writingForMs(nowMs)
    const { electionTimeoutMs } = this.#options
    if (forMs > electionTimeoutMs / 2 && this.#areFollowersWriting(nowMs - electionTimeoutMs / 2))
      this.#waivedUntilMs = nowMs + fastTimeouts * electionTimeoutMs
    if (forMs > electionTimeoutMs) this.#sawSlowWrite(nowMs, forMs)
    else if (this.#isSlow) this.#endIfFastOrLeaderless(nowMs)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Whether all responsive followers are slow too: they were sent this disk's write, and have not confirmed it. */
  #areFollowersWriting(answeredSinceMs: number): boolean {
    const { progress, persistedIndex } = this.#options.status()
    const followers = [...progress.values()].filter(({ lastReplyMs }) => lastReplyMs > answeredSinceMs)
    return (
      followers.length > 0 &&
      followers.every(
        ({ matchIndex, nextIndex }) => matchIndex <= persistedIndex && nextIndex > persistedIndex + 1,
      )
    )
  }

  #sawSlowWrite(nowMs: number, forMs: number): void {
    this.#lastSlowWriteMs = nowMs
    if (this.#isSlow) this.#endIfFastOrLeaderless(nowMs)
    if (this.#isSlow || nowMs < this.#waivedUntilMs || this.#isClosed) return
    this.#options.logger.log('warn', 'the disk is slow: this node will not act as leader until it recovers', {
      writeMs: Math.round(forMs),
    })
    this.#isSlow = true
    this.#lastLeaderMs = nowMs
    this.#arm()
    this.#options.changed()
  }

  #endIfFastOrLeaderless(nowMs: number): void {
    const { electionTimeoutMs, logger } = this.#options
    if (this.#options.hasLeader()) this.#lastLeaderMs = nowMs
    const isFast = nowMs - this.#lastSlowWriteMs >= fastTimeouts * electionTimeoutMs
    const isLeaderless = nowMs - this.#lastLeaderMs >= leaderlessTimeouts * electionTimeoutMs
    if (!isFast && !isLeaderless) return
    if (!isFast) this.#waivedUntilMs = nowMs + fastTimeouts * electionTimeoutMs
    logger.log(
      'info',
      isFast
        ? 'the disk is fast again'
        : 'there is no leader, so this node may stand for election despite its slow disk',
    )
    this.#isSlow = false
    this.#timer?.cancel()
    this.#options.changed()
  }

  /** Checks again while the disk counts as slow. A replica that may not lead gets no ticks, which would do that. */
  #arm(): void {
    this.#timer = this.#options.timers.after(this.#options.electionTimeoutMs, () => {
      this.check()
      if (this.#isSlow && !this.#isClosed) this.#arm()
    })
  }
}
