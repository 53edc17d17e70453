/** What an instance is given of its share at once: with less, it would hardly be noticed that it fails. */
const minShare = 0.1

export interface SlowStartOptions {
  /** 0: none. */
  readonly lengthMs: number
  /** An instance that joins is given no new session for so long. */
  readonly settleMs: number
}

/** Gives an instance that joined, or came back, a growing share of new sessions. Pure: time is given. */
export class SlowStart {
  #options: SlowStartOptions
  /** Those of the first list are not there: where all are new, none is to be spared. */
  readonly #joinedMs = new Map<string, number>()
  #known: ReadonlySet<string> | undefined

  constructor(options: SlowStartOptions) {
    this.#options = options
  }

  reconfigure(options: SlowStartOptions): void {
    this.#options = options
  }

  /** The instances now. */
  retain(instanceIds: ReadonlySet<string>, nowMs: number): void {
    for (const id of this.#joinedMs.keys()) if (!instanceIds.has(id)) this.#joinedMs.delete(id)
    if (this.#known !== undefined && this.#known.size > 0)
      for (const id of instanceIds) if (!this.#known.has(id)) this.#joinedMs.set(id, nowMs)
    this.#known = instanceIds
  }

  /** The instance is another process now, or healthy again. */
  begin(instanceId: string, nowMs: number): void {
    this.#joinedMs.set(instanceId, nowMs)
  }

  /** When the instance could first take sessions. Undefined if it was there from the start. */
  openedMs(instanceId: string): number | undefined {
    const joinedMs = this.#joinedMs.get(instanceId)
    return joinedMs === undefined ? undefined : joinedMs + this.#options.settleMs
  }

  /** The share of new sessions that it is given now, of those that are its own: 0..1. `returnedMs`: the end of its last ejection. */
  shareOf(instanceId: string, returnedMs: number | undefined, nowMs: number): number {
    const { lengthMs, settleMs } = this.#options
    const joinedMs = this.#joinedMs.get(instanceId)
    if (joinedMs !== undefined && nowMs - joinedMs < settleMs) return 0
    const sinceMs = Math.max(joinedMs ?? Number.NEGATIVE_INFINITY, returnedMs ?? Number.NEGATIVE_INFINITY)
    if (lengthMs === 0 || nowMs - sinceMs >= lengthMs) return 1
    return Math.max(minShare, (nowMs - sinceMs) / lengthMs)
  }
}
