// What the service does. It knows nothing of HTTP, so the simulator can run it unchanged.
import { type Althing, isAlthingError } from 'althing'
import type { Cache } from 'althing/cache'
import type { Delivery, Queue } from 'althing/messaging'
import type { Workflow } from 'althing/workflows'
import { fulfilment, partners } from './fulfilment.ts'
import type { Order } from './order.ts'

export interface Sales {
  readonly item: string
  readonly sold: number
  /** Stays the same while the answer comes from the cache. */
  readonly countedAt: string
}

const orderKey = (id: string) => `shop/orders/${id}`
const soldKey = (item: string) => `shop/sold/${item}`

export class Shop {
  readonly #store: Althing['store']
  readonly #orders: Workflow<Order, void>
  readonly #bookings: Queue<Order>
  readonly #sales: Cache<Sales>

  constructor(althing: Althing) {
    this.#store = althing.store
    this.#orders = althing.workflows.open('order', fulfilment(partners))
    // Bookings of one item take turns, over all instances.
    this.#bookings = althing.queues.open('bookings', { perKey: { concurrency: 1 } })
    this.#sales = althing.caches.open('sales', { ttl: '1m' })
  }

  /** Resolves when the order is stored. A client that gets no answer can send it again. */
  async place(order: Order): Promise<void> {
    await this.#orders.start(order, { id: order.id })
    await this.#bookings.add(order, { id: order.id, key: order.item })
  }

  /** Lets the order's workflow ship it. False if no such order is open. */
  async markPacked(id: string): Promise<boolean> {
    try {
      return await this.#orders.signal(id, 'packed')
    } catch (error) {
      if (isAlthingError(error, 'not-found')) return false
      throw error
    }
  }

  /** One instance counts, and all share its answer until the next order of this item. */
  salesOf(item: string): Promise<Sales> {
    return this.#sales.getOrLoad(item, async () => {
      const sold = await this.#store.get(soldKey(item))
      return { item, sold: Number(sold?.value ?? 0), countedAt: new Date().toISOString() }
    })
  }

  /** Books orders until the process shuts down. */
  startWorker(): void {
    this.#bookings.process((job) => this.#book(job), { concurrency: 10 })
  }

  /** A job comes again if its worker dies before it has reported the end. So this must be safe to repeat. */
  async #book({ data: { id, item, quantity }, fence }: Delivery<Order>): Promise<void> {
    const sold = await this.#store.get(soldKey(item))
    const { succeeded } = await this.#store
      .transaction()
      .ifAbsent(orderKey(id)) // THE GUARD: remove this line, and the simulator finds an order that counts twice.
      .if(soldKey(item), 'modRevision', '=', sold?.modRevision ?? 0)
      .thenPut(orderKey(id), { item, quantity })
      .thenPut(soldKey(item), Number(sold?.value ?? 0) + quantity)
      .commit({ fence }) // The store refuses this once the job has gone to another worker.
    if (succeeded) console.log(`booked order ${id}: ${quantity} ${item}`)
    // The queue repeats a job that throws.
    else if (!(await this.#store.get(orderKey(id)))) throw new Error(`the sales of ${item} changed meanwhile`)
    await this.#sales.delete(item)
  }
}
