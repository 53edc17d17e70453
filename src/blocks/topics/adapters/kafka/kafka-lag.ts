import { detached } from '../../../../core/base/async-context.ts'
import { InOrder } from '../../../../core/base/in-order.ts'
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { Partition } from '../../../../core/contracts/log.ts'
import { settledWithin } from '../../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import { LogCalls } from '../server-log/log-calls.ts'
import type { KafkaCluster } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes, kafkaError } from './kafka-errors.ts'
import type { KafkaLink } from './kafka-link.ts'
import { requests } from './kafka-requests.ts'

const everyMs = 1_000
/** Brokers log each refusal. */
const afterRefusalMs = 60_000

interface Shown {
  readonly groupId: string
  readonly topic: string
  /** By partition, those not sent yet. `undefined` deletes one. */
  readonly offsets: Map<number, number | undefined>
  /** Set by a refusal. */
  nextTryMs?: number
}

/**
 * Copies the offsets of groups to Kafka, for its tools. Nothing reads them back. The copies have a group id of their own: they are not fenced, so a late one must not replace
 * the offset of a transaction, or that of another client's group.
 */
export class KafkaLag {
  readonly #world: World
  readonly #cluster: KafkaCluster
  /** They outlive the calls of the log, for the last offsets. */
  readonly #calls: LogCalls
  readonly #unsent = new Map<string, Shown>()
  readonly #flushes = new InOrder()
  #timer: Timer | undefined
  #isClosed = false

  constructor(world: World, cluster: KafkaCluster) {
    this.#world = world
    this.#cluster = cluster
    this.#calls = new LogCalls(world, cluster.options.timeoutMs, kafkaError)
  }

  show(group: string, { topic, partition }: Partition, offset: number | undefined): void {
    const key = `${topic}:${group}`
    const shown = this.#unsent.get(key) ?? { groupId: `althing.${group}`, topic, offsets: new Map() }
    shown.offsets.set(partition, offset)
    this.#unsent.set(key, shown)
    this.#flushSoon()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await settledWithin(this.#world, this.#flush(), everyMs)
    this.#calls.close()
  }

  #flushSoon(): void {
    if (this.#isClosed || this.#unsent.size === 0) return
    this.#timer ??= this.#world.timers.after(everyMs, () => void detached(() => this.#flush()))
  }

  #flush(): Promise<void> {
    return this.#flushes.run(async () => {
      for (const [key, shown] of this.#unsent) {
        if ((shown.nextTryMs ?? 0) <= this.#world.clock.monotonicMs()) await this.#send(shown)
        if (shown.offsets.size === 0) this.#unsent.delete(key)
      }
      this.#timer = undefined
      this.#flushSoon()
    })
  }

  async #send(shown: Shown): Promise<void> {
    const { groupId, topic, offsets } = shown
    const sent = new Map(offsets)
    try {
      await this.#calls.run('read', {}, () =>
        this.#cluster.atCoordinator('group', groupId, (link) => write(link, { ...shown, offsets: sent })),
      )
      for (const [partition, offset] of sent) if (offsets.get(partition) === offset) offsets.delete(partition)
    } catch (error) {
      const { retryable, code, message: reason } = asAlthingError(error)
      if (retryable || code === 'closed') return
      if (shown.nextTryMs === undefined)
        this.#world.logger.log(
          'warn',
          "could not copy a consumer group's offsets to Kafka, so Kafka's tools cannot show its lag",
          {
            groupId,
            topic,
            reason,
          },
        )
      shown.nextTryMs = this.#world.clock.monotonicMs() + afterRefusalMs
    }
  }
}

async function write(link: KafkaLink, { groupId, topic: name, offsets }: Shown): Promise<void> {
  const all = [...offsets].map(([partitionIndex, offset = -1]) => ({
    partitionIndex,
    committedOffset: BigInt(offset),
    committedLeaderEpoch: -1,
  }))
  const kept = all.filter(({ committedOffset }) => committedOffset >= 0)
  const gone = all.filter(({ committedOffset }) => committedOffset < 0)
  try {
    if (kept.length > 0)
      await link.ask(requests.offsetCommit, groupId, -1, '', null, [{ name, partitions: kept }])
    if (gone.length > 0) await link.ask(requests.offsetDelete, groupId, [{ name, partitions: gone }])
  } catch (error) {
    if (!isBrokerError(error, kafkaCodes.unknownTopic, kafkaCodes.unknownGroup)) throw error
  }
}
