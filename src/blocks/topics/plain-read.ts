import { LinkedSignal } from '../../core/base/any-signal.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { Feed } from './feed.ts'
import type { MessageFormat } from './message-format.ts'
import { PartitionReader, type ReaderParts } from './partition-reader.ts'
import { allPartitions, checkedPartition, offsetOf, partitionsAt } from './positions.ts'
import type { TopicCatalog } from './topic-catalog.ts'
import type { TopicMessage, TopicReadOptions } from './topic-types.ts'

export interface PlainReadParts<Data> extends StoreParts {
  readonly catalog: TopicCatalog
  readonly format: MessageFormat<Data>
  /** Fires when the service closes. */
  readonly closing: AbortSignal
  open(signal: AbortSignal): Promise<{ readonly log: Log; readonly topic: TopicSettings }>
}

/** One loop of `topic.read`, which reads a topic without a consumer group. */
export class PlainRead<Data> {
  readonly feed: Feed<TopicMessage<Data>>
  readonly #parts: PlainReadParts<Data>
  readonly #options: TopicReadOptions
  readonly #ended: LinkedSignal
  /** The readers that have not reached their end. */
  readonly #readers = new Set<PartitionReader<Data>>()

  constructor(parts: PlainReadParts<Data>, options: TopicReadOptions) {
    this.#parts = parts
    this.#options = options
    this.#ended = new LinkedSignal([options.signal, parts.closing])
    this.feed = new Feed(parts.world, () => this.#ended.abort())
    const { signal } = this.#ended
    if (signal.aborted) this.#stop()
    else {
      signal.addEventListener('abort', () => this.#stop())
      this.#start().catch((error: unknown) => this.feed.end(error))
    }
  }

  /** Starts a reader for each partition. An endless read of the whole topic also picks up partitions added later. */
  async #start(): Promise<void> {
    const { store, world, catalog, format } = this.#parts
    const { from = 'start', until, unreadable = 'fail' } = this.#options
    const call = { signal: this.#ended.signal }
    const { log, topic } = await this.#parts.open(call.signal)
    // Called only to reject offsets of partitions that do not exist.
    partitionsAt('from', from, topic)
    const chosen = this.#options.partitions?.map((each) => checkedPartition('partitions', each, topic))
    const spans = await Promise.all(
      [...new Set(chosen ?? allPartitions(topic))].map(async (partition) => {
        const of = { topic: topic.name, partition }
        const offset = await offsetOf(log, of, from, call)
        return { of, offset, until: until === undefined ? undefined : await offsetOf(log, of, until, call) }
      }),
    )
    if (call.signal.aborted) return
    const shared = { store, world, log, format, unreadable, partitions: spans.length }
    for (const span of spans) this.#read({ ...shared, ...span })
    if (this.#readers.size === 0) this.feed.end()
    if (chosen !== undefined || until !== undefined) return
    catalog.follow(topic, call.signal, ({ name, partitions }) => {
      for (let partition = this.#readers.size; partition < partitions; partition++)
        this.#read({ ...shared, partitions, of: { topic: name, partition }, offset: 0 })
    })
  }

  #read(parts: Omit<ReaderParts<Data>, 'onChange'>): void {
    const { offset, until = Infinity } = parts
    if (offset >= until) return
    const endIfDone = (): void => {
      if (reader.position >= until) this.#readers.delete(reader)
      if (this.#readers.size === 0) this.feed.end()
    }
    const onChange = (): void => {
      this.feed.offer(reader)
      endIfDone()
    }
    const reader = Object.assign(new PartitionReader({ ...parts, onChange }), { finish: endIfDone })
    this.#readers.add(reader)
  }

  #stop(): void {
    const { signal, until } = this.#options
    for (const reader of this.#readers) reader.stop()
    // A finite read that is cut short throws, so that it does not seem complete.
    if (until === undefined) this.feed.end()
    else this.feed.end(signal?.aborted === true ? abortedError(signal) : this.#parts.closing.reason)
  }
}
