// A worker of Agora, with two more steps in its requests: whoever writes waits until no cleaner has the lock, and a timeline asks a service for advertisements that sends no
// traces. It can be made slow.
import { setTimeout as wait } from 'node:timers/promises'
import type { MiddlewareHandler } from 'hono'
import { createMiddleware, open } from '../../../apps/agora/src/althing.ts'
import { WorkerServer } from '../../../apps/agora/src/app/worker-server.ts'
import { eventually } from '../../../test/engines/servers/server-process.ts'
import { answerParent } from '../../scale/bench-process.ts'
import { RequestTimes, type Window, type WorkerFigures } from './request-times.ts'

export interface WorkerCalls {
  /** Resolves to its port. */
  open(options: {
    readonly url: string
    readonly id: string
    readonly advertisements: string
  }): Promise<number>
  /** Has the gateways send it requests by way of this address. */
  register(address: string): Promise<void>
  /** Each request takes so much longer. */
  slowDown(ms: number): Promise<void>
  /** For so long nothing else runs, again and again; 0 ends it. */
  block(ms: number): Promise<void>
  /** Holds the lock that posts need. */
  holdLock(ms: number): Promise<void>
  figures(window: Window): Promise<WorkerFigures>
}

export const lockName = 'front-page'

const times = new RequestTimes()
let althing: Awaited<ReturnType<typeof open>>
let own = ''
let slowMs = 0
let blocking: NodeJS.Timeout | undefined

answerParent<WorkerCalls>({
  open: async ({ url, id, advertisements }) => {
    own = id
    althing = await open(url, { traces: { service: 'agora', instance: id } })
    const traced = createMiddleware({ althing }) as MiddlewareHandler
    const steps: MiddlewareHandler = async ({ req }, next) => {
      if (slowMs > 0) await wait(slowMs)
      if (req.path === '/timeline') await (await fetch(advertisements)).arrayBuffer()
      if (req.method === 'POST') await (await althing.locks.acquire(lockName, { mode: 'read' })).release()
      await next()
    }
    const worker = await WorkerServer.start({
      althing,
      id,
      host: '127.0.0.1',
      port: 0,
      // A planted fault must stay one fault: a blocked loop or a slow disk shall not move the agents too.
      actors: { ttl: '1m' },
      middleware: (context, next) => traced(context, async () => void (await steps(context, next))),
      online: () => ({ agents: 0, handles: [], readers: 0 }),
      logError: (error) => process.stderr.write(`${String(error)}\n`),
    })
    return worker.port
  },
  register: async (address) => {
    const entry = { service: 'agora', id: own, address, ttl: '1m', takeOver: true } as const
    // A busy machine may be between two leaders.
    await eventually('the worker is registered', 30_000, () => althing.discovery.register(entry))
  },
  slowDown: async (ms) => {
    slowMs = ms
  },
  block: async (ms) => {
    clearInterval(blocking)
    if (ms > 0) blocking = setInterval(() => spin(ms), 1.2 * ms)
  },
  holdLock: async (ms) => {
    await althing.locks.with(lockName, { owner: `cleaner of ${own}` }, () => wait(ms))
  },
  figures: async (window) => times.within(window),
})

function spin(ms: number): void {
  const endMs = performance.now() + ms
  while (performance.now() < endMs);
}
