import { sum } from '../../../core/base/sum.ts'
import { asAlthingError, ifError, refusal } from '../../../core/contracts/errors.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { Consumer } from '../consumer.ts'
import type { Topic } from '../topic.ts'
import { type GroupKeys, groupKeys, type OffsetRecord } from '../topic-keys.ts'
import { TopicService } from '../topic-service.ts'
import type { GroupBatch } from '../topic-types.ts'
import {
  checkCommits,
  checkOncePerMessage,
  checkPublished,
  type FoundMessage,
  ownerOf,
  type SentMessage,
} from './topic-rules.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const partitions = 3
const assignments = ['cooperative', 'sticky', 'range', 'round-robin'] as const
/** `billing` consumes in transactions, and `mail` at least once. */
const groups = ['billing', 'mail'] as const
const refusedCommits = ['stale-token', 'conflict', 'lost', 'failed']

type Group = (typeof groups)[number]

/** A simulated program with its topics. An invoice names the order that it is for. */
interface Shop {
  readonly user: User
  readonly program: string
  readonly service: TopicService
  readonly orders: Topic<string>
  readonly invoices: Topic<FoundMessage>
}

// Simulates consumer groups. Every user publishes orders, and joins and leaves two groups. One group writes an
// invoice for each order, and counts it in the store. Observers read the invoices.
export class TopicWorkload extends Workload<{ seen: number }> {
  readonly leavesNothingUnder = [...groups, 'succession'].flatMap((group) =>
    (['members', 'owners'] as const).map((kind) => keysOf(group).range(kind).key),
  )
  readonly counts = {
    published: 0,
    publishedInTransactions: 0,
    unanswered: 0,
    memberships: 0,
    tenures: 0,
    stalledHandlers: 0,
    transactions: 0,
    transactionsRunAgain: 0,
    transactionsRefused: 0,
    mailedAgain: 0,
    pausesBeforeDecisions: 0,
    deathsBeforeMarkers: 0,
  }
  readonly #sent = new Map<string, SentMessage>()
  /** The orders that were published in a transaction together with a store key named after them. */
  readonly #signed = new Set<string>()
  readonly #mailed = new Set<string>()
  /** The last offset handed out in each period of ownership, which its `lost` signal identifies. */
  readonly #lastOffsets = new WeakMap<AbortSignal, number>()
  #found: { readonly orders: FoundMessage[]; readonly invoices: FoundMessage[] } = {
    orders: [],
    invoices: [],
  }
  #programs = 0

  async use(user: User): Promise<void> {
    let isPublishing = true
    const publishing = this.#publishAll(this.#shop(user)).then(() => (isPublishing = false))
    const consuming = groups.map(async (group) => {
      while (isPublishing) {
        await this.#runMember(user, group, () => user.pause(Math.min(user.random.exponential(3_000), 6_000)))
        await user.rest()
      }
      await this.#catchUp(user, group)
    })
    await Promise.all([publishing, ...consuming])
  }

  override async observe(user: User): Promise<void> {
    const { service, invoices } = this.#shop(user)
    const progress = { seen: 0 }
    this.present.set(progress, user.name)
    const closing = new AbortController()
    const read = async (): Promise<void> => {
      const offsets = new Map<number, number>()
      progress.seen = 0
      for await (const { data } of invoices.read({ signal: closing.signal })) {
        if (this.stored(`billed/${data.id}`) === undefined)
          user.violated('read-committed', `the invoice of ${data.id} was read before its commit`)
        if (data.offset <= (offsets.get(data.partition) ?? -1))
          user.violated('exactly-once', `the invoice of ${data.id} comes again, or too late`)
        offsets.set(data.partition, data.offset)
        progress.seen++
      }
    }
    const reading = user.insisted(read)
    await user.untilClosing()
    closing.abort()
    await reading
    await service.close()
  }

  override hasConverged(): boolean {
    return [...this.present.keys()].every(({ seen }) => seen === this.#total)
  }

  /** The last phase: reads everything once more, and then holds all partitions of a group for `takeOver` to win. */
  async take(user: User): Promise<void> {
    await Promise.all(groups.map((group) => this.#catchUp(user, group)))
    const { orders, invoices } = this.#shop(user)
    for await (const { data: id, partition, offset } of orders.read({ until: 'end' }))
      this.#found.orders.push({ id, partition, offset })
    for await (const { data } of invoices.read({ until: 'end' })) this.#found.invoices.push(data)
    await this.takeOver(user)
  }

  override async takeOver(user: User): Promise<void> {
    const consumer = this.#shop(user).orders.consume('succession', { ttl: user.ttlMs })
    while (consumer.partitions.length < partitions) await user.pause(20)
  }

  override judge(): InvariantViolation | undefined {
    const { orders, invoices } = this.#found
    const stored = new Set(orders.map(({ id }) => id))
    const counted = this.#total
    return (
      checkCommits(this.stage.log, keysOf('billing'), 'biller/') ??
      checkCommits(this.stage.log, keysOf('mail'), 'mailer/') ??
      checkPublished(this.#sent, orders) ??
      firstViolation('all-or-nothing', this.#signed, (id) =>
        stored.has(id) === (this.stored(`signed/${id}`) !== undefined)
          ? undefined
          : `${id} or its key is missing`,
      ) ??
      checkOncePerMessage(orders, invoices) ??
      firstViolation('exactly-once', [counted], () =>
        counted === orders.length ? undefined : `${counted} of ${orders.length} orders were counted`,
      ) ??
      firstViolation('at-least-once', stored, (id) =>
        this.#mailed.has(id) ? undefined : `${id} was skipped`,
      )
    )
  }

  get #total(): number {
    return sum([...this.storedUnder<number>('totals/').values()])
  }

  #shop(user: User): Shop {
    const program = `${user.name}-${++this.#programs}`
    const service = new TopicService({ ...user.parts, program, openLog: () => this.#openLog(user) })
    const partitioner = user.random.pick(['key', 'round-robin'] as const)
    const orders = service.open<string>('orders', { partitions, partitioner })
    return { user, program, service, orders, invoices: service.open<FoundMessage>('invoices') }
  }

  /** Opens a log whose process sometimes pauses before a transaction's decision, or dies before its marker. */
  async #openLog(user: User): Promise<Log> {
    const log = (await user.store.openLog?.()) as Required<Log>
    const append = log.append.bind(log)
    const endTransaction = log.endTransaction.bind(log)
    const maybeStrike = async (count: 'pausesBeforeDecisions' | 'deathsBeforeMarkers', pauseMs?: number) => {
      if (!user.random.chance(0.02) || !this.stage.strike(user, pauseMs)) return
      this.counts[count]++
      await user.pause(1)
    }
    log.append = async (to, request, call) => {
      const reply = await append(to, request, call)
      if (request.transaction !== undefined) await maybeStrike('pausesBeforeDecisions', user.ttlMs + 1_000)
      return reply
    }
    log.endTransaction = (...args) => maybeStrike('deathsBeforeMarkers').then(() => endTransaction(...args))
    return log
  }

  async #publishAll(shop: Shop): Promise<void> {
    const { user } = shop
    const publishSome = async (): Promise<void> => {
      if (user.random.chance(0.2)) await this.#publishInTransaction(shop)
      else await Promise.all(Array.from({ length: user.random.integer(1, 3) }, () => this.#publish(shop)))
    }
    await user.repeatWith(shop.service, publishSome, 300)
  }

  async #publish({ user, program, orders }: Shop): Promise<void> {
    const [id, sent] = this.#newOrder(program)
    const key = user.random.pick(['ann', 'bob', 'eve', 'joe', undefined])
    await this.#record(user, [sent], async () => (sent.place = await orders.publish(id, { key })))
  }

  async #publishInTransaction({ user, service, orders }: Shop): Promise<void> {
    const drafts = [0, 1].map(() => this.#newOrder(`transaction ${this.#sent.size}`))
    for (const [id] of drafts) this.#signed.add(id)
    const publish = () =>
      service.transaction((tx) => {
        for (const [id] of drafts) {
          tx.publish(orders, id, { key: id })
          tx.put(`signed/${id}`, true)
        }
      })
    const messages = drafts.map(([, sent]) => sent)
    await this.#record(user, messages, publish)
    this.counts.publishedInTransactions += drafts.length
  }

  #newOrder(producer: string): [string, SentMessage] {
    const order = this.#sent.size + 1
    const sent: SentMessage = { producer, order, outcome: 'unknown' }
    this.#sent.set(`order${order}`, sent)
    return [`order${order}`, sent]
  }

  async #record(
    user: User,
    messages: readonly SentMessage[],
    publish: () => Promise<unknown>,
  ): Promise<void> {
    let outcome: SentMessage['outcome'] = 'stored'
    const call = () =>
      publish().catch((error: unknown) => {
        outcome = asAlthingError(error).outcome ?? 'unknown'
        throw error
      })
    const isStored = await user.succeeded(call, refusedCommits)
    for (const sent of messages) sent.outcome = outcome
    this.counts[isStored ? 'published' : 'unanswered'] += messages.length
  }

  #catchUp(user: User, group: Group): Promise<void> {
    return this.#runMember(user, group, async ({ orders }) => {
      while ((await user.insisted(() => orders.lag(group))).total > 0) await user.pause(200)
    })
  }

  /** Runs a member of the group as a separate program, until `stay` resolves. */
  async #runMember(user: User, group: Group, untilLeaving: (shop: Shop) => Promise<void>): Promise<void> {
    const { random } = user
    const shop = this.#shop(user)
    const isManual = random.chance(0.3)
    const consumer = shop.orders.consume(group, {
      assignment: random.pick(assignments),
      commit: isManual ? 'manual' : 'auto',
      batchSize: random.pick([1, 5, 100]),
      ttl: user.ttlMs,
      handOverTimeout: random.pick([200, 3_000]),
    })
    this.counts.memberships++
    const work = async (): Promise<void> => {
      for await (const batch of consumer.batches()) {
        this.#checkDelivery(shop, group, batch)
        if (group === 'billing') await this.#bill(shop, consumer, batch)
        else await this.#mail(user, batch, async () => isManual && consumer.commit(batch))
      }
    }
    await Promise.all([
      work(),
      untilLeaving(shop).then(() => (random.chance(0.5) ? consumer.drain() : consumer.close())),
    ])
    await shop.service.close()
  }

  /** Checks that only the owner gets messages, in order, and none that is already committed. */
  #checkDelivery(
    { user, program }: Shop,
    group: Group,
    { partition, messages, lost }: GroupBatch<string>,
  ): void {
    const keys = keysOf(group)
    const owner = ownerOf(keys, partition, (key) => this.stored(key))
    if (owner !== program)
      user.violated('one-owner', `${program} got messages of partition ${partition} of ${owner}`)
    if (!this.#lastOffsets.has(lost)) this.counts.tenures++
    const committed = recordIn<OffsetRecord>(this.stored(keys.of('offsets', partition)) as KeyValue).offset
    for (const { offset } of messages) {
      if (offset < committed || offset <= (this.#lastOffsets.get(lost) ?? -1))
        user.violated('log-order', `${program} got offset ${offset} of ${partition} out of order`)
      this.#lastOffsets.set(lost, offset)
    }
  }

  async #bill(
    { user, program, invoices }: Shop,
    consumer: Consumer<string>,
    batch: GroupBatch<string>,
  ): Promise<void> {
    let runs = 0
    const bill = () =>
      consumer.transaction(batch, async (tx) => {
        if (runs++ > 0) this.counts.transactionsRunAgain++
        await this.#simulateWork(user)
        // Mostly separate keys: a shared one would keep a former owner from committing even without fencing.
        const total = `totals/${user.random.chance(0.3) ? 'shared' : program}`
        tx.put(total, ((await tx.get<number>(total)) ?? 0) + batch.messages.length)
        tx.put(`biller/${batch.partition}`, program)
        for (const { data: id, partition, offset } of batch.messages) {
          tx.publish(invoices, { id, partition, offset })
          tx.put(`billed/${id}`, true)
        }
        if (user.random.chance(0.05)) throw refusal('failed', 'simulated random failure of a consumer')
      })
    const isBilled = await user.succeeded(bill, refusedCommits)
    this.counts[isBilled ? 'transactions' : 'transactionsRefused']++
    if (isBilled) this.rounds++
  }

  /** A manual commit is retried while it can succeed, because nothing else would commit the last batch. */
  async #mail(user: User, { messages }: GroupBatch<string>, commit: () => Promise<unknown>): Promise<void> {
    await this.#simulateWork(user)
    for (const { data: id } of messages) {
      if (this.#mailed.has(id)) this.counts.mailedAgain++
      this.#mailed.add(id)
    }
    while ((await user.tried(() => commit().then(() => true, ifError('stale-token', true)))) === undefined)
      await user.pause(50)
  }

  async #simulateWork(user: User): Promise<void> {
    const isStalled = user.random.chance(0.02)
    if (isStalled) this.counts.stalledHandlers++
    await user.pause(isStalled ? 2_000 : user.random.exponential(10))
  }
}

function keysOf(group: string): GroupKeys {
  return groupKeys('orders', group)
}
