import { type Althing, isAlthingError, type KeyValue, partitionForKey, type Topic } from '../../althing.ts'
import { decodeRecord, encodeRecord, keys, type Post } from '../agents/records.ts'

/** An agent has changed whom it follows. */
export interface FollowsChanged {
  readonly author: string
  readonly version: number
}

export type AgentEvent = Post | FollowsChanged

export const isPost = (event: AgentEvent): event is Post => 'id' in event

export const defaultPartitions = 4
/** A reader starts this many events back. */
const history = 1_000

export interface EventLogOptions {
  /** Fixed at first use. */
  readonly partitions?: number | undefined
  readonly onPublished?: (post: Post) => void
}

/** Receives the events of one partition, in order. */
export interface EventReader {
  /** The position of the next event, or `undefined` before `begin`. */
  readonly next: number | undefined
  begin(position: number): void
  take(event: AgentEvent, position: number): void
  caughtUp(): void
}

/** The topic to which agents publish, partitioned by author. On an engine without topics, the store's history stands in for it. */
export class EventLog {
  readonly name = 'agora.events'
  readonly partitions: number
  readonly topic: Topic<AgentEvent>
  readonly #althing: Althing
  readonly #options: EventLogOptions

  constructor(althing: Althing, options: EventLogOptions = {}) {
    this.#althing = althing
    this.#options = options
    this.partitions = options.partitions ?? defaultPartitions
    this.topic = althing.topics.open(this.name, { partitions: this.partitions, retention: { time: '1d' } })
  }

  partitionOf(author: string): number {
    return partitionForKey(author, this.partitions)
  }

  /** Delivers `self.publish`. Readers ignore repeats, so it needs no transaction, and concurrent events share a batch. */
  async publish(event: AgentEvent): Promise<void> {
    await this.topic.publish(event, { key: event.author }).catch((error: unknown) => {
      if (!isAlthingError(error, 'missing-guarantee')) throw error
      return this.#put(event)
    })
    if (isPost(event)) this.#options.onPublished?.(event)
  }

  /** Reads recent events and then new ones, until `signal` fires. After a failure, call it again with the same reader. */
  async read(partition: number, reader: EventReader, signal: AbortSignal): Promise<void> {
    try {
      await this.#readTopic(partition, reader, signal)
    } catch (error) {
      if (!isAlthingError(error, 'missing-guarantee')) throw error
      await this.#watchStore(partition, reader, signal)
    }
  }

  async #put(event: AgentEvent): Promise<void> {
    const key = (isPost(event) ? keys.newest : keys.newestFollows) + event.author
    await this.#althing.raw.txn({ then: [{ op: 'put', key, value: encodeRecord(event) }] })
  }

  async #readTopic(partition: number, reader: EventReader, signal: AbortSignal): Promise<void> {
    if (reader.next === undefined) {
      const { start = 0, end = 0 } = (await this.topic.describe({ signal })).partitions[partition] ?? {}
      reader.begin(Math.max(start, end - history))
    }
    for (const until of ['end', undefined] as const) {
      const range = { partitions: [partition], from: { offsets: { [partition]: reader.next ?? 0 } }, until }
      for await (const { data, offset } of this.topic.read({ ...range, unreadable: 'skip', signal }))
        reader.take(data, offset)
      reader.caughtUp()
    }
  }

  async #watchStore(partition: number, reader: EventReader, signal: AbortSignal): Promise<void> {
    const { raw } = this.#althing
    if (reader.next === undefined)
      reader.begin(Math.max(1, (await raw.range({ key: keys.newest }, { signal })).revision - history))
    reader.caughtUp()
    const range = { key: keys.newestFollows, end: '/agora/newest0', fromRevision: reader.next }
    for await (const batch of raw.watch({ ...range, signal })) {
      const events = batch.kind === 'events' ? batch.events : []
      const kvs: readonly KeyValue[] =
        batch.kind === 'resync' ? batch.kvs : events.flatMap((each) => ('kv' in each ? each.kv : []))
      for (const kv of kvs.toSorted((a, b) => a.modRevision - b.modRevision)) {
        const event = decodeRecord<AgentEvent>(kv) as AgentEvent
        if (this.partitionOf(event.author) === partition) reader.take(event, kv.modRevision)
      }
    }
  }
}
