import { microtask } from '../base/microtask.ts'
import { AlthingError } from './errors.ts'

export interface StreamSize {
  readonly items: number
  readonly bytes: number
}

export interface StreamOptions<T> {
  /** `push` asks the source to stop once this many items are buffered. */
  readonly itemsMax: number
  /** The same limit in bytes. Default: none. */
  readonly bytesMax?: number
  /** Measures an item. Default: one item of 0 bytes. */
  readonly sizeOf?: (item: T) => StreamSize
  /** Called when the reader has emptied a full buffer, so that the source may resume. */
  readonly onDrained?: () => void
  /** Called once, when either side ends the stream. */
  readonly onEnded?: () => void
  /** Closes the stream when it fires. */
  readonly signal?: AbortSignal | undefined
}

/** A bounded buffer with backpressure, between a source that pushes and one reader that iterates. */
export class BoundedStream<T> implements AsyncIterableIterator<T> {
  readonly #options: StreamOptions<T>
  #buffered: T[] = []
  #items = 0
  #bytes = 0
  #isFull = false
  #reader: { resolve(result: IteratorResult<T>): void; reject(error: Error): void } | undefined
  #isEnded = false
  #error: Error | undefined
  readonly #removeAbort: (() => void) | undefined

  constructor(options: StreamOptions<T>) {
    this.#options = options
    const { signal } = options
    if (signal === undefined) return
    const onAbort = (): void => this.close()
    signal.addEventListener('abort', onAbort, { once: true })
    this.#removeAbort = () => signal.removeEventListener('abort', onAbort)
    // The source is not ready to be stopped before the constructor has returned.
    if (signal.aborted) microtask(onAbort)
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** True from when `push` returns false until the reader has emptied the buffer. */
  get isFull(): boolean {
    return this.#isFull
  }

  /** Adds the item, unless the stream has ended. If it returns false, push no more before `onDrained`. */
  push(item: T): boolean {
    if (this.#isEnded) return false
    const reader = this.#reader
    if (reader !== undefined) {
      this.#reader = undefined
      reader.resolve({ done: false, value: item })
      return true
    }
    this.#buffered.push(item)
    this.#count(item, 1)
    const { itemsMax, bytesMax = Infinity } = this.#options
    this.#isFull = this.#items >= itemsMax || this.#bytes >= bytesMax
    return !this.#isFull
  }

  /** Ends the stream, optionally with an error. The reader still gets the buffered items first. */
  end(error?: Error): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#removeAbort?.()
    const reader = this.#reader
    this.#reader = undefined
    if (reader === undefined) this.#error = error
    else if (error === undefined) reader.resolve({ done: true, value: undefined })
    else reader.reject(error)
    this.#options.onEnded?.()
  }

  /** Ends the stream at once, and drops the buffered items. */
  close(): void {
    if (this.#isEnded) return
    this.#buffered = []
    this.end()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /** Gives the buffered items first, then the error (once), then the end. With none of these, it waits for `push`. */
  next(): Promise<IteratorResult<T>> {
    if (this.#buffered.length > 0) {
      const item = this.#buffered.shift() as T
      this.#count(item, -1)
      if (this.#isFull && this.#buffered.length === 0) {
        this.#isFull = false
        this.#options.onDrained?.()
      }
      return Promise.resolve({ done: false, value: item })
    }
    const error = this.#error
    this.#error = undefined
    if (error !== undefined) return Promise.reject(error)
    if (this.#isEnded) return Promise.resolve({ done: true, value: undefined })
    if (this.#reader !== undefined)
      return Promise.reject(
        new AlthingError(
          'conflict',
          'this stream allows one reader at a time, and another is already waiting for the next item',
        ),
      )
    return new Promise((resolve, reject) => (this.#reader = { resolve, reject }))
  }

  return(): Promise<IteratorResult<T>> {
    this.close()
    return Promise.resolve({ done: true, value: undefined })
  }

  #count(item: T, sign: 1 | -1): void {
    const { items, bytes } = this.#options.sizeOf?.(item) ?? oneItem
    this.#items += sign * items
    this.#bytes += sign * bytes
  }
}

const oneItem: StreamSize = { items: 1, bytes: 0 }
