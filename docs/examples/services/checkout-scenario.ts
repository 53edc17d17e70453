import assert from 'node:assert/strict'
import { open } from 'althing'
import type { Sim } from 'althing/testing/simulate'
import { createCheckout, type Order } from './checkout.ts'
import { statusOf } from './patient-client.ts'
import { createPayments, paidCents } from './payments.ts'

export const orders: readonly Order[] = [
  { id: 'order-1', item: 'lamp', card: 'visa', cents: 4_900 },
  { id: 'order-2', item: 'lamp', card: 'expired', cents: 4_900 },
  { id: 'order-3', item: 'desk', card: 'visa', cents: 19_900 },
  { id: 'order-4', item: 'chair', card: 'visa', cents: 7_500 },
]

/** A customer pays the price if the order went through, and nothing otherwise. */
export async function customersPayOnce(sim: Sim, isMended: boolean): Promise<void> {
  const url = 'althing://store:7400'
  sim.start('shop', async () => createCheckout(await open(url), { isMended }))
  sim.start('payments', async () => createPayments(await open(url)))

  const place = (order: Order) =>
    statusOf('http://shop/orders', { method: 'POST', body: JSON.stringify(order) })
  const statuses = await Promise.all(orders.map(place))

  await sim.heal()
  const althing = await open(url)
  for (const [i, { id, cents }] of orders.entries()) {
    const [paid, due] = [await paidCents(althing, id), statuses[i] === 201 ? cents : 0]
    assert(paid === due, `the customer paid ${paid} cents for ${id}, but owed ${due}`)
  }
}
