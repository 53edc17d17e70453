/** Requests wait for so many connections at most. */
const maxConnections = 100

/**
 * Lets connections in before requests are worked on. Node.js accepts one connection in each turn of its event loop, however many wait. Under load a turn is long: clients with a
 * kept connection would be served, while new ones, such as WebSockets, wait for seconds. So after a connection has come, requests are held back until none comes in a turn.
 */
export class Arrivals {
  #held: (() => void)[] = []
  #isWatching = false
  #hasCome = false
  #connections = 0

  /** A connection was accepted. */
  came(): void {
    this.#hasCome = true
    this.#connections += 1
    if (this.#isWatching) return
    this.#isWatching = true
    setImmediate(this.#turned)
  }

  /** Runs it now, or once no connection waits. */
  afterwards(work: () => void): void {
    if (this.#isWatching) this.#held.push(work)
    else work()
  }

  readonly #turned = (): void => {
    if (this.#hasCome && this.#connections < maxConnections) {
      this.#hasCome = false
      setImmediate(this.#turned)
      return
    }
    this.#isWatching = false
    this.#hasCome = false
    this.#connections = 0
    for (const work of this.#held.splice(0)) work()
  }
}
