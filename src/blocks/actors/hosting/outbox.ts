import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { KeyValue, Operation } from '../../../core/contracts/store.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { type EffectRecord, type MailRecord, partitionOf } from '../actor-keys.ts'
import { type Layout, readLayout } from '../actor-listing.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { ActorMessageSettings, ActorQueue, ActorTopic, ActorWorkflow } from '../effect-types.ts'
import { type Delivery, orderOf, type PostmanOptions, type Route } from './postman.ts'

/** Delivers committed effects, in order for each sender and target. The end of an effect's key is its id, by which targets ignore repeats. */
export class Outbox implements Route {
  readonly tray = 'outbox'
  readonly #parts: ActorParts
  readonly #options: PostmanOptions
  /** The last delivery of each flow. */
  readonly #tails = new Map<string, Promise<void>>()
  readonly #layouts = new Map<string, Layout>()
  /** Topics that cannot publish in a transaction with the store. */
  readonly #plainTopics = new Set<object>()

  constructor(parts: ActorParts, options: PostmanOptions) {
    this.#parts = parts
    this.#options = options
  }

  letterOf(kv: KeyValue): ReturnType<Route['letterOf']> {
    const record = objectFromBytes<EffectRecord>(kv.value) ?? {}
    const { id, type, target, input } = record
    if (typeof id !== 'string' || typeof type !== 'string' || typeof target !== 'string') return undefined
    const flow = `${id}\t${type}\t${target}`
    const deliver = (delivery: Delivery): void => {
      const tail = Promise.resolve(this.#tails.get(flow)).then(async () => {
        await this.#attempt(kv, record as EffectRecord, delivery)
        if (this.#tails.get(flow) === tail) this.#tails.delete(flow)
      })
      this.#tails.set(flow, tail)
    }
    return { kv, actor: id, flow, type, target, input, deliver }
  }

  async #attempt(kv: KeyValue, record: EffectRecord, delivery: Delivery): Promise<void> {
    if (delivery.isWithdrawn()) return delivery.later()
    const { store, world, kind } = this.#parts
    const remote = parseTraceparent(record.traceparent)
    try {
      const writes = await traceOperation({ name: 'althing.actors.effect', subject: kind.name, remote }, () =>
        this.#perform(kv, record),
      )
      const txn = { compare: [writtenAt(kv.key, kv.modRevision)], then: [deleteKey(kv.key), ...writes] }
      const { revision } = await insist(world, this.#options.signal, () => store.txn(txn))
      this.#options.reads.saw(revision)
    } catch (error) {
      // The process is shutting down, and the next host will deliver it.
      return isAlthingError(error, 'closed') ? delivery.later() : delivery.failed(error)
    }
    delivery.done()
  }

  /** Returns what must be written together with the deletion of the effect. */
  async #perform(kv: KeyValue, { type, target, input, settings }: EffectRecord): Promise<Operation[]> {
    const { store, kind } = this.#parts
    const id = orderOf(kv.key)
    if (type === 'send') {
      const layout = this.#layouts.get(target) ?? (await readLayout(store, target))
      this.#layouts.set(target, layout)
      return [
        putJson(layout.keys.of('mail', partitionOf((input as MailRecord).id, layout.partitions), id), input),
      ]
    }
    const handle = kind.target(type, target)
    const options = { id, ...settings } as never
    if (type === 'job') await (handle as ActorQueue<unknown>).add(input, options)
    else if (type === 'workflow') await (handle as ActorWorkflow<unknown>).start(input, options)
    else await this.#publish(kv, handle as ActorTopic<unknown>, input, settings ?? {})
    return []
  }

  async #publish(
    kv: KeyValue,
    topic: ActorTopic<unknown>,
    data: unknown,
    { key, headers }: ActorMessageSettings,
  ): Promise<void> {
    const options = { key, headers: { ...headers, 'effect-id': orderOf(kv.key) } }
    const topics = this.#plainTopics.has(topic) ? undefined : this.#parts.topics?.()
    if (topics !== undefined) {
      try {
        return await topics.transaction(async (tx) => {
          if ((await tx.get(kv.key)) === undefined) return
          tx.publish(topic, data, options)
          tx.delete(kv.key)
        })
      } catch (error) {
        const isForeign = isAlthingError(error, 'invalid-argument') && error.details?.['field'] === 'topic'
        if (!isForeign && !isAlthingError(error, 'missing-guarantee')) throw error
        this.#plainTopics.add(topic)
      }
    }
    await topic.publish(data, options as never)
  }
}
