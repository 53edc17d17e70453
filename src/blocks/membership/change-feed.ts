import { BoundedStream } from '../../core/contracts/bounded-stream.ts'

/** How many changes a reader may fall behind before it misses some. */
const maxWaiting = 1_024

interface Reader<T> {
  readonly stream: BoundedStream<T>
  hasMissed: boolean
}

/**
 * Broadcasts items to any number of readers, each at its own pace. A reader that falls too far behind gets the result
 * of `restart()` in place of the items that it missed.
 */
export class ChangeFeed<T> {
  readonly #restart: () => T
  readonly #readers = new Set<Reader<T>>()
  #isEnded = false

  constructor(restart: () => T) {
    this.#restart = restart
  }

  push(item: T): void {
    for (const reader of this.#readers) {
      if (reader.stream.isFull) reader.hasMissed = true
      else reader.stream.push(item)
    }
  }

  /** Streams the items pushed from now on, until the feed ends, `signal` fires or the reader stops. */
  read(signal?: AbortSignal): AsyncIterableIterator<T> {
    const onDrained = (): void => this.#replaceMissedItems(reader)
    const onEnded = (): void => void this.#readers.delete(reader)
    const stream = new BoundedStream<T>({ itemsMax: maxWaiting, signal, onDrained, onEnded })
    const reader: Reader<T> = { stream, hasMissed: false }
    this.#readers.add(reader)
    if (this.#isEnded) stream.end()
    return stream
  }

  end(): void {
    this.#isEnded = true
    for (const reader of [...this.#readers]) {
      this.#replaceMissedItems(reader)
      reader.stream.end()
    }
  }

  #replaceMissedItems(reader: Reader<T>): void {
    if (reader.hasMissed) reader.stream.push(this.#restart())
    reader.hasMissed = false
  }
}
