import { Hono } from 'hono'
import { type Althing, isAlthingError, type OpenOptions, open } from 'althing'
import { createIdempotency, createMiddleware } from 'althing/hono'

/** What outlives a client: the application's own database, and the effects of its work. */
export class Outside {
  price = 4
  readonly done = {
    job: [] as string[],
    workflow: [] as string[],
    message: [] as string[],
    route: [] as string[],
  }
  readonly occurrences: number[] = []
  readonly warnings: string[] = []
  /** Work with the id `slow` waits for this. */
  slowWork: Promise<void> = Promise.resolve()

  async work(kind: keyof Outside['done'], id: string): Promise<void> {
    this.done[kind].push(id)
    if (id === 'slow') await this.slowWork
  }
}

export type Shop = Awaited<ReturnType<typeof openShop>>

/** A service that uses each block under the given name. Opening it waits for no block. */
export async function openShop(
  url: string,
  name: string,
  folder: string,
  outside: Outside,
  options: OpenOptions = {},
) {
  const log = (level: string, message: string): void => {
    if (level === 'warn' || level === 'error') outside.warnings.push(message)
  }
  const althing = await open(url, { logger: { log }, ...options })
  const jobs = althing.queues.open<string>(name)
  jobs.process(({ data }) => outside.work('job', data), { concurrency: 5 })
  const orders = althing.workflows.open(name, (flow, id: string) =>
    flow.step('pay', () => outside.work('workflow', id)),
  )
  const carts = althing.actors.open(name, {
    state: { ids: [] as string[] },
    methods: {
      add: (self, id: string) => self.set('ids', [...self.state.ids, id]),
      list: (self) => self.state.ids,
    },
  })
  const events = althing.topics.open<string>(name)
  const consume = async (): Promise<void> => {
    for await (const { data } of events.consume('mail')) await outside.work('message', data)
  }
  const run = ({ scheduledMs }: { scheduledMs: number }) => void outside.occurrences.push(scheduledMs)
  const schedule = { name, every: '2s', missed: 'run-all', overlap: 'queue', maxRuns: 100, run } as const
  Promise.all([consume(), althing.cron.schedule(schedule)]).catch((error: unknown) =>
    log('error', String(error)),
  )
  const prices = althing.caches.open<number>(name, { ttl: '1h', load: () => outside.price })
  const limit = althing.resilience.limit(name, { calls: 5, every: '1h', shared: true })
  const settings = althing.config.open(name, { localCopy: `${folder}/${name}` })
  const status = routesOf(althing, outside)
  const calls: Record<string, (id: string) => Promise<unknown>> = {
    job: (id) => jobs.add(id).then(() => {}),
    workflow: (id) => orders.start(id, { id }).then(() => {}),
    message: (id) => events.publish(id).then(() => {}),
    actor: (id) => carts.call('ada', 'add', id).then(() => {}),
    lock: (id) => althing.locks.with(`${name}/${id}`, () => {}),
    route: (id) => status('/pay', { method: 'POST', headers: { 'idempotency-key': `${name}-${id}`, id } }),
    readiness: () => status('/readyz'),
    'cache hit': () => prices.get('coffee').then(() => {}),
    'cache miss': (id) => prices.get(id).then(() => {}),
    'cache delete': (id) => prices.delete(`other ${id}`).then(() => {}),
    configuration: async () => `pool ${settings.get('pool')}`,
    limit: async (id) => {
      let admitted = 0
      for (let i = 0; i < 8; i++) if ((await limit.take(id)).waitMs === 0) admitted++
      return `admits ${admitted}`
    },
  }
  return { althing, calls, carts, orders, prices }
}

function routesOf(althing: Althing, outside: Outside) {
  const app = new Hono().use(createMiddleware({ althing, health: {}, shedLoad: false }))
  app.post('/pay', createIdempotency({ althing, caller: () => 'ada' }), async (context) => {
    await outside.work('route', context.req.header('id') ?? '')
    return context.text('paid')
  })
  return async (path: string, request?: RequestInit): Promise<string> => {
    const { status, headers } = await app.request(path, request)
    return headers.has('retry-after') ? `${status} with Retry-After` : `${status}`
  }
}

export function verdictOf(error: unknown): string {
  return isAlthingError(error) ? `${error.code}/${error.outcome}` : String(error)
}
