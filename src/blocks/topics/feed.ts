import type { World } from '../../core/contracts/world.ts'
import { hasOwnContext } from '../../core/base/async-context.ts'
import { currentOperation, enterOperation, type Operation } from '../../core/contracts/tracing.ts'

/** The messages of one partition. */
export interface Source<Message> {
  /** Whether it has a message, or a failure to throw. */
  readonly isReady: boolean
  /** The tracing span of the messages taken last. */
  readonly handling?: Operation | undefined
  take(): Message
  /** Returns at least one message. */
  takeMany(max: number): Message[]
  /** Called when the application asks for more, which means that it has finished what it took. */
  finish?(): void
}

/** After this many messages from one partition, the next partition has its turn. */
const turnLength = 100
/** Buffered messages need no I/O, so a busy loop would starve timers and sockets. It yields to them this often. */
export const yieldEveryMs = 20

/** Merges several partitions into one loop. Not an async generator, which costs several promises per message. */
export class Feed<Message> {
  readonly #world: World
  readonly #close: () => Promise<void> | void
  /** The partitions that may have messages, in the order of their turns. */
  readonly #offered = new Set<Source<Message>>()
  #current: Source<Message> | undefined
  #turnLeft = 0
  #inProgress: Source<Message> | undefined
  #yieldAtMs = 0
  #leaveSpan: (() => void) | undefined
  #wake: PromiseWithResolvers<void> | undefined
  #end: { error: unknown } | undefined

  /** `close` is awaited before the loop ends, however it does. */
  constructor(world: World, close: () => Promise<void> | void) {
    this.#world = world
    this.#close = close
  }

  offer(source: Source<Message>): void {
    this.#offered.add(source)
    this.#wake?.resolve()
  }

  /** Ends the loop at its next iteration. Only the first call has an effect. */
  end(error?: unknown): void {
    this.#end ??= { error }
    this.#offered.clear()
    this.#wake?.resolve()
  }

  messages(): AsyncIterableIterator<Message> {
    return this.#iterator((source) => source.take())
  }

  batches<Batch>(max: number, batchOf: (messages: Message[]) => Batch): AsyncIterableIterator<Batch> {
    return this.#iterator((source) => {
      this.#turnLeft = 0
      return batchOf(source.takeMany(max))
    })
  }

  #iterator<Item>(take: (source: Source<Message>) => Item): AsyncIterableIterator<Item> {
    // Overlapping `next()` calls share one result, so that a message that nobody saw is not marked as finished.
    let waiting: Promise<IteratorResult<Item>> | undefined
    const iterator: AsyncIterableIterator<Item> = {
      [Symbol.asyncIterator]: () => iterator,
      next: () => {
        if (waiting !== undefined) return waiting
        this.#leaveSpan?.()
        this.#inProgress?.finish?.()
        this.#inProgress = undefined
        const result = this.#world.clock.monotonicMs() < this.#yieldAtMs ? this.#tryTake(take) : undefined
        if (result !== undefined) return Promise.resolve(result)
        waiting = this.#wait(take).finally(() => (waiting = undefined))
        return waiting
      },
      return: async () => {
        this.#leaveSpan?.()
        this.#inProgress = undefined
        this.end()
        await this.#close()
        return { done: true, value: undefined }
      },
    }
    return iterator
  }

  async #wait<Item>(take: (source: Source<Message>) => Item): Promise<IteratorResult<Item>> {
    const { clock, timers } = this.#world
    if (clock.monotonicMs() >= this.#yieldAtMs) {
      await new Promise<void>((resolve) => timers.immediate(resolve))
      this.#yieldAtMs = clock.monotonicMs() + yieldEveryMs
    }
    for (;;) {
      const result = this.#tryTake(take)
      if (result !== undefined) return result
      if (this.#end !== undefined) break
      this.#wake ??= Promise.withResolvers()
      await this.#wake.promise
      this.#wake = undefined
    }
    await this.#close()
    const { error } = this.#end
    this.#end.error = undefined
    if (error !== undefined) throw error
    return { done: true, value: undefined }
  }

  #tryTake<Item>(take: (source: Source<Message>) => Item): IteratorResult<Item> | undefined {
    if (this.#end !== undefined) return undefined
    const source = this.#turnLeft > 0 && this.#current?.isReady === true ? this.#current : this.#nextSource()
    if (source === undefined) return undefined
    try {
      this.#turnLeft -= 1
      const value = take(source)
      this.#inProgress = source
      return source.handling === undefined ? { done: false, value } : this.#inSpan(source.handling, value)
    } catch (error) {
      this.end(error)
      return undefined
    }
  }

  /** Wraps a result so that the loop's body runs in the message's span. `for await` reads `value` just before that. */
  #inSpan<Item>(span: Operation, item: Item): IteratorResult<Item> {
    const enter = (): void => {
      if (hasOwnContext() && currentOperation() !== span) this.#leaveSpan = enterOperation(span)
    }
    return {
      done: false,
      get value() {
        if (span.outcome === undefined) enter()
        return item
      },
    }
  }

  #nextSource(): Source<Message> | undefined {
    if (this.#current !== undefined) this.#offered.add(this.#current)
    this.#current = undefined
    for (const source of this.#offered) {
      this.#offered.delete(source)
      if (!source.isReady) continue
      this.#current = source
      this.#turnLeft = turnLength
      break
    }
    return this.#current
  }
}
