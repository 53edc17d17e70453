import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, isAbsent, putJson } from '../../../core/block/key-operations.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { type EffectRecord, type MailRecord, orderOf, type OwnerRecord, partitionOf } from '../actor-keys.ts'
import { type Layout, readLayout } from '../actor-listing.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { ActorMessageSettings, ActorQueue, ActorTopic, ActorWorkflow } from '../effect-types.ts'
import { type Delivery, isWaiting, type PostmanOptions, type Route } from './postman.ts'
import { keySegment } from '../../../core/block/names.ts'
import type { Partition } from './cell.ts'
import type { Relay } from './relay.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { kvsOf } from '../homes/locator.ts'

interface OutboxOptions extends PostmanOptions {
  readonly host: string
  /** False if the key has not been deleted. */
  deleteWithNext(partition: Partition, key: string): Promise<boolean>
}

/** Delivers committed effects, in order for each sender and target. The end of an effect's key is its id, by which targets ignore repeats. */
export class Outbox implements Route {
  readonly tray = 'outbox'
  readonly #parts: ActorParts
  readonly #options: OutboxOptions
  /** The last delivery of each flow. */
  readonly #tails = new Map<string, Promise<void>>()
  readonly #layouts = new Map<string, Layout>()
  /** Topics that cannot publish in a transaction with the store. */
  readonly #plainTopics = new Set<object>()
  readonly #relay: Relay
  #hasRelayed = false

  constructor(parts: ActorParts, options: OutboxOptions, relay: Relay) {
    this.#relay = relay
    this.#parts = parts
    this.#options = options
  }

  letterOf(kv: KeyValue): ReturnType<Route['letterOf']> {
    const record = objectFromBytes<EffectRecord>(kv.value) ?? {}
    const { id, type, target, input } = record
    if (typeof id !== 'string' || typeof type !== 'string' || typeof target !== 'string') return undefined
    const flow = `${id}\t${type}\t${target}`
    const deliver = (delivery: Delivery): void => {
      const isLast = (): boolean => this.#tails.get(flow) === tail
      const tail: Promise<void> = Promise.resolve(this.#tails.get(flow)).then(async () => {
        const attempt = this.#attempt(kv, record as EffectRecord, delivery, isLast)
        await (delivery.partition.seat === undefined ? this.#options.reads.homes.unfenced(attempt) : attempt)
        if (isLast()) this.#tails.delete(flow)
      })
      this.#tails.set(flow, tail)
    }
    return { kv, actor: id, flow, type, target, input, deliver }
  }

  /** Deletes the marks that a former owner of a spread partition has left behind. Never rejects. */
  async sweep(partition: Partition): Promise<void> {
    const { store, world, kind } = this.#parts
    const { reads } = this.#options
    const main = reads.homes.linkTo(store)
    try {
      for (const { key } of kvsOf(
        await main.txn({ then: [{ op: 'range', ...prefixRange(this.#marksOf(partition)) }] }),
      )) {
        const effect = { op: 'range', key: kind.keys.of('outbox', partition.index, orderOf(key)) } as const
        if (kvsOf(await reads.read(partition, [effect])).length === 0)
          await main.txn({ then: [deleteKey(key)] })
      }
    } catch (error) {
      reportFailure(world, "could not delete the marks of actors' published messages", error, {
        actors: kind.name,
      })
    }
  }

  #marksOf({ index }: Partition): string {
    return `${this.#parts.kind.keys.root}published/${index}/`
  }

  async #attempt(
    kv: KeyValue,
    record: EffectRecord,
    delivery: Delivery,
    isLast: () => boolean,
  ): Promise<void> {
    if (delivery.isWithdrawn()) return delivery.later()
    const { kind } = this.#parts
    const { partition } = delivery
    const remote = parseTraceparent(record.traceparent)
    try {
      await traceOperation({ name: 'althing.actors.effect', subject: kind.name, remote }, () =>
        record.type === 'send'
          ? this.#send(partition, kv, record)
          : this.#perform(partition, kv, record, isLast),
      )
    } catch (error) {
      // The process is shutting down, and the next host will deliver it.
      return isAlthingError(error, 'closed') ? delivery.later() : delivery.failed(error)
    }
    delivery.done()
  }

  /** Moves the tell to the receiver's mail, or to the relay if either type is spread. */
  async #send(from: Partition, kv: KeyValue, { target, input }: EffectRecord): Promise<void> {
    const { store, world, kind } = this.#parts
    const { reads, signal } = this.#options
    const layout = this.#layouts.get(target) ?? (await readLayout(store, target))
    this.#layouts.set(target, layout)
    const to = partitionOf((input as MailRecord).id, layout.partitions)
    if (from.seat === undefined && layout.homes === undefined) {
      const compare = [isWaiting(from, kv), isAbsent(layout.keys.homes)]
      const then = [deleteKey(kv.key), putJson(layout.keys.of('mail', to, orderOf(kv.key)), input)]
      if ((await reads.write(from, { compare, then })).succeeded) return
      const current = await readLayout(store, target)
      if (current.homes === undefined) return
      this.#layouts.set(target, current)
    }
    if (from.seat === undefined && !this.#hasRelayed) {
      await insist(world, signal, () => store.txn({ then: [putJson(kind.keys.relays, true)] }))
      this.#hasRelayed = true
    }
    const key = kind.keys.of('relay', from.index, `${keySegment('name', target)}/${to}/${orderOf(kv.key)}`)
    await reads.write(from, {
      compare: [isWaiting(from, kv)],
      then: [deleteKey(kv.key), putJson(key, input)],
    })
    this.#relay.ring(from, key)
  }

  async #perform(
    from: Partition,
    kv: KeyValue,
    { type, target, input, settings }: EffectRecord,
    isLast: () => boolean,
  ): Promise<void> {
    const { store, world, kind } = this.#parts
    const { reads, signal } = this.#options
    const id = orderOf(kv.key)
    const handle = kind.target(type as Exclude<typeof type, 'send'>, target)
    const options = { id, ...settings } as never
    let mark: string | undefined
    if (type === 'job') await (handle as ActorQueue<unknown>).add(input, options)
    else if (type === 'workflow') await (handle as ActorWorkflow<unknown>).start(input, options)
    else mark = await this.#publish(from, kv, handle as ActorTopic<unknown>, input, settings ?? {})
    // The flow's next effect waits for this deletion, which must then not wait for a batch.
    const isDeleted = isLast() && (await this.#options.deleteWithNext(from, kv.key))
    if (!isDeleted)
      await reads.write(from, { compare: [isWaiting(from, kv)], then: [deleteKey(kv.key)] }, false)
    if (mark !== undefined)
      await insist(world, signal, () => reads.homes.linkTo(store).txn({ then: [deleteKey(mark)] }))
  }

  /** A topic's transaction cannot delete an effect in a home, so it leaves a mark. Returns the mark's key. */
  async #publish(
    from: Partition,
    kv: KeyValue,
    topic: ActorTopic<unknown>,
    data: unknown,
    { key, headers }: ActorMessageSettings,
  ): Promise<string | undefined> {
    const { keys } = this.#parts.kind
    const options = { key, headers: { ...headers, 'effect-id': orderOf(kv.key) } }
    const topics = this.#plainTopics.has(topic) ? undefined : this.#parts.topics?.()
    const mark = from.seat && this.#marksOf(from) + orderOf(kv.key)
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
            if (owner?.host !== this.#options.host || !from.isOpen)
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
