import type { Saga, SagaHandle } from 'althing/transactions'

export async function payOne(saga: Saga, employee: number): Promise<number> {
  return await saga.transaction('pay', async (data) => {
    data.put(`balances/${employee}`, ((await data.get<number>(`balances/${employee}`)) ?? 0) + 100)
    return 100
  })
}

export function payrollOf(payment: SagaHandle<number, number>) {
  return async (saga: Saga, employees: number): Promise<number> => {
    const payments = Array.from({ length: employees }, (_, i) => saga.child(`pay ${i}`, payment, i))
    return (await Promise.all(payments)).reduce((sum, paid) => sum + paid, 0)
  }
}
