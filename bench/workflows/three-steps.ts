import type { Althing } from 'althing'

const stepNames = ['reserve', 'charge', 'ship']

/** The same workflow on Althing and DBOS. DBOS runs it in its caller, without a queue, which is its fastest mode. */
export async function openThreeSteps({ transactions }: Althing, url: string) {
  const { DBOS } = await import('@dbos-inc/dbos-sdk')
  const workflow = async (): Promise<void> => {
    for (const name of stepNames) await DBOS.runStep(async () => 1, { name })
  }
  const peer = DBOS.registerWorkflow(workflow, { name: 'order' })
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl: url, systemDatabasePoolSize: 20, logLevel: 'error' })
  await DBOS.launch()
  const order = transactions.saga('order', async (saga) => {
    for (const name of stepNames) await saga.step(name, () => 1)
  })
  return { ours: () => order.run(null), peer: () => peer(), [Symbol.asyncDispose]: () => DBOS.shutdown() }
}
