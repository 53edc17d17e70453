/** Held requests are released after at most this many new connections. */
const maxConnections = 100

/**
 * Gives new connections priority over requests. Node.js accepts only one connection per turn of its event loop, and
 * under load a turn is long. New clients, such as WebSockets, would then wait for seconds while keep-alive clients
 * are served. So after a connection arrives, requests are held until a turn passes without one.
 */
export class Arrivals {
  #held: (() => void)[] = []
  #isWatching = false
  #hasNewConnection = false
  #connections = 0

  /** Call this when a connection was accepted. */
  came(): void {
    this.#hasNewConnection = true
    this.#connections += 1
    if (this.#isWatching) return
    this.#isWatching = true
    setImmediate(this.#onLoopTurn)
  }

  /** Runs `work` now, or once no more connections are waiting. */
  afterwards(work: () => void): void {
    if (this.#isWatching) this.#held.push(work)
    else work()
  }

  readonly #onLoopTurn = (): void => {
    if (this.#hasNewConnection && this.#connections < maxConnections) {
      this.#hasNewConnection = false
      setImmediate(this.#onLoopTurn)
      return
    }
    this.#isWatching = false
    this.#hasNewConnection = false
    this.#connections = 0
    for (const work of this.#held.splice(0)) work()
  }
}
