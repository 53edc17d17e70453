import { Backoff } from '../../core/base/backoff.ts'
import { randomId } from '../../core/block/names.ts'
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
/** A message takes no more items beyond this size. A larger item is a message by itself. */
const messageBytesGoal = 256 * 1024
const maxQueuedItems = 20_000
const maxQueuedBytes = 64 * 1024 * 1024

/** `isRepeated` is true if the message was sent more than once, so that the log may have it twice. */
export type WriteCallback = (error: AlthingError | undefined, result: ItemResult, isRepeated: boolean) => void

/** Abandons a call, and returns its outcome. `none` means that it is not in the log, and never will be. */
export type Abandon = () => Outcome

export interface LogWriterOptions {
  readonly world: World
  readonly log: SharedLog
  /** Returns the sequence number of the last message that this replica has applied. */
  applied(): number
  /** See `LogReader.wentBack`. */
  wentBack(sequence: number): void
  /** Called when the log is full. Resolves with whether space was freed. */
  makeRoom(): Promise<boolean>
}

interface QueuedItem {
  /** Absent for a barrier, which only waits for its position in the log. */
  readonly item: LogItem | undefined
  readonly bytes: number
  readonly done: WriteCallback
  message: Message | undefined
  isOver: boolean
}

interface Message {
  readonly number: number
  waiting: readonly QueuedItem[]
  attempts: number
  /** True if an attempt may have reached the log, or may still do so. */
  mayBeInLog: boolean
  /** Ends the pause before the next attempt. */
  wake: () => void
}

/**
 * Appends this process's items to the log, and answers each caller once the local replica has applied its item.
 * Concurrent items share a message. A message is resent until the reader sees it. A duplicate is harmless, since each
 * command carries its session and sequence number.
 */
export class LogWriter {
  /** Identifies this process in its messages. */
  readonly id: string
  readonly #world: World
  readonly #options: LogWriterOptions
  readonly #queue: QueuedItem[] = []
  readonly #inFlight = new Map<number, Message>()
  #queuedBytes = 0
  #next = 1
  #isFlushing = false
  #closed: AlthingError | undefined
  #lastError: AlthingError | undefined

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#world = options.world
    this.id = randomId(options.world, writerBytes)
  }

  /** The latest error since a message was last seen in the log. */
  get lastError(): AlthingError | undefined {
    return this.#lastError
  }

  /** Queues an item, or without one, a barrier. `done` is called once and asynchronously, unless it is abandoned. */
  write(item: LogItem | undefined, done: WriteCallback): Abandon {
    const bytes = item === undefined ? 0 : bytesOfItem(item)
    const waiting: QueuedItem = { item, bytes, done, message: undefined, isOver: false }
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

  /** Call this for each of this process's own messages, after it was applied. */
  applied({ number, results }: AppliedMessage): void {
    const message = this.#inFlight.get(number)
    if (message === undefined) return
    this.#lastError = undefined
    this.#remove(message)
    for (const [i, waiting] of message.waiting.entries())
      settle(waiting, undefined, results[i], message.attempts > 1)
  }

  /** Resumes waiting messages, after the subscription or the connection has come back. */
  resume(): void {
    for (const message of this.#inFlight.values()) message.wake()
    this.#flushSoon()
  }

  /** Refuses all current and future items with this error. */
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
    // Without a connection, items stay queued, so their outcome stays `none`.
    while (this.#queue.length > 0 && this.#inFlight.size < maxMessagesInFlight && log.isConnected) {
      const waiting = this.#take()
      if (waiting.length === 0) return
      const message = { number: this.#next++, waiting, attempts: 0, mayBeInLog: false, wake: () => undefined }
      for (const each of waiting) each.message = message
      this.#inFlight.set(message.number, message)
      void this.#deliver(message)
    }
  }

  /** Takes as many items from the queue as fit in one message, and drops the abandoned ones. */
  #take(): readonly QueuedItem[] {
    const goal = Math.min(messageBytesGoal, this.#options.log.messageBytesMax - messageOverheadBytes)
    const items: QueuedItem[] = []
    const barriers: QueuedItem[] = []
    let bytes = 0
    let count = 0
    for (const waiting of this.#queue) {
      const isFull = bytes + waiting.bytes > goal || items.length >= maxItemsPerMessage
      if (!waiting.isOver) {
        if (isFull && items.length + barriers.length > 0) break
        bytes += waiting.bytes
        if (waiting.item === undefined) barriers.push(waiting)
        else items.push(waiting)
      }
      this.#queuedBytes -= waiting.bytes
      count++
    }
    this.#queue.splice(0, count)
    // Barriers come last, so that results and items have the same indexes.
    return [...items, ...barriers]
  }

  /** Sends a message until it is seen in the log, or the log refuses it, or nobody waits for it. */
  async #deliver(message: Message): Promise<void> {
    const backoff = new Backoff(this.#world.random, { minMs: 20, maxMs: 500 })
    while (this.#isWanted(message)) {
      const sequence = this.#options.log.isConnected ? await this.#append(message) : 0
      // An acknowledged message is resent only if this replica has passed its position without seeing it.
      do await this.#pause(message, backoff.nextMs())
      while (this.#isWanted(message) && this.#options.applied() < sequence)
    }
    if (this.#inFlight.get(message.number) === message) this.#remove(message)
  }

  /** Resolves with the message's sequence number, or 0 if that is unknown. */
  async #append(message: Message): Promise<number> {
    const { log, applied, wentBack, makeRoom } = this.#options
    const mayHaveBeen = message.mayBeInLog
    // If no attempt can be in the log, drop the abandoned items: their callers were told that nothing happened.
    if (!mayHaveBeen) message.waiting = message.waiting.filter((waiting) => !waiting.isOver)
    const items = message.waiting.flatMap(({ item }) => item ?? [])
    const appliedBefore = applied()
    message.attempts++
    message.mayBeInLog = true
    try {
      const sequence = await log.append(encodeMessage({ writer: this.id, number: message.number, items }))
      if (sequence <= appliedBefore && this.#closed === undefined) wentBack(sequence)
      return sequence
    } catch (cause) {
      const error = asAlthingError(cause)
      if (error.outcome === 'none') message.mayBeInLog = mayHaveBeen
      this.#lastError = error
      const isPermanent =
        error.code === 'no-space'
          ? !(await makeRoom().catch(() => false))
          : error.code === 'too-large' || error.code === 'permission-denied'
      if (isPermanent && this.#inFlight.get(message.number) === message) this.#refuse(message, error)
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

function settle(waiting: QueuedItem, error?: AlthingError, result?: ItemResult, isRepeated = false): void {
  if (waiting.isOver) return
  waiting.isOver = true
  waiting.done(error, result, isRepeated)
}
