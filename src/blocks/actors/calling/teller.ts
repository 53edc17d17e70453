import { createHash } from 'node:crypto'
import { isAbsent, putJson } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { type MailRecord, partitionOf, sortable } from '../actor-keys.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { ActorTellOptions } from '../actor-types.ts'
import { settlePartitions } from '../directory.ts'
import { checkedValue } from '../methods/draft.ts'
import { messageJson } from '../wire.ts'
import { Locator } from '../homes/locator.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { type Store, storeLimits, type TxnRequest } from '../../../core/contracts/store.ts'

/** Stores tells that come from outside any actor. It needs no host. */
export class Teller {
  readonly #parts: ActorParts
  readonly #name: string
  readonly #locator: Locator
  readonly #leases = new Map<Store, EntryLeases>()
  #partitions: number | undefined
  #lastMs = 0
  #count = 0

  constructor(parts: ActorParts) {
    this.#parts = parts
    this.#name = randomId(parts.world)
    this.#locator = new Locator(parts, parts.kind.keys)
  }

  async tell(id: string, method: string, input: unknown, options: ActorTellOptions): Promise<void> {
    const { world, kind } = this.#parts
    kind.assertMethod(method)
    checkLoss('input', input)
    const traceparent = currentTraceparent()
    const record: MailRecord = { id, method, input, isRetried: true, from: this.#name, traceparent }
    this.#lastMs = Math.max(this.#lastMs, Math.floor(world.clock.wallMs()))
    const order = `${sortable(this.#lastMs)}.${sortable(++this.#count)}.${this.#name}`
    const checking = kind.checkInput(method, input)
    if (checking !== undefined) await checking
    await this.store({ ...record, key: options.key }, order, options)
  }

  /** `order` is unique, and sorts the tells of one sender. */
  async store(record: MailRecord, order: string, { key, ...call }: ActorTellOptions): Promise<void> {
    const { world, kind } = this.#parts
    const { id, method } = record
    let json = messageJson('input', record)
    // A tell that fits only without its key goes without.
    if (record.key !== undefined && Buffer.byteLength(json) > storeLimits.valueBytesMax)
      json = messageJson('input', { ...record, key: undefined })
    const value = checkedValue('the input of tell()', json, storeLimits)
    this.#partitions ??= await settlePartitions(this.#parts, call)
    const partition = partitionOf(id, this.#partitions)
    const put = { op: 'put', key: kind.keys.of('mail', partition, order), value } as const
    if (key === undefined) return void (await this.#locator.txn(partition, { then: [put] }, call))
    const hash = createHash('sha256').update(`${id}\v${method}\v${key}`).digest('base64url')
    const mark = kind.keys.of('told', partition, hash)
    const once = async (home: Store): Promise<TxnRequest> => {
      const leases = this.#leases.get(home) ?? new EntryLeases(home, world)
      this.#leases.set(home, leases)
      return {
        compare: [isAbsent(mark)],
        then: [put, putJson(mark, true, await leases.leaseFor(kind.keepKeysMs, 1))],
      }
    }
    try {
      await this.#locator.txn(partition, once, call)
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      this.#leases.clear()
      await this.#locator.txn(partition, once, call)
    }
  }
}
