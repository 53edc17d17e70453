import type { ServiceInstance, ServiceRegistration } from '../althing.ts'

/** Who is connected: to one worker, or to all of them. */
export interface Online {
  readonly agents: number
  /** Some of the agents. */
  readonly handles: readonly string[]
  /** Open pages. */
  readonly readers: number
}

export const handlesShown = 12
const tellMs = 2_000

/** Each worker tells the others of its connections in its entry in discovery, which ends with the worker. Returns the way to stop. */
export function tellOnline(
  registration: ServiceRegistration,
  here: () => Online,
  warn: (error: unknown) => void,
): () => void {
  const timer = setInterval(() => {
    const { agents, handles, readers } = here()
    const metadata = { agents: String(agents), handles: handles.join(' '), readers: String(readers) }
    if (JSON.stringify(metadata) === JSON.stringify(registration.instance.metadata)) return
    // Without the store nobody hears of it now; the next turn tells it.
    registration.update({ metadata }).catch(warn)
  }, tellMs)
  return () => clearInterval(timer)
}

export function onlineOnAll(workers: readonly Pick<ServiceInstance, 'metadata'>[]): Online {
  const told = workers.map(({ metadata }) => ({
    agents: Number(metadata.agents ?? 0),
    handles: (metadata.handles ?? '').split(' ').filter((handle) => handle !== ''),
    readers: Number(metadata.readers ?? 0),
  }))
  return {
    agents: told.reduce((sum, { agents }) => sum + agents, 0),
    handles: [...new Set(told.flatMap(({ handles }) => handles))].slice(0, handlesShown),
    readers: told.reduce((sum, { readers }) => sum + readers, 0),
  }
}
