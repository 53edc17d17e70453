import { assertKnownOptions, callNames, callOptions } from '../../../core/contracts/known-options.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { type ByteString, prefixRange } from '../../../core/base/bytes.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { abortedError, pause, pollUntil } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { isAbsent, putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { checkedName, leaseTtlMs } from '../../../core/block/names.ts'
import { diverged } from '../../../core/block/pairing.ts'
import { Runner, type Subject } from '../runner.ts'
import type { TopicAccess } from '../topic-access.ts'
import { readGroup } from '../group-view.ts'
import type { Topic } from '../topic.ts'
import { type GroupKeys, groupKeys } from '../topic-keys.ts'
import type { TopicTransaction } from '../transaction-draft.ts'
import type { Append, EventCodec, EventTypes, StreamEvent } from './event-types.ts'
import { OrphanFilter } from './orphans.ts'
import { type ProjectionKeys, projectionKeys } from './read-model.ts'
import type { Streams } from './streams.ts'

/** The key-value state that a projection updates. Each version has its own. */
export interface ProjectionState extends Pick<TopicTransaction, 'get' | 'delete'> {
  /** Sets a key, atomically with the projection's progress. */
  put(key: string, value: unknown): void
  /** Fires when the projection stops or another process takes over. Pass it to external calls. */
  readonly signal: AbortSignal
}

/** Options for `EventStore.projection`. */
export interface ProjectionOptions<Types extends EventTypes> {
  /** Increase this to rebuild the projection from the first event, alongside older versions. Default: 1. */
  readonly version?: number
  /** Handles each event, in stream order. Changes to `state` apply exactly once, other effects at least once. */
  apply(event: StreamEvent<Types>, state: ProjectionState): unknown
}

/** Options for `Projection.start`. */
export interface StartOptions {
  /** How long it can take for another process to take over if this one crashes. Default: 10 s. */
  readonly ttl?: Duration
  /** Stops the projection in this process. */
  readonly signal?: AbortSignal
}

export interface ProjectionParts<Types extends EventTypes> {
  readonly access: TopicAccess
  readonly topic: Topic<Append>
  readonly prefix: ByteString
  readonly codec: EventCodec<Types>
  readonly streams: Streams
}

/** Leaves room for each event to read and write two keys besides its position, before a transaction must be split. */
const eventsPerTransaction = 20
const sweepEveryMs = 1_000
const pollEveryMs = 20

/**
 * Builds one version of a read model. Processes that run it share the partitions as a consumer group. It
 * commits each stream's position with its state, so duplicates in the topic are ignored.
 */
export class Projection<Types extends EventTypes = EventTypes> {
  readonly name: string
  readonly version: number
  /** The name of the projection's consumer group. Pass it to `topic.lag`. */
  readonly group: string
  readonly #parts: ProjectionParts<Types>
  readonly #options: ProjectionOptions<Types>
  readonly #keys: ProjectionKeys

  constructor(parts: ProjectionParts<Types>, name: string, options: ProjectionOptions<Types>) {
    assertKnownOptions(options, ['version', 'apply'])
    if (typeof options.apply !== 'function') throw invalidArgument('apply', options.apply, 'a function')
    this.#keys = projectionKeys(parts.prefix, name)
    this.name = name
    this.version = wholeNumber('version', options.version ?? 1, 1, 1e6)
    this.group = checkedName('projection', `projection.${name}.${this.version}`)
    this.#parts = parts
    this.#options = options
  }

  /** Runs the projection in this process, from its saved position. The first version to start becomes live. */
  start(options: StartOptions = {}): Runner {
    assertKnownOptions(options, ['ttl', 'signal'])
    const ttlMs = leaseTtlMs('ttl', options.ttl ?? '10s')
    const what = `version ${this.version} of projection '${this.name}'`
    return new Runner(this.#parts.access, what, options.signal, (signal, progressed, subject) =>
      this.#run(ttlMs, signal, progressed, subject),
    )
  }

  /** Waits until all events acknowledged before this call have been applied. There is no timeout by default. */
  async caughtUp(options: CallOptions = {}): Promise<void> {
    options = callOptions(options, callNames)
    const { access, topic, streams } = this.#parts
    const { timeoutMs = Infinity } = options
    if (timeoutMs !== Infinity) wholeNumber('timeoutMs', timeoutMs, 1, 2 ** 31 - 1)
    await access.whileOpen(options.signal, async (signal) => {
      await Promise.all((await streams.pending({ signal })).kvs.map((kv) => streams.finish(kv, { signal })))
      const ends = (await topic.describe({ signal })).partitions.map(({ end }) => end)
      const hasCaughtUp = async (): Promise<boolean> => {
        const { offsets } = await readGroup(access.store, this.#groupKeys, { signal })
        return ends.every((end, partition) => (offsets.get(partition) ?? 0) >= end)
      }
      if (await pollUntil(access.world, hasCaughtUp, { everyMs: pollEveryMs, timeoutMs, signal })) return
      if (signal.aborted) throw abortedError(signal)
      throw refusal('timeout', `projection '${this.name}' has not caught up within ${timeoutMs} ms`)
    })
  }

  /** Waits until the projection has caught up, then makes this version the one that `readModel` returns. */
  async promote(options: CallOptions = {}): Promise<void> {
    await this.caughtUp(options)
    const then = [putJson(this.#keys.live, this.version)]
    await this.#parts.access.store.txn({ then }, { signal: options.signal })
  }

  /** Deletes this version's state and position. Rejects with `conflict` while it is live, or runs anywhere. */
  async remove(options: CallOptions = {}): Promise<void> {
    options = callOptions(options, callNames)
    const { store } = this.#parts.access
    const group = this.#groupKeys
    const [live] = await readKeys(store, [this.#keys.live], options)
    const { members, planRevision } = await readGroup(store, group, options)
    const compare = [writtenAt(this.#keys.live, live?.modRevision ?? 0), writtenAt(group.plan, planRevision)]
    const prefixes = [this.#keys.of(this.version), group.prefix]
    const then = prefixes.map((prefix) => ({ op: 'delete' as const, ...prefixRange(prefix) }))
    const isLive = live !== undefined && recordIn(live) === this.version
    if (!isLive && members.length === 0 && (await store.txn({ compare, then }, options)).succeeded) return
    const reason = isLive ? 'is live; promote another first' : 'is running; stop it first'
    throw refusal('conflict', `version ${this.version} of projection '${this.name}' ${reason}`)
  }

  get #groupKeys(): GroupKeys {
    return groupKeys(this.#parts.topic.name, this.group)
  }

  async #run(ttl: number, signal: AbortSignal, progressed: () => void, subject: Subject): Promise<void> {
    const { access, topic, codec } = this.#parts
    const { live } = this.#keys
    await access.store.txn({ compare: [isAbsent(live)], then: [putJson(live, this.version)] }, { signal })
    const consumer = topic.consume(this.group, { ttl, signal, commitEvery: '50ms' })
    const orphans = new OrphanFilter(this.#parts.streams, access, this.#parts.prefix)
    const finished = new AbortController()
    void this.#sweep(finished.signal)
    try {
      for await (const { messages, lost } of consumer.batches()) {
        const events: StreamEvent<Types>[] = []
        for (const { data } of await orphans.filter(messages, { signal }))
          for (const event of await codec.decode(data, 0)) events.push(event)
        await withAnySignal([signal, lost], async (either) => {
          for (let at = 0; at < events.length; at += eventsPerTransaction)
            await this.#commit(events.slice(at, at + eventsPerTransaction), either, subject)
        })
        progressed()
      }
    } finally {
      finished.abort()
      await consumer.close()
    }
  }

  async #commit(events: readonly StreamEvent<Types>[], signal: AbortSignal, subject: Subject): Promise<void> {
    try {
      await this.#parts.access.transaction((tx) => this.#apply(events, tx, signal, subject), { signal })
    } catch (error) {
      if (events.length === 1 || !isAlthingError(error, 'too-large')) throw error
      const half = events.length >> 1
      await this.#commit(events.slice(0, half), signal, subject)
      await this.#commit(events.slice(half), signal, subject)
    }
  }

  async #apply(
    events: readonly StreamEvent<Types>[],
    tx: TopicTransaction,
    signal: AbortSignal,
    subject: Subject,
  ): Promise<void> {
    const keyOf = (key: string): string => this.#keys.state(this.version, key)
    const positionOf = ({ stream }: StreamEvent<Types>): string => this.#keys.position(this.version, stream)
    const state: ProjectionState = {
      get: (key) => tx.get(keyOf(key)),
      put: (key, value) => tx.put(keyOf(key), value),
      delete: (key) => tx.delete(keyOf(key)),
      signal,
    }
    // Prefetch the positions in parallel. The transaction caches them.
    await Promise.all(events.map((event) => tx.get(positionOf(event))))
    for (const event of events) {
      const position = (await tx.get<number>(positionOf(event))) ?? 0
      if (event.version <= position) {
        // A first event that repeats may mean that the store lost the stream, and it has started again.
        if (event.version === 1) await this.#assertNotAhead(event.stream, position, signal)
        continue
      }
      if (event.version > position + 1) throw missingEvent(event.stream, position + 1)
      try {
        await this.#options.apply(event, state)
      } catch (error) {
        Object.assign(subject, { stream: event.stream, version: event.version })
        throw error
      }
      tx.put(positionOf(event), event.version)
    }
  }

  async #assertNotAhead(stream: string, position: number, signal: AbortSignal): Promise<void> {
    const { version } = await this.#parts.streams.head(stream, { signal })
    if (version === 0 || version >= position) return
    throw diverged(
      `projection '${this.name}' has applied events of stream ${stream} that the store has lost. Rebuild it under a new version`,
      { stream, version },
    )
  }

  /** Publishes the appends of crashed writers, which are those still pending since the previous sweep. */
  async #sweep(signal: AbortSignal): Promise<void> {
    const { access, streams } = this.#parts
    let sweptRevision = 0
    while (!signal.aborted) {
      try {
        const { revision, kvs } = await streams.pending({ signal })
        for (const kv of kvs) if (kv.modRevision <= sweptRevision) await streams.finish(kv, { signal })
        sweptRevision = revision
      } catch (error) {
        const message = 'could not publish stored events to their topic; retrying'
        await loopFailed(access.world, signal, message, error)
      }
      await pause(forUpkeep(access.world), sweepEveryMs, signal)
    }
  }
}

function missingEvent(stream: string, version: number): AlthingError {
  const message = `event ${version} of stream ${stream} is not in the topic: it was trimmed, or the group's offsets were moved past it`
  return refusal('corrupt', message, { stream, version })
}
