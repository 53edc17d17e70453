import { OverloadDetector } from '../../core/admission/overload-detector.ts'
import { overloaded } from '../../core/admission/overloaded.ts'
import { type Place, placeOf } from '../../core/admission/places.ts'
import { detached } from '../../core/base/async-context.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { type Log, logLimits, type TopicSettings } from '../../core/contracts/log.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { keySegment, randomId } from '../../core/block/names.ts'
import type { MessageFormat, Outgoing, Soon } from './message-format.ts'
import type { PublishCall } from './publish-call.ts'
import type { TopicCatalog, WantedTopic } from './topic-catalog.ts'
import { topicPrefix } from './topic-keys.ts'
import type { TopicOptions } from './topic-types.ts'

export interface ProducerParts extends Pick<TopicOptions<never>, 'acks' | 'compression' | 'producer'> {
  readonly store: Store
  readonly world: World
  readonly catalog: TopicCatalog
  readonly topic: string
}

/** The topic handle that a call came through. */
export interface Sender {
  readonly wanted: WantedTopic
  readonly format: Pick<MessageFormat<unknown>, 'partitionOf'>
}

interface Waiting {
  readonly call: PublishCall
  readonly sender: Sender
  readonly messages: Soon<readonly Outgoing[]>
  readonly bytes: number
}

interface Queued {
  readonly call: PublishCall
  readonly index: number
  readonly outgoing: Outgoing
}

/** Tracks a partition that has had more to send than fits in one batch. */
interface Backlog {
  readonly detector: OverloadDetector
  takenMs: number
}

interface Link {
  readonly log: Log
  readonly id: string
  readonly epoch: number
}

const maxBufferBytes = 128 * 1024 * 1024
/** The size assumed for a call whose asynchronous schema is still running. */
const uncheckedBytes = 1024
const appendTimeoutMs = 5_000

// Publishes to one topic. Each partition has one append in flight, and the calls that arrive meanwhile form its next
// batch. A call that cannot be routed yet, because its schema is asynchronous or the topic is not known, waits in a
// queue. Later calls wait behind it, so that calls keep their order.
export class Producer {
  readonly #parts: ProducerParts
  /** The queued messages of each partition that has something to send. */
  readonly #queues = new Map<number, Queued[]>()
  readonly #backlogs = new Map<number, Backlog>()
  readonly #metrics: Place
  readonly #overloaded = overloaded('topics')
  #unrouted: Waiting[] | undefined
  #link: Link | undefined
  #sequence = 0
  #bytes = 0
  #maxBatchBytes: number = logLimits.maxBatchBytes
  /** The partition that keyless messages currently go to, and how many bytes have gone there. */
  readonly #sticky: { turn: number; partition: number; bytes: number }
  #flushed: PromiseWithResolvers<void> | undefined

  constructor(parts: ProducerParts) {
    this.#parts = parts
    this.#metrics = placeOf(parts.world.clock, 'topics')
    this.#sticky = { turn: parts.world.random.integer(0, logLimits.maxPartitions), partition: -1, bytes: 0 }
  }

  /** Queues the messages. The result or error is delivered through `call`. */
  send(call: PublishCall, sender: Sender, messages: Soon<readonly Outgoing[]>): void {
    const isAsync = messages instanceof Promise
    // The promise may reject before its turn, when it is awaited.
    if (isAsync) messages.catch(() => {})
    if (this.#bytes >= maxBufferBytes) {
      // Count the arrival. Otherwise the backlog would seem steady, and outlast its callers' timeouts.
      this.#shouldShed(call, [...this.#backlogs.keys()])
      const text = `the publish buffer of '${this.#parts.topic}' is full (${maxBufferBytes} bytes); await earlier calls`
      return call.fail(refusal('overloaded', text, { limit: maxBufferBytes }))
    }
    const topic = this.#parts.catalog.known(this.#parts.topic, sender.wanted)
    const isReady = this.#unrouted === undefined && this.#link !== undefined
    if (isReady && !isAsync && topic !== undefined) return this.#route(call, sender, messages, topic)
    const bytes = isAsync ? uncheckedBytes : messages.reduce((sum, each) => sum + each.bytes, 0)
    this.#bytes += bytes
    if (this.#unrouted !== undefined) return void this.#unrouted.push({ call, sender, messages, bytes })
    this.#unrouted = [{ call, sender, messages, bytes }]
    void detached(() => this.#routeWaiting())
  }

  /** Resolves when nothing is queued or in flight. */
  async flush(): Promise<void> {
    if (this.#unrouted === undefined && this.#queues.size === 0) return
    this.#flushed ??= Promise.withResolvers()
    await this.#flushed.promise
  }

  /** Routes the waiting calls in order, once their schemas have run and their topic is known. */
  async #routeWaiting(): Promise<void> {
    const { catalog, topic: name } = this.#parts
    for (let waiting = this.#unrouted ?? []; waiting.length > 0; waiting = this.#unrouted ?? []) {
      this.#unrouted = []
      /** After an outage error, the remaining calls fail at once rather than each waiting in turn. */
      let outage: unknown
      for (const { call, sender, messages, bytes } of waiting) {
        try {
          const checked = await messages
          if (outage !== undefined) throw outage
          if (call.isOver) continue
          const topic = catalog.known(name, sender.wanted) ?? (await catalog.find(name, sender.wanted))
          this.#link ??= await this.#connect()
          this.#route(call, sender, checked, topic)
        } catch (error) {
          if (isAlthingError(error) && error.retryable) outage = error
          call.fail(error)
        } finally {
          this.#bytes -= bytes
        }
      }
    }
    this.#unrouted = undefined
    this.#resolveIfFlushed()
  }

  async #connect(): Promise<Link> {
    const { catalog, store, world, topic, producer } = this.#parts
    const log = await catalog.log()
    if (producer === undefined) return { log, id: randomId(world, 12), epoch: 0 }
    if (!log.capabilities.fencing)
      throw refusal('missing-guarantee', 'this engine cannot fence producers; leave out the option producer')
    const key = `${topicPrefix(topic)}producers/${keySegment('producer', producer)}`
    const { revision } = await store.txn({ then: [putJson(key, {})] })
    return { log, id: `named:${producer}`, epoch: revision }
  }

  #route(call: PublishCall, { format }: Sender, messages: readonly Outgoing[], topic: TopicSettings): void {
    let partitions: number[]
    try {
      partitions = messages.map(
        (outgoing) => format.partitionOf(outgoing, topic) ?? this.#stickyPartition(outgoing, topic),
      )
    } catch (error) {
      return call.fail(error)
    }
    if (this.#backlogs.size > 0 && this.#shouldShed(call, partitions)) return call.fail(this.#overloaded)
    this.#metrics.waiting += messages.length
    for (let index = 0; index < messages.length; index++) {
      const outgoing = messages[index] as Outgoing
      this.#bytes += outgoing.bytes
      this.#queueOf(partitions[index] as number).push({ call, index, outgoing })
    }
  }

  /** Whether to shed this call for overload. Whole calls are shed, newest first, so the others keep their order. */
  #shouldShed({ timeoutMs }: PublishCall, partitions: readonly number[]): boolean {
    const nowMs = this.#parts.world.clock.monotonicMs()
    const deadlineMs = timeoutMs === 0 ? Infinity : nowMs + timeoutMs
    const isFull = partitions.some((partition) => {
      const { detector } = this.#backlogs.get(partition) ?? {}
      const queue = this.#queues.get(partition) ?? []
      if (detector?.arrived(nowMs, queue.length, deadlineMs) !== true) return false
      if (queue.length > 2 * detector.room) this.#shedBacklog(queue, Math.ceil(detector.room), nowMs)
      return true
    })
    if (isFull) this.#metrics.countShed(nowMs)
    return isFull
  }

  /** Sheds the newest calls of a queue that grew before overload showed. Those within `room`, or partly sent, stay. */
  #shedBacklog(queue: Queued[], room: number, nowMs: number): void {
    const lastKeptCall = queue[room - 1]?.call
    for (
      let last = queue.at(-1);
      last && last.call !== lastKeptCall && last.call.sent === 0;
      last = queue.at(-1)
    ) {
      queue.pop()
      this.#bytes -= last.outgoing.bytes
      this.#metrics.waiting -= 1
      if (!last.call.isOver) this.#metrics.countShed(nowMs)
      last.call.fail(this.#overloaded)
    }
  }

  /** Updates the metrics, and the partition's overload detector, which exists only while it has a backlog. */
  #countBatch(partition: number, taken: number, left: number): void {
    this.#metrics.admitted += taken
    if (left === 0 && !this.#backlogs.has(partition)) return
    const nowMs = this.#parts.world.clock.monotonicMs()
    const backlog = this.#backlogs.get(partition) ?? { detector: new OverloadDetector(), takenMs: nowMs }
    this.#metrics.waitedMs += left * (nowMs - backlog.takenMs)
    backlog.takenMs = nowMs
    backlog.detector.started(nowMs, taken)
    if (left > 0) backlog.detector.minRoom = taken
    if (left > 0 || backlog.detector.isOverloaded(nowMs)) this.#backlogs.set(partition, backlog)
    else this.#backlogs.delete(partition)
  }

  #stickyPartition({ bytes }: Outgoing, { partitions }: TopicSettings): number {
    const sticky = this.#sticky
    sticky.bytes += bytes
    if (sticky.partition < 0 || sticky.bytes > logLimits.maxBatchBytes) {
      sticky.partition = ++sticky.turn % partitions
      sticky.bytes = bytes
    }
    return sticky.partition
  }

  #queueOf(partition: number): Queued[] {
    const known = this.#queues.get(partition)
    if (known !== undefined) return known
    const queue: Queued[] = []
    this.#queues.set(partition, queue)
    detached(() => this.#sendSoon(partition, queue))
    return queue
  }

  /** Sends the next batch on the next tick, so that callers who were just answered can add to it. */
  #sendSoon(partition: number, queue: Queued[]): void {
    this.#parts.world.timers.immediate(() => {
      const batch = this.#takeBatch(queue)
      this.#countBatch(partition, batch.length, queue.length)
      if (this.#sticky.partition === partition) this.#sticky.partition = -1
      if (batch.length > 0) return void this.#append(partition, queue, batch)
      this.#queues.delete(partition)
      this.#resolveIfFlushed()
    })
  }

  #takeBatch(queue: Queued[]): Queued[] {
    const batch: Queued[] = []
    let bytes = 0
    let taken = 0
    for (const queued of queue) {
      if (queued.call.isOver) this.#bytes -= queued.outgoing.bytes
      else if (bytes > 0 && bytes + queued.outgoing.bytes > this.#maxBatchBytes) break
      else {
        bytes += queued.outgoing.bytes
        queued.call.sent += 1
        batch.push(queued)
      }
      taken += 1
    }
    queue.splice(0, taken)
    this.#metrics.waiting -= taken
    this.#metrics.expired += taken - batch.length
    this.#bytes -= bytes
    return batch
  }

  async #append(partition: number, queue: Queued[], batch: readonly Queued[]): Promise<void> {
    const { catalog, topic, acks, compression } = this.#parts
    const { log, id, epoch } = this.#link as Link
    const records = batch.map(({ outgoing }) => outgoing.record)
    const leastMs = log.shared?.appendTimeoutMs ?? appendTimeoutMs
    const timeoutMs = batch.reduce((most, { call }) => Math.max(most, call.timeoutMs), leastMs)
    const request = { records, acks, compression, producer: { id, epoch, sequence: ++this.#sequence } }
    try {
      let { offset } = await log.append({ topic, partition }, request, { timeoutMs })
      for (const { call, index } of batch)
        call.stored(index, { partition, offset: offset === undefined ? undefined : offset++ })
    } catch (error) {
      if (isAlthingError(error, 'not-found')) catalog.forget(topic)
      if (isAlthingError(error) && error.outcome === 'none') for (const { call } of batch) call.sent -= 1
      if (isAlthingError(error, 'too-large') && error.outcome === 'none' && batch.length > 1)
        return this.#split(partition, queue, batch)
      // Fail the queued calls too. Otherwise they would overtake the messages that callers send again.
      for (const { call } of [...batch, ...queue]) call.fail(error)
    }
    this.#sendSoon(partition, queue)
  }

  /** Retries in smaller batches, when the server has a lower limit than ours, such as Kafka's `max.message.bytes`. */
  #split(partition: number, queue: Queued[], batch: readonly Queued[]): void {
    const bytes = batch.reduce((sum, { outgoing }) => sum + outgoing.bytes, 0)
    this.#maxBatchBytes = Math.min(this.#maxBatchBytes, bytes / 2)
    this.#bytes += bytes
    this.#metrics.waiting += batch.length
    const again = [...batch, ...queue]
    this.#queues.set(partition, again)
    this.#sendSoon(partition, again)
  }

  #resolveIfFlushed(): void {
    if (this.#unrouted !== undefined || this.#queues.size > 0) return
    this.#flushed?.resolve()
    this.#flushed = undefined
  }
}
