import { Backoff } from '../../core/base/backoff.ts'
import {
  AlthingError,
  asAlthingError,
  type Outcome,
  withOutcome,
  refusal,
} from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { AppliedMessage, ItemResult } from './log-machine.ts'
import { bytesOfItem, encodeMessage, type LogItem, messageOverheadBytes, writerBytes } from './log-message.ts'
import type { SharedLog } from './shared-log.ts'

const maxMessagesInFlight = 8
const maxItemsPerMessage = 512
/** A message takes no more items past this; one larger item is a message by itself. */
const messageBytesGoal = 256 * 1024
const maxQueuedItems = 20_000
const maxQueuedBytes = 64 * 1024 * 1024

/** `isRepeated`: the message was sent more than once, so the log may have it twice. */
export type WriteCallback = (error: AlthingError | undefined, result: ItemResult, isRepeated: boolean) => void

/** Abandons a call, and returns its outcome. `none` means that it is not in the log, and never will be. */
export type Abandon = () => Outcome

export interface LogWriterOptions {
  readonly world: World
  readonly log: SharedLog
  /** The message that this copy has applied last. */
  applied(): number
  /** See `LogReader.wentBack`. */
  wentBack(sequence: number): void
  /** The log is full. Resolves with whether room was made. */
  makeRoom(): Promise<boolean>
}

interface Waiting {
  /** Absent: only the place in the log matters. */
  readonly item: LogItem | undefined
  readonly bytes: number
  readonly done: WriteCallback
  message: Message | undefined
  isOver: boolean
}

interface Message {
  readonly number: number
  waiting: readonly Waiting[]
  attempts: number
  /** A copy may be in the log, or get there. */
  mayBeInLog: boolean
  /** Ends the pause before the next attempt. */
  wake: () => void
}

/**
 * Brings what this process has to say into the log, and tells each caller what came of it once this process's own copy has applied it. Calls that come while others are on their way go together
 * in the next message.
 *
 *     write --> queue --> message --> append --> log --> LogReader --> applied: callers are answered
 *                              ^-- not seen: again --'
 *
 * A message is sent again until it is seen in the log. That it is there twice does no harm: each command carries its session and sequence.
 */
export class LogWriter {
  /** Names this process in its messages. */
  readonly id: string
  readonly #world: World
  readonly #options: LogWriterOptions
  readonly #queue: Waiting[] = []
  readonly #inFlight = new Map<number, Message>()
  #queuedBytes = 0
  #next = 1
  #isFlushing = false
  #closed: AlthingError | undefined
  #lastError: AlthingError | undefined

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#world = options.world
    this.id = Buffer.from(options.world.random.bytes(writerBytes)).toString('hex')
  }

  /** What went wrong since a message was last seen in the log. */
  get lastError(): AlthingError | undefined {
    return this.#lastError
  }

  /** `done` is called once, unless the item is abandoned before; and never before this returns. Without an item: when everything that was in the log at the call has been applied. */
  write(item: LogItem | undefined, done: WriteCallback): Abandon {
    const bytes = item === undefined ? 0 : bytesOfItem(item)
    const waiting: Waiting = { item, bytes, done, message: undefined, isOver: false }
    const problem = this.#closed ?? this.#problemOf(bytes)
    if (problem === undefined) {
      this.#queue.push(waiting)
      this.#queuedBytes += bytes
      this.#flushSoon()
    } else {
      this.#world.timers.immediate(() => settle(waiting, problem))
    }
    return () => {
      waiting.isOver = true
      return waiting.message?.mayBeInLog === true ? 'unknown' : 'none'
    }
  }

  /** To be called for each message of the log that this process has written, after it was applied. */
  applied({ number, results }: AppliedMessage): void {
    const message = this.#inFlight.get(number)
    if (message === undefined) return
    this.#lastError = undefined
    this.#remove(message)
    for (const [i, waiting] of message.waiting.entries())
      settle(waiting, undefined, results[i], message.attempts > 1)
  }

  /** The log is followed again, or the connection has come back: what waits for that goes on. */
  resume(): void {
    for (const message of this.#inFlight.values()) message.wake()
    this.#flushSoon()
  }

  /** All that waits, and all that comes, is refused with this. */
  close(error: AlthingError): void {
    if (this.#closed !== undefined) return
    this.#closed = withOutcome(error, 'none')
    for (const message of [...this.#inFlight.values()]) this.#refuse(message, error)
    for (const waiting of this.#queue.splice(0)) settle(waiting, this.#closed)
    this.#queuedBytes = 0
  }

  #problemOf(bytes: number): AlthingError | undefined {
    const maxBytes = this.#options.log.messageBytesMax - messageOverheadBytes
    if (bytes > maxBytes)
      return refusal(
        'too-large',
        `the command has ${bytes} bytes, which exceeds the NATS message limit of ${maxBytes}`,
        { bytes, limit: maxBytes },
      )
    if (this.#queue.length < maxQueuedItems && this.#queuedBytes + bytes <= maxQueuedBytes) return undefined
    return refusal(
      'overloaded',
      `${this.#queue.length} calls (${this.#queuedBytes} bytes) are already waiting to be written to NATS; retry later`,
    )
  }

  #flushSoon(): void {
    if (this.#isFlushing || this.#queue.length === 0) return
    this.#isFlushing = true
    this.#world.timers.immediate(() => {
      this.#isFlushing = false
      this.#flush()
    })
  }

  #flush(): void {
    const { log } = this.#options
    // Without a connection what waits has surely not happened.
    while (this.#queue.length > 0 && this.#inFlight.size < maxMessagesInFlight && log.isConnected) {
      const waiting = this.#take()
      if (waiting.length === 0) return
      const message = { number: this.#next++, waiting, attempts: 0, mayBeInLog: false, wake: () => undefined }
      for (const each of waiting) each.message = message
      this.#inFlight.set(message.number, message)
      void this.#deliver(message)
    }
  }

  #take(): readonly Waiting[] {
    const goal = Math.min(messageBytesGoal, this.#options.log.messageBytesMax - messageOverheadBytes)
    const items: Waiting[] = []
    const places: Waiting[] = []
    let bytes = 0
    let count = 0
    for (const waiting of this.#queue) {
      const isFull = bytes + waiting.bytes > goal || items.length >= maxItemsPerMessage
      if (!waiting.isOver) {
        if (isFull && items.length + places.length > 0) break
        bytes += waiting.bytes
        if (waiting.item === undefined) places.push(waiting)
        else items.push(waiting)
      }
      this.#queuedBytes -= waiting.bytes
      count++
    }
    this.#queue.splice(0, count)
    // Those that wait for the place only come last, so that results and items stand at the same index.
    return [...items, ...places]
  }

  /** Sends a message until it is seen in the log, or the log refuses it, or nobody waits for it. */
  async #deliver(message: Message): Promise<void> {
    const backoff = new Backoff(this.#world.random, { minMs: 20, maxMs: 500 })
    while (this.#isWanted(message)) {
      const place = this.#options.log.isConnected ? await this.#append(message) : 0
      // Where it has a place in the log, it is sent again only if this copy has come past that without seeing it.
      do await this.#pause(message, backoff.nextMs())
      while (this.#isWanted(message) && this.#options.applied() < place)
    }
    if (this.#inFlight.get(message.number) === message) this.#remove(message)
  }

  /** Resolves with the place of the message in the log; 0 where there is none that is known. */
  async #append(message: Message): Promise<number> {
    const { log, applied, wentBack, makeRoom } = this.#options
    const mayHaveBeen = message.mayBeInLog
    // Where no copy can be in the log, those whose callers have gone are left out: they are told that nothing happened.
    if (!mayHaveBeen) message.waiting = message.waiting.filter((waiting) => !waiting.isOver)
    const items = message.waiting.flatMap(({ item }) => item ?? [])
    const appliedBefore = applied()
    message.attempts++
    message.mayBeInLog = true
    try {
      const place = await log.append(encodeMessage({ writer: this.id, number: message.number, items }))
      if (place <= appliedBefore && this.#closed === undefined) wentBack(place)
      return place
    } catch (cause) {
      const error = asAlthingError(cause)
      if (error.outcome === 'none') message.mayBeInLog = mayHaveBeen
      this.#lastError = error
      const isForGood =
        error.code === 'no-space'
          ? !(await makeRoom().catch(() => false))
          : error.code === 'too-large' || error.code === 'permission-denied'
      if (isForGood && this.#inFlight.get(message.number) === message) this.#refuse(message, error)
      return 0
    }
  }

  #isWanted(message: Message): boolean {
    return this.#inFlight.get(message.number) === message && message.waiting.some(({ isOver }) => !isOver)
  }

  #pause(message: Message, ms: number): Promise<void> {
    if (!this.#isWanted(message)) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#world.timers.after(ms, resolve)
      message.wake = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  #refuse(message: Message, error: AlthingError): void {
    this.#remove(message)
    const stated = withOutcome(error, message.mayBeInLog ? 'unknown' : 'none')
    for (const waiting of message.waiting) settle(waiting, stated)
  }

  #remove(message: Message): void {
    this.#inFlight.delete(message.number)
    message.wake()
    this.#flushSoon()
  }
}

function settle(waiting: Waiting, error?: AlthingError, result?: ItemResult, isRepeated = false): void {
  if (waiting.isOver) return
  waiting.isOver = true
  waiting.done(error, result, isRepeated)
}
