import type { Duration } from 'althing'
import type { Saga } from 'althing/transactions'

export interface Billing {
  /** Takes effect once for each key. */
  charge(customer: string, key: string): unknown
}

export function subscriptionOf(billing: Billing, period: Duration = '30d') {
  return async (saga: Saga, month = 1): Promise<number> => {
    await saga.step('charge', ({ key }) => billing.charge(saga.id, key), { attempts: 10 })
    saga.setState({ paidMonths: month })
    const next = await saga.race({ due: saga.sleep('month', period), cancelled: saga.waitFor('cancel') })
    return next.name === 'cancelled' ? month : await saga.continueAsNew(month + 1)
  }
}
