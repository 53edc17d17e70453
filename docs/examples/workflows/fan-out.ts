import type { WorkflowContext, Workflow } from 'althing/workflows'

export async function payOne(workflow: WorkflowContext, employee: number): Promise<number> {
  return await workflow.transaction('pay', async (data) => {
    data.put(`balances/${employee}`, ((await data.get<number>(`balances/${employee}`)) ?? 0) + 100)
    return 100
  })
}

export function payrollOf(payment: Workflow<number, number>) {
  return async (workflow: WorkflowContext, employees: number): Promise<number> => {
    const payments = Array.from({ length: employees }, (_, i) => workflow.child(`pay ${i}`, payment, i))
    const amounts = await Promise.all(payments.map((each) => each.catch(() => 0)))
    return amounts.reduce((sum, paid) => sum + paid, 0)
  }
}
