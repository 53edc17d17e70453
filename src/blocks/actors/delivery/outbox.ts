// Delivers the effects that actors have committed: jobs, workflow starts, topic messages and tells to other types. A
// flow (one sender and target) stays in order. The end of an effect's key is its id, by which targets ignore repeats.
import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { TransientMap } from '../../../core/base/transient.ts'
import { deleteKey, isAbsent, kvsOf, putJson } from '../../../core/block/key-operations.ts'
import { keySegment } from '../../../core/block/names.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { finalIfRefused } from '../../../core/retries/retry-errors.ts'
import {
  type EffectRecord,
  type MailRecord,
  orderOf,
  type OwnerRecord,
  partitionOf,
  sortable,
} from '../actor-keys.ts'
import { type Layout, readLayout } from '../actor-listing.ts'
import type { ActorMessageSettings, ActorTopic } from '../effect-types.ts'
import type { Silo } from '../hosting/silo.ts'
import { upgradeEffect } from '../migrations/effect-records.ts'
import type { Partition } from '../placement/partition.ts'
import type { Delivery, Letter } from './delivery-queue.ts'
import { deliverStart } from './starts.ts'

export class Outbox {
  readonly #silo: Silo
  /** The last delivery of each flow. */
  readonly #tails = new TransientMap<string, Promise<void>>()
  readonly #layouts = new Map<string, Layout>()
  /** Topics that cannot publish in a transaction with the store. */
  readonly #plainTopics = new Set<object>()
  #hasRelayed = false

  constructor(silo: Silo) {
    this.#silo = silo
  }

  letterOf(kv: KeyValue): Letter | undefined {
    const record = upgradeEffect(objectFromBytes<EffectRecord>(kv.value) ?? {})
    const { id, type, target, input } = record
    if (typeof id !== 'string' || typeof type !== 'string' || typeof target !== 'string') return undefined
    const flow = `${id}\t${type}\t${target}`
    const deliver = (delivery: Delivery): void => {
      const isLast = (): boolean => this.#tails.get(flow) === tail
      const tail: Promise<void> = Promise.resolve(this.#tails.get(flow)).then(async () => {
        await this.#silo.homes.beforeMoves(this.#attempt(kv, record as EffectRecord, delivery, isLast))
        if (isLast()) this.#tails.delete(flow)
      })
      this.#tails.set(flow, tail)
    }
    return { kv, actor: id, flow, type, target, input, deliver }
  }

  /** Deletes the marks of published messages (see `#publish`) that a former owner has left. Never rejects. */
  async sweep(partition: Partition): Promise<void> {
    if (!partition.store.canMove) return
    const { homes, kind } = this.#silo
    try {
      const marks = await homes.main.txn({
        then: [{ op: 'range', ...prefixRange(this.#marksOf(partition)) }],
      })
      for (const { key } of kvsOf(marks)) {
        const effectKey = kind.keys.of('outbox', partition.index, orderOf(key))
        const effect = await partition.store.range({ key: effectKey })
        if (effect.kvs.length === 0) await homes.main.txn({ then: [deleteKey(key)] })
      }
    } catch (error) {
      await this.#silo.report("could not delete the marks of actors' published messages", error)
    }
  }

  #marksOf({ index }: Partition): string {
    return `${this.#silo.kind.keys.root}published/${index}/`
  }

  async #attempt(kv: KeyValue, record: EffectRecord, delivery: Delivery, isLast: () => boolean) {
    if (delivery.isWithdrawn()) return delivery.later()
    const { kind } = this.#silo
    const { partition } = delivery
    const remote = parseTraceparent(record.traceparent)
    try {
      await traceOperation({ name: 'althing.actors.effect', subject: kind.name, remote }, () =>
        record.type === 'send'
          ? this.#send(partition, kv, record)
          : this.#perform(partition, kv, record, isLast),
      )
    } catch (error) {
      // A stored effect cannot get smaller, so a retry would not help.
      if (isAlthingError(error, 'too-large')) finalIfRefused(error)
      // The process is shutting down, and the next host will deliver it.
      return isAlthingError(error, 'closed') ? delivery.later() : delivery.failed(error)
    }
    delivery.done()
  }

  /** Moves the tell to the receiver's mail, or to the relay if either type is spread over several stores. */
  async #send(from: Partition, kv: KeyValue, { target, input }: EffectRecord): Promise<void> {
    const { store, kind, deliveries } = this.#silo
    const layout = this.#layouts.get(target) ?? (await readLayout(store, target))
    this.#layouts.set(target, layout)
    const to = partitionOf((input as MailRecord).id, layout.partitions)
    if (!from.store.canMove && layout.homes === undefined) {
      const compare = [from.store.isWaiting(kv), isAbsent(layout.keys.homes)]
      const then = [deleteKey(kv.key), putJson(layout.keys.of('mail', to, orderOf(kv.key)), input)]
      if ((await from.store.write({ compare, then })).succeeded) return
      const current = await readLayout(store, target)
      if (current.homes === undefined) return
      this.#layouts.set(target, current)
    }
    if (!from.store.canMove && !this.#hasRelayed) {
      await this.#silo.insist(() => store.txn({ then: [putJson(kind.keys.relays, true)] }))
      this.#hasRelayed = true
    }
    const key = kind.keys.of('relay', from.index, `${keySegment('name', target)}/${to}/${orderOf(kv.key)}`)
    const then = [deleteKey(kv.key), putJson(key, input)]
    await from.store.write({ compare: [from.store.isWaiting(kv)], then })
    deliveries.relay.notify(from, key)
  }

  /** Publishes a message, or starts a job or workflow, and deletes the effect. `isLast`: its flow has no other. */
  async #perform(from: Partition, kv: KeyValue, record: EffectRecord, isLast: () => boolean): Promise<void> {
    const { kind, writer, homes, parts, view } = this.#silo
    const { type, target, input, settings = {} } = record
    let mark: string | undefined
    if (type === 'publish')
      mark = await this.#publish(from, kv, kind.target(type, target) as ActorTopic<unknown>, input, settings)
    else {
      const start = orderOf(kv.key)
      await deliverStart(parts, record, start, { view, isInherited: !start.startsWith(sortable(from.token)) })
    }
    // The flow's next effect waits for this deletion, which must then not wait for a batch.
    const isDeleted = isLast() && (await writer.deleteWithNext(from, kv.key))
    if (!isDeleted)
      await from.store.write({ compare: [from.store.isWaiting(kv)], then: [deleteKey(kv.key)] }, false)
    if (mark !== undefined) await this.#silo.insist(() => homes.main.txn({ then: [deleteKey(mark)] }))
  }

  /** Publishes once, in a transaction that deletes the effect. If that is in another store, it returns a mark's key. */
  async #publish(
    from: Partition,
    kv: KeyValue,
    topic: ActorTopic<unknown>,
    data: unknown,
    { key, headers }: ActorMessageSettings,
  ): Promise<string | undefined> {
    const { keys } = this.#silo.kind
    const options = { key, headers: { ...headers, 'effect-id': orderOf(kv.key) } }
    const topics = this.#plainTopics.has(topic) ? undefined : this.#silo.parts.topics?.()
    const mark = from.store.canMove ? this.#marksOf(from) + orderOf(kv.key) : undefined
    if (topics !== undefined) {
      try {
        await topics.transaction(async (tx) => {
          if (mark === undefined) {
            if ((await tx.get(kv.key)) === undefined) return
            tx.delete(kv.key)
          } else {
            const [marked, owner] = await Promise.all([
              tx.get(mark),
              tx.get<OwnerRecord>(keys.owner(from.index)),
            ])
            if (owner?.host !== this.#silo.id || !from.isOpen)
              throw refusal('closed', "the actor's partition has left this host")
            if (marked !== undefined) return
            tx.put(mark, true)
          }
          tx.publish(topic, data, options)
        })
        return mark
      } catch (error) {
        const isForeign = isAlthingError(error, 'invalid-argument') && error.details?.['field'] === 'topic'
        if (!isForeign && !isAlthingError(error, 'missing-guarantee')) throw error
        this.#plainTopics.add(topic)
      }
    }
    await topic.publish(data, options as never)
    return undefined
  }
}
