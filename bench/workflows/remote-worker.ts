// A worker for the runs that another process starts. Arguments: `ours` or `dbos`, and the URL.
import { open } from 'althing'
import { launchDbos, ourThreeSteps } from './three-steps.ts'

const [side, url = ''] = process.argv.slice(2)
if (side === 'ours') ourThreeSteps(await open(url))
else {
  await launchDbos(url, { executorID: `${process.pid}` })
  const { DBOS } = await import('@dbos-inc/dbos-sdk')
  // Its default is a poll each second.
  await DBOS.registerQueue('orders', { minPollingIntervalMs: 10, workerConcurrency: 100 })
}
process.send?.('ready')
process.on('disconnect', () => process.exit())
