import { startOurs } from '../our-cluster.ts'
import type { Target } from './entry.ts'

/** One node, and an application process on it. The address is the store's URL. */
export async function startApp(spawn: (url: string) => Promise<string>): Promise<Target> {
  const cluster = await startOurs(1)
  try {
    const address = await spawn(`althing://${(await cluster.target()).addresses.join(',')}`)
    return { address, pids: cluster.pids, stop: () => cluster.stop() }
  } catch (error) {
    await cluster.stop()
    throw error
  }
}
