// The workflow of an order. It survives crashes and deploys, and waits for days without holding a process.
import type { WorkflowContext } from 'althing/workflows'
import type { Order } from './order.ts'

/** A step runs again if its process dies, so a real provider gets `key` as its idempotency key. */
export interface Partners {
  charge(order: Order, key: string): unknown
  refund(order: Order, chargeKey: string): unknown
  ship(order: Order, key: string): unknown
}

/** Put your payment provider and your carrier here. */
export const partners: Partners = {
  charge: ({ id }) => console.log(`charged order ${id}`),
  refund: ({ id }) => console.log(`refunded order ${id}`),
  ship: ({ id }) => console.log(`shipped order ${id}`),
}

export function fulfilment({ charge, refund, ship }: Partners) {
  return async (workflow: WorkflowContext, order: Order) => {
    await workflow.step('charge', ({ key }) => charge(order, key), {
      compensate: (_result, { stepKey }) => refund(order, stepKey),
    })
    await workflow.waitFor('packed', { timeout: '3d' })
    await workflow.step('ship', ({ key }) => ship(order, key))
  }
}
