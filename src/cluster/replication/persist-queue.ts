import { assert } from '../../core/base/assert.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { Entry, HardState, Message, RaftEffect } from '../../protocols/raft/types.ts'
import type { RaftStorage } from '../storage/storage.ts'

type PersistEffect = Extract<RaftEffect, { type: 'persist' }>

export interface PersistQueueOptions {
  readonly storage: RaftStorage
  readonly hardState: HardState
  readonly clock: Clock
  send(message: Message): void
  /** Called once all writes up to `sequence` are durable, and the messages that waited for them are sent. */
  persisted(sequence: number, tookMs: number): void
  fail(cause: unknown): void
}

interface Write {
  readonly effect: PersistEffect
  /** The size of the entries of all merged effects, including those that a later one overwrote. */
  readonly bytes: number
}

/**
 * Writes a protocol's `persist` effects to disk, one write at a time. Effects that arrive meanwhile are merged into
 * the next write (group commit). Messages that must follow a write are held here until it is durable.
 */
export class PersistQueue {
  readonly #options: PersistQueueOptions
  #effects: PersistEffect[] = []
  #isWriting = false
  #startedMs = 0
  #unwrittenBytes = 0
  #durableSequence = 0
  #heldMessages: { readonly message: Message; readonly after: number }[] = []
  #hardState: HardState
  #isClosed = false

  constructor(options: PersistQueueOptions) {
    this.#options = options
    this.#hardState = options.hardState
  }

  /** The bytes not yet written. A leader's disk can lag a quorum, so limiting uncommitted bytes is not enough. */
  get unwrittenBytes(): number {
    return this.#unwrittenBytes
  }

  /** How long the current write has been running, or 0 if there is none. */
  writingForMs(nowMs: number): number {
    return this.#isWriting ? nowMs - this.#startedMs : 0
  }

  /** Discounts an event loop stall, so that it does not count as slowness of the disk. */
  excuse(stallMs: number): void {
    this.#startedMs = Math.min(this.#options.clock.monotonicMs(), this.#startedMs + stallMs)
  }

  push(effect: PersistEffect): void {
    this.#effects.push(effect)
    this.#unwrittenBytes += bytesOf(effect.entries)
    this.#writeNext()
  }

  /** Returns whether the write numbered `after` is durable. If not, it holds the message, and sends it later. */
  mayLeave(message: Message, after: number): boolean {
    if (after <= this.#durableSequence) return true
    this.#heldMessages.push({ message, after })
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#effects = []
    this.#heldMessages = []
  }

  #writeNext(): void {
    if (this.#isWriting || this.#effects.length === 0) return
    this.#isWriting = true
    this.#startedMs = this.#options.clock.monotonicMs()
    const write = takeWrite(this.#effects)
    this.#hardState = write.effect.hardState ?? this.#hardState
    this.#write(write.effect).then(
      () => this.#written(write),
      (cause: unknown) => this.#options.fail(cause),
    )
  }

  async #write({ snapshot, hardState, entries }: PersistEffect): Promise<void> {
    const { storage } = this.#options
    if (snapshot !== undefined) await storage.resetTo(snapshot, this.#hardState)
    if (snapshot !== undefined && entries.length === 0) return
    await storage.append({ hardState, entries })
  }

  #written({ effect: { sequence }, bytes }: Write): void {
    if (this.#isClosed) return
    const tookMs = this.#options.clock.monotonicMs() - this.#startedMs
    this.#isWriting = false
    this.#unwrittenBytes -= bytes
    this.#durableSequence = sequence
    const held = this.#heldMessages
    this.#heldMessages = []
    for (const { message, after } of held) if (this.mayLeave(message, after)) this.#options.send(message)
    this.#writeNext()
    this.#options.persisted(sequence, tookMs)
  }
}

/** Merges effects from the head of the queue into one write. An effect that resets the log is written alone. */
function takeWrite(queue: PersistEffect[]): Write {
  const first = queue.shift()
  assert(first !== undefined, 'something is to be written')
  let bytes = bytesOf(first.entries)
  if (first.snapshot !== undefined || queue.length === 0) return { effect: first, bytes }
  let { sequence, hardState } = first
  const entries = [...first.entries]
  while (queue.length > 0) {
    const next = queue[0] as PersistEffect
    if (next.snapshot !== undefined) break
    queue.shift()
    sequence = next.sequence
    hardState = next.hardState ?? hardState
    bytes += bytesOf(next.entries)
    appendEntries(entries, next.entries)
  }
  const effect = { type: 'persist', sequence, entries, hardState } as const
  return { effect, bytes }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.data.byteLength
  return bytes
}

/** Appends `more`, which overwrites the entries from its first index on. */
function appendEntries(entries: Entry[], more: readonly Entry[]): void {
  const first = more[0]
  if (first === undefined) return
  while (entries.length > 0 && (entries[entries.length - 1] as Entry).index >= first.index) entries.pop()
  for (const entry of more) entries.push(entry)
}
