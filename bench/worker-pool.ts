import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { type Althing, open } from 'althing'
import { ProcessGroup } from '../src/blocks/compute/adapters/process-group.ts'
import { command, killAllChildren } from '../test/processes/support/child.ts'
import { NodeCluster } from '../test/processes/support/node-cluster.ts'

export interface WorkerPool {
  readonly althing: Althing
  readonly workers: readonly ProcessGroup[]
  readonly nodePids: readonly number[]
}

/** One node, and so many processes of `althing compute work` with these arguments. */
export async function withWorkers<T>(
  count: number,
  args: readonly string[],
  use: (pool: WorkerPool) => Promise<T>,
): Promise<T> {
  const { url, members } = await NodeCluster.startInsecure(1)
  const althing = await open(url)
  const start = () =>
    new ProcessGroup(process.execPath, [command, 'compute', 'work', ...args, '--url', url, '--json'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
  const workers = Array.from({ length: count }, start)
  try {
    const died = Promise.race(workers.map(({ ended }) => ended)).then((how) =>
      Promise.reject(new Error(`a worker ${how}`)),
    )
    await Promise.race([
      died,
      Promise.all(workers.map(({ child }) => once(child.stdout as Readable, 'data'))),
    ])
    return await use({ althing, workers, nodePids: members.map((member) => member.process.pid) })
  } finally {
    await althing.close()
    for (const worker of workers) worker.signal('SIGKILL')
    await killAllChildren()
  }
}
