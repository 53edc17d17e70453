import { prefixRange } from '../../../core/base/bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { type KeyValue, limitsOf } from '../../../core/contracts/store.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { MailRecord } from '../actor-keys.ts'
import type { ActorParts, Request } from '../actor-parts.ts'
import type { Partition } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'

export interface PostmanOptions {
  readonly signal: AbortSignal
  readonly reads: OwnerReads
  readonly lingerMs: number
}

/** The tells of one partition. */
interface Box {
  readonly partition: Partition
  /** Keys that a read may still find, and that must not be delivered again. */
  readonly taken: Set<string>
  /** Those of them that no read will find that starts from now on. */
  done: string[]
  /** Actors that could not take a tell. Their later tells wait too, which keeps the order. */
  readonly held: Set<string>
  /** Keys of the tells that wait for those actors. */
  putOff: string[]
  /** The last read did not reach the end. */
  hasMore: boolean
}

const pageSize = 64
/** Tells of one partition that run or are put off. */
const takenMax = 1_024
const retryMs = 1_000

/**
 * Carries out tells. A tell is a key that the sender's write puts and the receiver's write deletes, so it has its effect once, however long hosts are away.
 * The watch only says where to look: a backlog stays in the store.
 */
export class Postman {
  readonly #parts: ActorParts
  readonly #signal: AbortSignal
  readonly #reads: OwnerReads
  /** Under load, reads start this far apart. */
  readonly #readGapMs: number
  readonly #deliver: (request: Request, partition: Partition) => void
  readonly #boxes = new Map<number, Box>()
  readonly #due = new Set<Box>()
  #isReading = false

  constructor(
    parts: ActorParts,
    { signal, reads, lingerMs }: PostmanOptions,
    deliver: (request: Request, partition: Partition) => void,
  ) {
    this.#parts = parts
    this.#signal = signal
    this.#reads = reads
    this.#readGapMs = Math.max(20, 3 * lingerMs)
    this.#deliver = deliver
    void this.#listen()
    void this.#retry()
  }

  open(partition: Partition): void {
    const box: Box = { partition, taken: new Set(), done: [], held: new Set(), putOff: [], hasMore: false }
    this.#boxes.set(partition.index, box)
    this.#ring(box)
  }

  async #listen(): Promise<void> {
    const { store, world, kind } = this.#parts
    const signal = this.#signal
    while (!signal.aborted) {
      try {
        for await (const batch of store.watch({ ...prefixRange(kind.keys.mail), signal })) {
          this.#reads.saw(batch.revision)
          if (batch.kind !== 'events') for (const box of this.#boxes.values()) this.#ring(box)
          else
            for (const event of batch.events)
              if (event.type === 'put')
                this.#ring(this.#boxes.get(Number.parseInt(event.kv.key.slice(kind.keys.mail.length), 10)))
        }
      } catch (error) {
        await loopFailed(world, signal, 'could not watch for messages to actors', error, {
          actors: kind.name,
        })
      }
      await pause(world, retryMs, signal)
    }
  }

  async #retry(): Promise<void> {
    while (!this.#signal.aborted) {
      await pause(this.#parts.world, retryMs, this.#signal)
      for (const box of this.#boxes.values()) if (box.putOff.length > 0) this.#ring(box, true)
    }
  }

  #ring(box: Box | undefined, isRetry = false): void {
    if (box === undefined || !box.partition.isOpen) return
    if (isRetry) {
      for (const key of box.putOff.splice(0)) box.taken.delete(key)
      box.held.clear()
    }
    this.#due.add(box)
    if (!this.#isReading) void this.#readDue()
  }

  async #readDue(): Promise<void> {
    const { store, world } = this.#parts
    this.#isReading = true
    while (this.#due.size > 0 && !this.#signal.aborted) {
      const boxes = [...this.#due].slice(0, limitsOf(store.capabilities).txnOperationsMax)
      for (const box of boxes) this.#due.delete(box)
      try {
        await this.#read(boxes)
        await pause(world, untilBeatMs(world.clock, this.#readGapMs), this.#signal)
      } catch (error) {
        if (this.#signal.aborted) return
        await loopFailed(world, this.#signal, 'could not read messages to actors', error, {
          actors: this.#parts.kind.name,
        })
        for (const box of boxes) this.#due.add(box)
        await pause(world, retryMs, this.#signal)
      }
    }
    this.#isReading = false
  }

  async #read(boxes: readonly Box[]): Promise<void> {
    const { kind } = this.#parts
    const then = boxes.map((box) => {
      for (const key of box.done.splice(0)) box.taken.delete(key)
      const limit = Math.min(takenMax, box.taken.size + pageSize)
      return { op: 'range', ...prefixRange(kind.keys.mailOf(box.partition.index)), limit } as const
    })
    const { replies } = await this.#reads.read(then)
    for (const [index, box] of boxes.entries()) {
      const reply = replies[index]
      if (reply?.op !== 'range' || !box.partition.isOpen) continue
      const fresh = reply.kvs.filter(({ key }) => !box.taken.has(key))
      box.hasMore = reply.more
      for (const kv of fresh) this.#take(box, kv)
      // Otherwise the end of a tell asks for the next read.
      if (reply.more && (fresh.length > 0 || box.taken.size === box.done.length)) this.#due.add(box)
    }
  }

  #take(box: Box, { key, value }: KeyValue): void {
    const { id, method, input, traceparent, hops } = objectFromBytes<MailRecord>(value) ?? {}
    box.taken.add(key)
    if (typeof id !== 'string' || typeof method !== 'string')
      return this.#log('warn', 'a stored message to an actor is corrupt; delete its key', { key })
    if (box.held.has(id)) return void box.putOff.push(key)
    const done = (): void => {
      box.done.push(key)
      if (box.hasMore) this.#ring(box)
    }
    const putOff = (): void => {
      box.held.add(id)
      box.putOff.push(key)
    }
    const subject = this.#parts.kind.name
    const remote = parseTraceparent(traceparent)
    const request: Request = {
      id,
      method,
      input,
      key: undefined,
      isRepeat: false,
      deadlineMs: Infinity,
      mailKey: key,
      hops,
      serial: () => key,
      around: (work, context) =>
        context(() =>
          traceOperation({ name: 'althing.actors.tell', subject, kind: 'consumer', remote }, work),
        ),
      succeed: done,
      fail: (error) => {
        logUserError(
          this.#parts.world,
          'warn',
          'an actor method called by tell() threw; it will not be retried',
          error,
          {
            actors: subject,
            id,
            method,
          },
        )
        done()
      },
      refuse: (error) => {
        if (!box.held.has(id))
          this.#log('warn', 'could not deliver a message to an actor; retrying', {
            id,
            method,
            error: errorText(error),
          })
        putOff()
      },
      again: putOff,
    }
    this.#deliver(request, box.partition)
  }

  #log(level: 'debug' | 'warn', message: string, fields: object): void {
    this.#parts.world.logger.log(level, message, { actors: this.#parts.kind.name, ...fields })
  }
}
