import { BurstTracker } from '../../../core/admission/burst-tracker.ts'
import { type AlthingError, asAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { Partition, TopicSettings } from '../../../core/contracts/log.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { PartitionCall, TopicLink } from './built-in-log.ts'
import { encodeQuery } from '../server/log/queries.ts'
import { isWhole, malformed } from '../../../cluster/client/protocol.ts'
import { partitionGroupName, topicVerbs, topicMethod } from '../server/topic-calls.ts'
import { callCluster } from '../../../cluster/client/call.ts'
import type { EndpointPool } from '../../../cluster/client/endpoint-pool.ts'

/** A client's link to a cluster's topics. It has its own connection to each node, so no lease waits behind a batch. */
export class ClusterTopics implements TopicLink {
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #bursts: BurstTracker
  readonly #timeoutMs: number
  /** The last known address of each partition's leader. */
  readonly #leaders = new Map<string, string>()
  /** The newest log index of group 1, which holds the list of topics, that any node has reported. */
  #index = 0

  constructor(world: World, pool: EndpointPool, timeoutMs: number) {
    this.#world = world
    this.#pool = pool
    this.#bursts = new BurstTracker(world)
    this.#timeoutMs = timeoutMs
  }

  async create(settings: TopicSettings, options: CallOptions = {}): Promise<void> {
    const { name: topic, partitions } = settings
    const isNew = await this.#callCatalog(topicVerbs.create, [topic, settings], {
      ...options,
      kind: 'change',
    })
    if (isNew !== true) return
    // Wait for the first elections, so that the first append need not. The topic exists however this ends.
    const query = encodeQuery({ type: 'state' })
    await Promise.allSettled(
      Array.from({ length: partitions }, (_, partition) =>
        this.ask({ topic, partition }, query, { ...options, kind: 'read' }),
      ),
    )
  }

  async topics(options: CallOptions = {}): Promise<readonly TopicSettings[]> {
    const topics = await this.#callCatalog(topicVerbs.list, [], { ...options, kind: 'read' })
    if (!Array.isArray(topics)) throw malformed('list of topics')
    return topics as TopicSettings[]
  }

  async remove(topic: string, options: CallOptions = {}): Promise<void> {
    await this.#callCatalog(topicVerbs.remove, [topic], { ...options, kind: 'change' })
  }

  async ask({ topic, partition }: Partition, request: Uint8Array, call: PartitionCall): Promise<Uint8Array> {
    const body = [topicVerbs.ask, this.#index, topic, partition, request]
    const answer = await this.#call(body, call, partitionGroupName(topic, partition))
    if (answer instanceof Uint8Array) return answer
    throw malformed('partition response')
  }

  async close(): Promise<void> {
    this.#pool.close()
  }

  async #callCatalog(verb: number, rest: readonly unknown[], call: PartitionCall): Promise<unknown> {
    const answer = await this.#call([verb, this.#index, ...rest], call, undefined)
    const [index, value] = Array.isArray(answer) ? (answer as unknown[]) : []
    if (!isWhole(index)) throw malformed('topic response')
    this.#index = Math.max(this.#index, index)
    return value
  }

  /** For a call to a partition, `group` names its replication group, whose leader is remembered from redirects. */
  async #call(body: unknown, call: PartitionCall, group: string | undefined): Promise<unknown> {
    const isMutation = call.kind !== 'read'
    let mayBeApplied = false
    const onFailedAttempt = (error: AlthingError): void => {
      mayBeApplied ||= error.outcome !== 'none'
      if (group === undefined || error.code === 'overloaded') return
      const address = error.details?.['ask']
      if (typeof address === 'string') this.#leaders.set(group, address)
      else this.#leaders.delete(group)
    }
    try {
      return await callCluster(this.#world, this.#pool, {
        method: topicMethod,
        body,
        isMutation,
        isOnce: call.kind === 'change-once',
        decode: (answer) => answer,
        options: call,
        timeoutMs: (call.timeoutMs ?? this.#timeoutMs) + (call.waitMs ?? 0),
        bursts: this.#bursts,
        holdMs: call.waitMs,
        at: () => (group === undefined ? undefined : this.#leaders.get(group)),
        noticed: onFailedAttempt,
      })
    } catch (error) {
      // A refusal of the last attempt says nothing about an earlier one.
      throw isMutation && mayBeApplied ? withOutcome(asAlthingError(error), 'unknown') : error
    }
  }
}
