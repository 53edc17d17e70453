import { prefixRange } from '../../core/base/bytes.ts'
import { endingWith } from '../../core/base/ending-with.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { BusService, type PublishOptions } from './bus.ts'
import { exchangeKey, exchangesPrefix, repliersPrefix } from './bus-keys.ts'
import type { Exchange } from './exchange.ts'
import { exchangeIn, type ExchangeRecord } from './exchange-record.ts'
import { type ReplierRecord, replierIn } from './repliers.ts'
import type { ExchangeKind } from './routes.ts'

export interface ExchangeSummary extends ExchangeRecord {
  readonly name: string
}

/** Lets operators inspect and use the bus. It keeps no state: a call that needs a `BusService` opens its own. */
export class BusOverview {
  readonly #store: Store
  readonly #world: World

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  async exchanges(options: CallOptions = {}): Promise<readonly ExchangeSummary[]> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(exchangesPrefix), options)
    return kvs.flatMap((kv) => {
      const name = nameOfSegment(kv.key.slice(exchangesPrefix.length))
      const record = exchangeIn(kv, name)
      return record === undefined ? [] : [{ name, ...record }]
    })
  }

  /** Lists the reply handlers. Subscribers cannot be listed, since they are not registered anywhere. */
  async repliers(options: CallOptions = {}): Promise<readonly ReplierRecord[]> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(repliersPrefix), options)
    return kvs.flatMap((kv) => replierIn(kv) ?? [])
  }

  async publish(subject: string, data: unknown, options: PublishOptions = {}): Promise<void> {
    await this.#withBus((bus) => bus.publish(subject, data, options))
  }

  async request(subject: string, data: unknown, options: Pick<CallOptions, 'signal'>): Promise<unknown> {
    return await this.#withBus((bus) => bus.request(subject, data, options))
  }

  /** Returns `undefined` while no queue is bound to the exchange. */
  async kindOf(exchange: string): Promise<ExchangeKind | undefined> {
    const [kv] = (await this.#store.range({ key: exchangeKey(exchange) })).kvs
    return exchangeIn(kv, exchange)?.kind
  }

  async withExchange<T>(
    name: string,
    kind: ExchangeKind,
    work: (exchange: Exchange) => Promise<T>,
  ): Promise<T> {
    return await this.#withBus((bus) => work(bus.exchange(name, { kind })))
  }

  async #withBus<T>(work: (bus: BusService) => Promise<T>): Promise<T> {
    const bus = new BusService({ store: this.#store, world: this.#world })
    return await endingWith(work(bus), () => bus.close())
  }
}
