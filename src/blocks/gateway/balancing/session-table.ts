export interface SessionTableOptions {
  /** Beyond this, the least recently used session is dropped, those with open tunnels last. Default 200,000. */
  readonly maxSessions: number
  /** A session without tunnels is dropped after this long without a request. Default 10 minutes. */
  readonly idleMs: number
}

export interface Session {
  readonly key: string
  readonly instanceId: string
  readonly tunnels: number
  readonly usedMs: number
  /** When the session was bound to this instance. */
  readonly boundMs: number
  /** The number of requests in flight, which the attempts maintain. */
  requests: number
  /** When socket.io last polled. */
  polledMs?: number
}

interface Entry extends Session {
  usedMs: number
  tunnels: number
}

/** How many of the oldest sessions an insert checks for eviction. This keeps it O(1) when all have tunnels. */
const evictionChecks = 8

/** The gateway's sticky sessions: an LRU map from each client to its instance. The caller passes the time. */
export class SessionTable {
  #options: SessionTableOptions
  /** Ordered from least to most recently used, by reinserting an entry on each use. */
  readonly #entries = new Map<string, Entry>()
  readonly #counts = new Map<string, number>()

  constructor(options: SessionTableOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#entries.size
  }

  /** The new options also apply to existing sessions. */
  reconfigure(options: SessionTableOptions): void {
    this.#options = options
  }

  /** Yields the sessions last used at or before this time, oldest first. The table may change during iteration. */
  *usedUntil(timeMs: number): Generator<Session, void> {
    for (const entry of this.#entries.values()) {
      if (entry.usedMs > timeMs) return
      yield entry
    }
  }

  countOn(instanceId: string): number {
    return this.#counts.get(instanceId) ?? 0
  }

  /** The session's instance, even if the session has expired. */
  placeOf(key: string): string | undefined {
    return this.#entries.get(key)?.instanceId
  }

  /** The session, unless it has been idle for too long. */
  find(key: string, nowMs: number): Session | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    if (!this.#isIdle(entry, nowMs)) return entry
    this.#forget(entry)
    return undefined
  }

  /** Marks the session as used now. */
  touch(key: string, nowMs: number): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    entry.usedMs = nowMs
    this.#entries.delete(entry.key)
    // Reuse the stored key, so that the request's own string can be garbage-collected.
    this.#entries.set(entry.key, entry)
  }

  /** Creates the session on this instance, or moves it there. */
  bind(key: string, instanceId: string, nowMs: number): void {
    const old = this.#entries.get(key)
    if (old !== undefined) this.#forget(old)
    else this.#makeRoom(nowMs)
    this.#entries.set(key, { key, instanceId, usedMs: nowMs, boundMs: nowMs, tunnels: 0, requests: 0 })
    this.#counts.set(instanceId, this.countOn(instanceId) + 1)
  }

  /** Counts a tunnel of the session on this instance. Pass the result to {@link tunnelClosed}. */
  tunnelOpened(key: string, instanceId: string): Session | undefined {
    const entry = this.#entries.get(key)
    if (entry?.instanceId !== instanceId) return undefined
    entry.tunnels += 1
    return entry
  }

  /** Does nothing if the session has moved since, even away and back: the tunnel was counted in its old entry. */
  tunnelClosed(session: Session | undefined, nowMs: number): void {
    const entry = session === undefined ? undefined : this.#entries.get(session.key)
    if (entry === undefined || entry !== session) return
    entry.tunnels -= 1
    this.touch(entry.key, nowMs)
  }

  #isIdle(entry: Entry, nowMs: number): boolean {
    return entry.tunnels === 0 && nowMs - entry.usedMs > this.#options.idleMs
  }

  #makeRoom(nowMs: number): void {
    let checked = 0
    for (const entry of this.#entries.values()) {
      if (checked++ >= evictionChecks) break
      const isFull = this.#entries.size >= this.#options.maxSessions
      if (this.#isIdle(entry, nowMs) || (isFull && entry.tunnels === 0)) this.#forget(entry)
    }
    if (this.#entries.size < this.#options.maxSessions) return
    const [oldest] = this.#entries.values()
    if (oldest !== undefined) this.#forget(oldest)
  }

  #forget(entry: Entry): void {
    this.#entries.delete(entry.key)
    const left = this.countOn(entry.instanceId) - 1
    if (left > 0) this.#counts.set(entry.instanceId, left)
    else this.#counts.delete(entry.instanceId)
  }
}
