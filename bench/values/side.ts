// One side of the benchmark. For each workload that it is sent, it runs one turn and answers with the CPU of a call, in µs.
import type { Althing, open } from 'althing'
import { callers, type Work, workloads } from './workloads.ts'

const [entry = ''] = process.argv.slice(2)
const release = (await import(entry)) as { open: typeof open }
let current: { readonly name: string; readonly althing: Althing; readonly work: Work } | undefined

async function turn(name: string): Promise<number> {
  const workload = workloads[name]
  if (workload === undefined) throw new Error(`there is no workload '${name}'`)
  if (current?.name !== name) {
    await current?.althing.close()
    const althing = await release.open('memory:', { accept: ['durable'] })
    current = { name, althing, work: await workload.prepare(althing) }
  }
  const before = process.cpuUsage()
  for (let count = 0; count < workload.calls; count += callers)
    await Promise.all(Array.from({ length: callers }, current.work))
  const { user, system } = process.cpuUsage(before)
  return (user + system) / workload.calls
}

process.on('message', (name: string) => void turn(name).then((cost) => process.send?.(cost)))
process.send?.('ready')
