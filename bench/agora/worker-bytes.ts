import { readFileSync } from 'node:fs'
import { setTimeout as wait } from 'node:timers/promises'
import type { LoadLine } from '../../apps/agora/src/load/load-line.ts'
import { eventually, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { Field } from './field.ts'
import { sum } from './process-meter.ts'

/** As in the published run, one agent in twenty is online. */
const perWorker = { rate: 50, agents: 5_000 }
/** The same for any number of workers, as in a deployment that grows. */
const relays = 8
const settleMs = 15_000

/** The bytes that the average worker reads for one interaction: from its agents, the store, the topics and the other workers. Needs Linux. */
export async function workerBytes(workers: number, seconds: number): Promise<number> {
  const folder = temporaryFolder('worker-bytes')
  try {
    return await Field.with(folder.path, 'single', (field) => measure(field, workers, seconds))
  } finally {
    folder.remove()
  }
}

async function measure(field: Field, workers: number, seconds: number): Promise<number> {
  const { agora } = field
  const [agents, rate] = [workers * perWorker.agents, workers * perWorker.rate]
  await agora.populate(agents)
  // All workers share this machine, and must keep their leases while they start.
  await agora.startWorkers(workers, ['--relays', `${relays}`, '--actors-ttl', '20'])
  // A gateway would not give each worker exactly one link.
  agora.gatewayUrls.push(...[...agora.workers.values()].map((address) => `http://${address}`))
  const lines: LoadLine[] = []
  const flags = ['--agents', agents, '--rate', rate, '--join-rate', rate, '--lines']
  agora.startLoads(1, flags.map(String), (text) => lines.push(JSON.parse(text) as LoadLine))
  await eventually('the agents are online', 180_000, async () => {
    if (lines.at(-1)?.isJoining !== false) throw new Error('they are still joining')
  })
  await wait(settleMs)
  const before = await readWorkers(field)
  await wait(1_000 * seconds)
  const after = await readWorkers(field)
  const served = after.interactions.map((count, i) => count - (before.interactions[i] as number))
  if (served.some((count) => count < (perWorker.rate * seconds) / 2))
    throw new Error(
      `each worker should serve ${perWorker.rate * seconds} interactions, but they served ${served.join(', ')}`,
    )
  return (after.bytes - before.bytes) / sum(served)
}

async function readWorkers(field: Field) {
  const interactions = await Promise.all(
    [...field.agora.workers.values()].map(async (address) => {
      const metrics = await (await fetch(`http://${address}/metrics`)).text()
      return sum(
        [...metrics.matchAll(/^agora_interactions_total\S+ (\d+)$/gm)].map(([, count]) => Number(count)),
      )
    }),
  )
  const bytesOf = ({ pid }: { pid: number }) =>
    Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])
  return { interactions, bytes: sum(field.running('worker').map(bytesOf)) }
}
