import type { Althing } from 'althing'
import { launchDbos } from './three-steps.ts'

const times = <T>(count: number, each: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => each(i)))

/** A parent that starts its children at once and adds up their results, on Althing and DBOS. Each child has one step. */
export async function openFanOut({ workflows }: Althing, url: string) {
  const child = workflows.open('child', (saga) => saga.step('pay', () => 1))
  const parent = workflows.open('parent', async (saga, count: number) =>
    sum(await times(count, (i) => saga.child(`child ${i}`, child, i))),
  )
  const { DBOS } = await import('@dbos-inc/dbos-sdk')
  const peerChild = DBOS.registerWorkflow(() => DBOS.runStep(async () => 1, { name: 'pay' }), {
    name: 'child',
  })
  const peer = DBOS.registerWorkflow(
    async (count: number) => {
      const handles = await times(count, () => DBOS.startWorkflow(peerChild)())
      return sum(await Promise.all(handles.map((handle) => handle.getResult())))
    },
    { name: 'parent' },
  )
  const { stop } = await launchDbos(url, { systemDatabasePoolSize: 20 })
  return { ours: (count: number) => parent.run(count), peer, [Symbol.asyncDispose]: stop }
}

function sum(results: readonly number[]): number {
  return results.reduce((total, each) => total + each, 0)
}

export async function secondsOf(run: (count: number) => Promise<number>, count: number): Promise<number> {
  const startMs = performance.now()
  const total = await run(count)
  if (total !== count) throw new Error(`${total} of ${count} children gave their result`)
  return (performance.now() - startMs) / 1_000
}
