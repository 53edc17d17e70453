/** The initial share. With less traffic, a failing instance would hardly be noticed. */
const minShare = 0.1

export interface SlowStartOptions {
  /** The length of the ramp, or 0 for none. */
  readonly lengthMs: number
  /** A joining instance gets no new session for this long. */
  readonly settleMs: number
}

/** Ramps up the share of new sessions for an instance that joined or came back. The caller passes the time. */
export class SlowStart {
  #options: SlowStartOptions
  /** When each instance joined. Those of the first list are missing, since a ramp is useless when all are new. */
  readonly #joinedMs = new Map<string, number>()
  #known: ReadonlySet<string> | undefined

  constructor(options: SlowStartOptions) {
    this.#options = options
  }

  reconfigure(options: SlowStartOptions): void {
    this.#options = options
  }

  /** Updates the set of instances. */
  retain(instanceIds: ReadonlySet<string>, nowMs: number): void {
    for (const id of this.#joinedMs.keys()) if (!instanceIds.has(id)) this.#joinedMs.delete(id)
    if (this.#known !== undefined && this.#known.size > 0)
      for (const id of instanceIds) if (!this.#known.has(id)) this.#joinedMs.set(id, nowMs)
    this.#known = instanceIds
  }

  /** Restarts the ramp of an instance that is a new process, or healthy again. */
  begin(instanceId: string, nowMs: number): void {
    this.#joinedMs.set(instanceId, nowMs)
  }

  /** When the instance could first take sessions. Undefined if it was there from the start. */
  openedMs(instanceId: string): number | undefined {
    const joinedMs = this.#joinedMs.get(instanceId)
    return joinedMs === undefined ? undefined : joinedMs + this.#options.settleMs
  }

  /** The fraction of its normal share that an instance gets now. `returnedMs` is the end of its last ejection. */
  shareOf(instanceId: string, returnedMs: number | undefined, nowMs: number): number {
    const { lengthMs, settleMs } = this.#options
    const joinedMs = this.#joinedMs.get(instanceId)
    if (joinedMs !== undefined && nowMs - joinedMs < settleMs) return 0
    const sinceMs = Math.max(joinedMs ?? Number.NEGATIVE_INFINITY, returnedMs ?? Number.NEGATIVE_INFINITY)
    if (lengthMs === 0 || nowMs - sinceMs >= lengthMs) return 1
    return Math.max(minShare, (nowMs - sinceMs) / lengthMs)
  }
}
