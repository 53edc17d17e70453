/** @import { PageMessage } from '../src/app/timelines/readers.ts' */

/** A worker says something every five seconds. One that is silent for so long is given up. */
const silenceMaxMs = 12_000
const pauseMs = { first: 200, max: 5_000 }

/** Follows the posts over a WebSocket. When that is lost it opens the next one: the gateway then finds a worker that lives. */
export class Connection {
  /** @type {WebSocket | undefined} */
  #socket
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  #pauseMs = pauseMs.first
  #address
  #onMessage
  #onLost

  /**
   * @param {string} address
   * @param {(message: PageMessage) => void} onMessage
   * @param {() => void} onLost
   */
  constructor(address, onMessage, onLost) {
    this.#address = address
    this.#onMessage = onMessage
    this.#onLost = onLost
    this.#open()
  }

  close() {
    clearTimeout(this.#timer)
    const socket = this.#socket
    this.#socket = undefined
    socket?.close()
  }

  #open() {
    const socket = new WebSocket(this.#address)
    this.#socket = socket
    this.#expectNews()
    socket.addEventListener('message', ({ data }) => {
      if (socket !== this.#socket) return
      this.#pauseMs = pauseMs.first
      this.#expectNews()
      this.#onMessage(JSON.parse(data))
    })
    socket.addEventListener('close', () => {
      if (socket === this.#socket) this.#lose()
    })
  }

  #expectNews() {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#lose(), silenceMaxMs)
  }

  #lose() {
    this.close()
    this.#onLost()
    // Half of the pause is drawn, so that the readers of a dead worker do not all come at once.
    this.#timer = setTimeout(() => this.#open(), this.#pauseMs * (0.5 + Math.random() / 2))
    this.#pauseMs = Math.min(pauseMs.max, this.#pauseMs * 2)
  }
}
