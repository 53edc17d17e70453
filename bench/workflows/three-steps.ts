import type { DBOSConfig } from '@dbos-inc/dbos-sdk'
import type { Althing } from 'althing'

const stepNames = ['reserve', 'charge', 'ship']

/** The same workflow on Althing and DBOS. */
export async function openThreeSteps(althing: Althing, url: string) {
  const { run, stop } = await launchDbos(url)
  return { ours: ourThreeSteps(althing), peer: run, [Symbol.asyncDispose]: stop }
}

export function ourThreeSteps({ transactions }: Althing) {
  const order = transactions.open('order', async (saga) => {
    for (const name of stepNames) await saga.step(name, () => 1)
  })
  return () => order.run(null)
}

/** DBOS runs the workflow in its caller, without a queue, which is its fastest mode. */
export async function launchDbos(url: string, config: Partial<DBOSConfig> = {}) {
  const { DBOS } = await import('@dbos-inc/dbos-sdk')
  const workflow = async (): Promise<void> => {
    for (const name of stepNames) await DBOS.runStep(async () => 1, { name })
  }
  const run = DBOS.registerWorkflow(workflow, { name: 'order' })
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: url,
    systemDatabasePoolSize: 20,
    logLevel: 'error',
    ...config,
  })
  await DBOS.launch()
  return { run: () => run(), stop: () => DBOS.shutdown() }
}
