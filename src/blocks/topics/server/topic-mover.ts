import { errorText } from '../../../core/base/error-text.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Log, Partition, TopicSettings } from '../../../core/contracts/log.ts'
import { checkTopic } from '../../../core/contracts/log-arguments.ts'
import { putJson, readKeys } from '../../../core/block/key-operations.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { readGroup } from '../group-view.ts'
import { resolveOpenTransactions } from '../open-transactions.ts'
import { allPartitions } from '../positions.ts'
import {
  groupKeys,
  groupsPrefix,
  type OffsetRecord,
  topicPrefix,
  topicsPrefix,
  writerKeys,
} from '../topic-keys.ts'
import { covers } from '../../../server/migration/marker.ts'
import { checkHandOver, handOver } from './hand-over.ts'
import { copyStep, isCopy, trimTarget } from './partition-mover.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import type { LogMover, Sealed, TopicMoverOptions, TopicsPass } from '../../../server/migration/log-mover.ts'

const withoutTopics = 'To move only the keys, leave the topics out (--without-topics)'

/** Moves topics between engines with their settings, offsets and times. It deletes a topic only to replace it. */
export class TopicMover implements LogMover {
  readonly #options: TopicMoverOptions
  #logs: { from?: Log | undefined; to?: Log | undefined } = {}

  constructor(options: TopicMoverOptions) {
    this.#options = options
  }

  /** Throws `missing-guarantee` if the target cannot hold a topic, or `conflict` if `mustBeNew` and one exists. */
  async check(mustBeNew: boolean): Promise<void> {
    const topics = await this.topics()
    if (topics.length === 0) return
    const to = await this.#target(topics)
    const existing = mustBeNew ? await this.#withRetries(() => to.topics()) : []
    const taken = topics.find(({ name }) => existing.some((each) => each.name === name))
    if (taken !== undefined) throw occupied(taken.name)
  }

  /** Copies what was published before the call. `heldUp` lists the partitions where an open transaction stopped it. */
  async pass(signal?: AbortSignal): Promise<TopicsPass> {
    const topics = await this.topics()
    const { from } = this.#logs
    if (from === undefined || topics.length === 0) return { topics, state: '', heldUp: [] }
    const to = await this.#target(topics)
    const existing = await this.#withRetries(() => to.topics())
    const copies = []
    for (const topic of topics) {
      if (signal?.aborted === true) break
      const partitions = allPartitions(topic).map((partition) => ({ topic: topic.name, partition }))
      const found = existing.find(({ name }) => name === topic.name)
      await this.#withRetries(() => this.#prepare(from, to, topic, found))
      copies.push(...(await Promise.all(partitions.map((of) => this.#copy(from, to, of, signal)))))
    }
    const heldUp = copies.filter(({ isWhole }) => !isWhole).map(({ of }) => of)
    return { topics, state: JSON.stringify([topics, copies]), heldUp }
  }

  /** Moves groups back to the end of each copied partition, which is earlier if its last records were aborted. */
  async lowerOffsets(topics: readonly TopicSettings[]): Promise<void> {
    const { to: store } = this.#options
    for (const { name: topic } of topics)
      await this.#withRetries(async () => {
        const log = await this.#target(topics)
        for (const group of await storedNames(store, groupsPrefix(topic), {})) {
          const keys = groupKeys(topic, group)
          for (const [partition, committed] of (await readGroup(store, keys, {})).offsets) {
            const { highWatermark: offset } = await log.state({ topic, partition })
            if (committed <= offset) continue
            const put = putJson(keys.of('offsets', partition), { offset } satisfies OffsetRecord)
            await store.txn({ then: [put] })
          }
        }
      })
  }

  async handOver(to: Log, sealed: Sealed | undefined): ReturnType<LogMover['handOver']> {
    const topics = await this.topics()
    const { from } = this.#logs
    if (from === undefined) return { topics: [], lost: [] }
    const parts = { ...this.#options, store: this.#options.from, from, to }
    const lost = await checkHandOver(parts, topics)
    return {
      topics: topics.map(({ name }) => name),
      messages: sealed && (await handOver(parts, topics, sealed)),
      lost,
    }
  }

  /** Closes the connections. The next call opens new ones. */
  async disconnect(): Promise<void> {
    const { from, to } = this.#logs
    this.#logs = {}
    await Promise.all([from?.close(), to?.close()])
  }

  /** The topics to move. */
  async topics(): Promise<readonly TopicSettings[]> {
    const { from, range } = this.#options
    const all = await this.#withRetries(async () => {
      const log = (this.#logs.from ??= await from.openLog?.())
      const found = await log?.topics().catch((error: unknown) => {
        // The cluster does not serve topics.
        if (log.capabilities.transactions === 'markers' && isAlthingError(error, 'incompatible-peer'))
          return []
        if (!isAlthingError(error, 'permission-denied')) throw error
        if (!covers(range, topicsPrefix) && !range.key.startsWith(topicsPrefix)) return []
        throw refusal('permission-denied', `cannot list the topics: ${error.message}. ${withoutTopics}`)
      })
      return found ?? []
    })
    return all.filter(({ name }) => covers(range, topicPrefix(name)))
  }

  async #target(topics: readonly TopicSettings[]): Promise<Log> {
    const log = (this.#logs.to ??= await this.#withRetries(async () => await this.#options.to.openLog?.()))
    const refuse = (topic: TopicSettings | undefined, why: string): Error =>
      refusal('missing-guarantee', `topic ${topic?.name} cannot be moved: ${why}. ${withoutTopics}`)
    if (log === undefined) throw refuse(topics[0], 'the new engine keeps no topics')
    if (!log.capabilities.restoresOffsets)
      throw refuse(
        topics[0],
        'the new engine cannot keep the offsets of messages, which consumer groups depend on',
      )
    for (const topic of topics) {
      try {
        checkTopic(topic, log.capabilities)
      } catch (error) {
        throw refuse(topic, errorText(error).replace('this engine', 'the new engine'))
      }
    }
    return log
  }

  /** Ensures that the target has the topic with its settings, and no records other than the source's. */
  async #prepare(from: Log, to: Log, topic: TopicSettings, found: TopicSettings | undefined): Promise<void> {
    const { name } = topic
    const isCopied = (partition: number) => isCopy({ from, to, of: { topic: name, partition } }, topic)
    const isUnrelated =
      found !== undefined &&
      (found.partitions !== topic.partitions ||
        (await Promise.all(allPartitions(topic).map(isCopied))).includes(false))
    if (isUnrelated && !this.#options.replace) throw occupied(name)
    if (isUnrelated) await to.remove(name)
    if (isUnrelated || JSON.stringify(found) !== JSON.stringify(topic)) await to.create(topic)
  }

  async #copy(from: Log, to: Log, of: Partition, signal: AbortSignal | undefined) {
    const { start, highWatermark, open } = await this.#withRetries(() => from.state(of))
    if (open[0] !== undefined) await this.#withRetries(() => this.#resolve(from, of, open[0]?.producer ?? ''))
    let offset = start
    for (let before = -1; offset > before && offset < highWatermark && signal?.aborted !== true;) {
      before = offset
      offset = await this.#withRetries(() => copyStep({ from, to, of }, offset))
    }
    await this.#withRetries(() => trimTarget({ from, to, of }, start))
    return { of, start, highWatermark, isWhole: offset >= highWatermark }
  }

  /** Resolves open transactions only if this store knows the writer: another store may have decided to commit. */
  async #resolve(log: Log, of: Partition, producer: string): Promise<void> {
    const { from: store } = this.#options
    const [decision] = await readKeys(store, [writerKeys(producer).decision], {})
    if (decision === undefined) return
    const world = { logger: { log: () => {} } }
    await resolveOpenTransactions({ store, world, log }, of, new AbortController().signal)
  }

  #withRetries<T>(work: () => Promise<T>): Promise<T> {
    return patiently(this.#options.world, undefined, work)
  }
}

function occupied(name: string): Error {
  const problem = `the new store already has a different topic named ${name}: remove it, or overwrite it with --replace`
  return refusal('conflict', `${problem}. ${withoutTopics}`)
}
