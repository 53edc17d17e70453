// The entry point of a worker thread that runs seeds of `simulate`, beside the test's own thread.
import { parentPort, workerData } from 'node:worker_threads'
import { withSimulatedGlobals } from './globals.ts'
import type { Plan } from './options.ts'
import { loadScenario, SeedQueue, search } from './search.ts'
import { summaryOf } from './tally.ts'

const { url, plan, shared } = workerData as { url: string; plan: Plan; shared: Int32Array }
const scenario = await loadScenario(url)
await withSimulatedGlobals(() =>
  search(scenario, plan, new SeedQueue(shared), (index, outcome) =>
    parentPort?.postMessage(summaryOf(index, outcome, plan), []),
  ),
)
