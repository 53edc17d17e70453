import { BoundedStream } from '../../core/contracts/bounded-stream.ts'

/** Changes that one reader may be behind. */
const maxWaiting = 1_024

interface Reader<T> {
  readonly stream: BoundedStream<T>
  hasMissed: boolean
}

/** Hands items to any number of readers, each at its own pace; one that is too far behind gets `restart()` in place of what it missed. */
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

  /** Begins now: what is pushed from here on is read, whenever it is asked for. Ends with the feed, when `signal` fires, or when the reader stops. */
  read(signal?: AbortSignal): AsyncIterableIterator<T> {
    const onDrained = (): void => this.#makeUp(reader)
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
      this.#makeUp(reader)
      reader.stream.end()
    }
  }

  #makeUp(reader: Reader<T>): void {
    if (reader.hasMissed) reader.stream.push(this.#restart())
    reader.hasMissed = false
  }
}
