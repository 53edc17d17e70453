import { OverloadDetector } from '../../core/admission/overload-detector.ts'
import { overloaded } from '../../core/admission/overloaded.ts'
import { type Place, placeOf } from '../../core/admission/places.ts'
import { detached } from '../../core/base/async-context.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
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

/** The handle that publishes. */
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

/** Of a partition that has had more to send than one batch holds. */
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
/** Counted for a call whose schema has not answered yet. */
const uncheckedBytes = 1024
const appendTimeoutMs = 5_000

/**
 * Publishes to one topic. Each partition has one append under way; the calls that come meanwhile form its next batch. A call that cannot be routed yet
 * (its schema is asynchronous, or the topic is not known) waits in a line, and later calls wait behind it. So calls keep their order.
 */
export class Producer {
  readonly #parts: ProducerParts
  /** Only partitions with something to send. */
  readonly #lanes = new Map<number, Queued[]>()
  readonly #backlogs = new Map<number, Backlog>()
  readonly #place: Place
  readonly #overloaded = overloaded('topics')
  #line: Waiting[] | undefined
  #link: Link | undefined
  #sequence = 0
  #bytes = 0
  #maxBatchBytes: number = logLimits.maxBatchBytes
  /** Where messages without a key go, modulo the partitions, and how many bytes went there. */
  readonly #sticky: { turn: number; partition: number; bytes: number }
  #flushed: Deferred<void> | undefined

  constructor(parts: ProducerParts) {
    this.#parts = parts
    this.#place = placeOf(parts.world.clock, 'topics')
    this.#sticky = { turn: parts.world.random.integer(0, logLimits.maxPartitions), partition: -1, bytes: 0 }
  }

  /** Ends in `call`. */
  send(call: PublishCall, sender: Sender, messages: Soon<readonly Outgoing[]>): void {
    const isLate = messages instanceof Promise
    // Its turn may come after it has failed.
    if (isLate) messages.catch(() => {})
    if (this.#bytes >= maxBufferBytes) {
      // Otherwise the backlog would seem level, and stand for longer than its callers wait.
      this.#sheds(call, [...this.#backlogs.keys()])
      const text = `the publish buffer of '${this.#parts.topic}' is full (${maxBufferBytes} bytes); await earlier calls`
      return call.fail(refusal('overloaded', text, { limit: maxBufferBytes }))
    }
    const topic = this.#parts.catalog.known(this.#parts.topic, sender.wanted)
    if (!isLate && this.#line === undefined && this.#link !== undefined && topic !== undefined)
      return this.#route(call, sender, messages, topic)
    const bytes = isLate ? uncheckedBytes : messages.reduce((sum, each) => sum + each.bytes, 0)
    this.#bytes += bytes
    if (this.#line !== undefined) return void this.#line.push({ call, sender, messages, bytes })
    this.#line = [{ call, sender, messages, bytes }]
    void detached(() => this.#serveLine())
  }

  /** Resolves when nothing waits any more. */
  async flush(): Promise<void> {
    if (this.#line === undefined && this.#lanes.size === 0) return
    this.#flushed ??= createDeferred()
    await this.#flushed.promise
  }

  async #serveLine(): Promise<void> {
    const { catalog, topic: name } = this.#parts
    for (let line = this.#line ?? []; line.length > 0; line = this.#line ?? []) {
      this.#line = []
      /** An engine that is away costs the whole line one wait, not one for each call. */
      let outage: unknown
      for (const { call, sender, messages, bytes } of line) {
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
    this.#line = undefined
    this.#tellIfFlushed()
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
    if (this.#backlogs.size > 0 && this.#sheds(call, partitions)) return call.fail(this.#overloaded)
    this.#place.waiting += messages.length
    for (let index = 0; index < messages.length; index++) {
      const outgoing = messages[index] as Outgoing
      this.#bytes += outgoing.bytes
      this.#laneOf(partitions[index] as number).push({ call, index, outgoing })
    }
  }

  /** Calls are shed whole, the newest first, so the others keep their order. */
  #sheds({ timeoutMs }: PublishCall, partitions: readonly number[]): boolean {
    const nowMs = this.#parts.world.clock.monotonicMs()
    const deadlineMs = timeoutMs === 0 ? Infinity : nowMs + timeoutMs
    const isFull = partitions.some((partition) => {
      const { detector } = this.#backlogs.get(partition) ?? {}
      const lane = this.#lanes.get(partition) ?? []
      if (detector?.arrived(nowMs, lane.length, deadlineMs) !== true) return false
      if (lane.length > 2 * detector.room) this.#shorten(lane, Math.ceil(detector.room), nowMs)
      return true
    })
    if (isFull) this.#place.countShed(nowMs)
    return isFull
  }

  /** Sheds the backlog that grew before overload was certain. A call that has begun, or that begins within the room, stays. */
  #shorten(lane: Queued[], room: number, nowMs: number): void {
    const kept = lane[room - 1]?.call
    for (let last = lane.at(-1); last && last.call !== kept && last.call.sent === 0; last = lane.at(-1)) {
      lane.pop()
      this.#bytes -= last.outgoing.bytes
      this.#place.waiting -= 1
      if (!last.call.isOver) this.#place.countShed(nowMs)
      last.call.fail(this.#overloaded)
    }
  }

  #countBatch(partition: number, taken: number, left: number): void {
    this.#place.admitted += taken
    if (left === 0 && !this.#backlogs.has(partition)) return
    const nowMs = this.#parts.world.clock.monotonicMs()
    const backlog = this.#backlogs.get(partition) ?? {
      detector: new OverloadDetector(),
      takenMs: nowMs,
    }
    this.#place.waitedMs += left * (nowMs - backlog.takenMs)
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

  #laneOf(partition: number): Queued[] {
    const known = this.#lanes.get(partition)
    if (known !== undefined) return known
    const lane: Queued[] = []
    this.#lanes.set(partition, lane)
    detached(() => this.#sendSoon(partition, lane))
    return lane
  }

  /** After the callers that were just answered have published again. */
  #sendSoon(partition: number, lane: Queued[]): void {
    this.#parts.world.timers.immediate(() => {
      const batch = this.#takeBatch(lane)
      this.#countBatch(partition, batch.length, lane.length)
      if (this.#sticky.partition === partition) this.#sticky.partition = -1
      if (batch.length > 0) return void this.#append(partition, lane, batch)
      this.#lanes.delete(partition)
      this.#tellIfFlushed()
    })
  }

  #takeBatch(lane: Queued[]): Queued[] {
    const batch: Queued[] = []
    let bytes = 0
    let taken = 0
    for (const queued of lane) {
      if (queued.call.isOver) this.#bytes -= queued.outgoing.bytes
      else if (bytes > 0 && bytes + queued.outgoing.bytes > this.#maxBatchBytes) break
      else {
        bytes += queued.outgoing.bytes
        queued.call.sent += 1
        batch.push(queued)
      }
      taken += 1
    }
    lane.splice(0, taken)
    this.#place.waiting -= taken
    this.#place.expired += taken - batch.length
    this.#bytes -= bytes
    return batch
  }

  async #append(partition: number, lane: Queued[], batch: readonly Queued[]): Promise<void> {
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
        return this.#split(partition, lane, batch)
      // The calls behind it fail too. Otherwise they would overtake the messages that their callers send again.
      for (const { call } of [...batch, ...lane]) call.fail(error)
    }
    this.#sendSoon(partition, lane)
  }

  /** The server has a lower limit than ours, such as Kafka's `max.message.bytes`. The messages go again, in smaller batches. */
  #split(partition: number, lane: Queued[], batch: readonly Queued[]): void {
    const bytes = batch.reduce((sum, { outgoing }) => sum + outgoing.bytes, 0)
    this.#maxBatchBytes = Math.min(this.#maxBatchBytes, bytes / 2)
    this.#bytes += bytes
    this.#place.waiting += batch.length
    const again = [...batch, ...lane]
    this.#lanes.set(partition, again)
    this.#sendSoon(partition, again)
  }

  #tellIfFlushed(): void {
    if (this.#line !== undefined || this.#lanes.size > 0) return
    this.#flushed?.resolve()
    this.#flushed = undefined
  }
}
