import 'reflect-metadata'
import {
  Controller,
  Get,
  Inject,
  Injectable,
  Module,
  type ModuleMetadata,
  Param,
  Post,
  Scope,
} from '@nestjs/common'
import { NestFactory, REQUEST } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Althing, open, shutdown } from 'althing'
import type { Cache } from 'althing/cache'
import type { Delivery, Queue } from 'althing/messaging'
import {
  AlthingModule,
  Cached,
  Cron,
  currentScope,
  Idempotent,
  InjectCache,
  InjectQueue,
  InjectWorkflow,
  Locked,
  Process,
  queueToken,
  RateLimit,
  WorkflowMethod,
} from 'althing/nest'
import type { Workflow, WorkflowContext } from 'althing/workflows'

let althing: Althing
const later = () => new Promise((resolve) => setTimeout(resolve, 50))
const quiet = { logger: false, abortOnError: false } as const

beforeEach(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  return () => althing.close()
})

function moduleOf({ imports = [AlthingModule.forRoot({ althing })], ...rest }: ModuleMetadata) {
  const features = AlthingModule.forFeature({ queues: { mails: {} }, caches: { names: {} } })
  @Module({ imports: [...imports, features], ...rest })
  class App {}
  return App
}

async function contextOf(metadata: ModuleMetadata) {
  const app = await NestFactory.createApplicationContext(moduleOf(metadata), quiet)
  onTestFinished(() => app.close())
  return { app, mails: app.get<Queue>(queueToken('mails')) }
}

@Controller()
class Routes {
  @InjectCache('names') readonly names!: Cache<unknown>
  calls = 0

  // Above `@Get`, it has to keep the marks of the route.
  @Cached('names', { key: (id: string) => id })
  @Get('names/:id')
  async name(@Param('id') id: string) {
    return `${id} ${++this.calls}`
  }

  @Get('locked/:id')
  @Locked((id: string) => `of ${id}`, { waitTimeout: 0 })
  async locked(@Param('id') id: string) {
    return id
  }

  @Get('limited')
  @RateLimit({ calls: 1, every: '1h' })
  limited() {}

  @Post('once')
  @Idempotent({ caller: () => 'ada' })
  once() {
    return { call: ++this.calls, hasScope: currentScope() !== undefined }
  }
}

describe.each([
  ['Express', () => new ExpressAdapter()],
  ['Fastify', () => new FastifyAdapter()],
])('on the platform %s', (_, adapter) => {
  test('routes are cached, locked, limited and idempotent', async () => {
    const imports = [AlthingModule.forRoot({ althing, health: {}, limit: { calls: 100, every: '1m' } })]
    const options = { ...quiet, forceCloseConnections: true }
    const app = await NestFactory.create(moduleOf({ imports, controllers: [Routes] }), adapter(), options)
    onTestFinished(() => app.close())
    await app.listen(0, '127.0.0.1')
    const url = await app.getUrl()
    const get = (path: string): Promise<Response> => fetch(`${url}/${path}`)
    const text = async (path: string): Promise<string> => await (await get(path)).text()

    expect(await text('readyz')).toBe('ok\n')
    expect([await text('names/a'), await text('names/a'), await text('names/b')]).toEqual([
      'a 1',
      'a 1',
      'b 2',
    ])
    await app.get(Routes).names.delete('a')
    expect(await text('names/a')).toBe('a 3')

    await althing.locks.acquire('of a')
    expect([(await get('locked/a')).status, await text('locked/b')]).toEqual([409, 'b'])

    expect((await get('limited')).status).toBe(200)
    const { status, headers } = await get('limited')
    expect([status, headers.has('retry-after')]).toEqual([429, true])
    expect(headers.get('ratelimit-policy')).toBe('"default";q=100;w=60, "Routes.limited";q=1;w=3600')

    const request = {
      method: 'POST',
      headers: { 'idempotency-key': '1', 'content-type': 'application/json' },
      body: '{}',
    }
    for (const replayed of [null, 'true']) {
      const answer = await fetch(`${url}/once`, request)
      expect([answer.headers.get('idempotent-replayed'), await answer.json()]).toEqual([
        replayed,
        { call: 4, hasScope: true },
      ])
    }
  })
})

test('forRootAsync takes options from other modules, and closes Althing with the app', async () => {
  @Module({ providers: [{ provide: 'opened', useValue: althing }], exports: ['opened'] })
  class Settings {}
  const useFactory = async (opened: Althing) => ({ althing: opened })
  const { app } = await contextOf({
    imports: [AlthingModule.forRootAsync({ imports: [Settings], inject: ['opened'], useFactory })],
  })
  expect(app.get(Althing)).toBe(althing)
  await app.close()
  await expect(althing.store.get('a')).rejects.toMatchObject({ code: 'closed' })
})

// nestjs/bull 2030: workers began before other modules were ready. 2069: a job could not add jobs during a shutdown.
test.each(['shutdown', 'app.close()'])(
  'jobs run between the start and the end of the app, with %s',
  async (way) => {
    const order: string[] = []
    const [began, ending] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    @Injectable()
    class Mailer {
      @InjectQueue('mails') readonly mails!: Queue

      async onModuleInit() {
        await this.mails.add('first')
        await later()
        order.push('init')
      }

      @Process('mails')
      async send() {
        order.push('began')
        began.resolve()
        await ending.promise.then(later)
        await this.mails.add('next')
        order.push('done')
      }

      onModuleDestroy() {
        if (way === 'shutdown') order.push('closed')
      }

      onApplicationShutdown() {
        if (way !== 'shutdown') order.push('closed')
      }
    }
    const { app } = await contextOf({ providers: [Mailer, { provide: 'alias', useExisting: Mailer }] })
    await began.promise
    const ended = way === 'shutdown' ? shutdown({ althing, close: [app], signals: [] })() : app.close()
    ending.resolve()
    await ended
    expect(order).toEqual(['init', 'began', 'done', 'closed'])
  },
)

// nestjs/bull 2332: such a worker outlived its app.
test('a request-scoped provider is made for each job, and stops with the app', async () => {
  @Injectable({ scope: Scope.REQUEST })
  class Mailer {
    @Inject(REQUEST) readonly job!: Delivery
    calls = 0

    @Process('mails')
    @Locked('mails')
    async send() {
      return [this.job.data, ++this.calls]
    }
  }
  const { app, mails } = await contextOf({ providers: [Mailer] })
  for (const data of ['a', 'b']) expect(await (await mails.add(data)).result()).toEqual([data, 1])
  await app.close()
  mails.process(() => 'another')
  expect(await (await mails.add('c')).result()).toBe('another')
})

test('runs schedules, but not with `workers: false`', async () => {
  @Injectable()
  class Reports {
    readonly text = 'sent'

    @Cron({ name: 'report', schedule: '@yearly' })
    send() {
      return this.text
    }
  }
  await contextOf({ imports: [AlthingModule.forRoot({ althing, workers: false })], providers: [Reports] })
  expect(await althing.cron.list()).toEqual([])
  await contextOf({ providers: [Reports] })
  await althing.cron.runNow('report')
  await expect.poll(() => althing.cron.history('report')).toMatchObject([{ result: '"sent"' }])
})

test('methods that share a cache do not share results', async () => {
  @Injectable()
  class Names {
    @Cached('names')
    async first(id: number) {
      return `first ${id}`
    }

    @Cached('names')
    async last(id: number) {
      return `last ${id}`
    }
  }
  const names = (await contextOf({ providers: [Names] })).app.get(Names)
  expect([await names.first(1), await names.last(1), await names.last(2)]).toEqual([
    'first 1',
    'last 1',
    'last 2',
  ])
  await expect(new Names().first(1)).rejects.toThrow('let NestJS create the class')
})

test('says what is wrong at the start', async () => {
  @Injectable()
  class Mailer {
    @Process('mail')
    send() {}
  }
  const start = (metadata: ModuleMetadata) => NestFactory.createApplicationContext(moduleOf(metadata), quiet)
  await expect(start({ providers: [Mailer] })).rejects.toThrow("@Process('mail') needs its queue")
  const imports = [AlthingModule.forRoot({ althing }), AlthingModule.forFeature({ queues: { mails: {} } })]
  await expect(start({ imports })).rejects.toThrow('registered twice')
  expect(() => AlthingModule.forFeature({ queues: ['mails'] as never })).toThrow('queues')
  expect(() => Cron({ name: 'a', schedule: 'daily' })).toThrow('schedule')
})

test("classes of one name never get each other's results, and are cached with keys of their own", async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const resultsWith = async (keys: ((() => string) | undefined)[]) => {
    let calls = 0
    const providers = keys.map((key) => {
      class Rooms {
        @Cached('names', { key })
        async list() {
          return ++calls
        }
      }
      return Rooms
    })
    const { app } = await contextOf({ providers })
    const results = []
    for (const type of [...providers, ...providers]) results.push(await app.get(type).list())
    return results
  }
  expect(await resultsWith([undefined, () => 'staff'])).toEqual([1, 2, 1, 2])
  expect(await resultsWith([undefined, undefined])).toEqual([1, 2, 3, 4])
  expect(warn.mock.calls).toMatchObject([[expect.stringContaining("@Cached('names') on Rooms.list"), {}]])
})

test("instances of one class never get each other's results", async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  let tenants = 0
  class Tenant {
    readonly number = ++tenants
    @Cached('names')
    async find() {
      return this.number
    }
  }
  const providers = ['a', 'b'].map((provide) => ({ provide, useClass: Tenant }))
  const { app } = await contextOf({ providers })
  expect([await app.get('a').find(), await app.get('b').find()].sort()).toEqual([1, 2])
  // Each app stands for a process that has seen one request.
  for (const number of [3, 4]) {
    const scoped = await contextOf({ providers: [{ provide: 'c', useClass: Tenant, scope: Scope.REQUEST }] })
    expect(await (await scoped.app.resolve('c')).find()).toBe(number)
  }
})

test.each(['Express', 'Fastify'])(
  'on %s, limits count the clients of a proxy that the platform trusts',
  async (platform) => {
    @Controller()
    class Endpoints {
      @Get()
      @RateLimit({ calls: 1, every: '1h' })
      enter() {}
    }
    const adapter =
      platform === 'Express' ? new ExpressAdapter() : new FastifyAdapter({ trustProxy: '127.0.0.1' })
    if (adapter instanceof ExpressAdapter) adapter.set('trust proxy', 'loopback')
    const imports = [AlthingModule.forRoot({ althing, limit: { calls: 2, every: '1h' } })]
    const app = await NestFactory.create(moduleOf({ imports, controllers: [Endpoints] }), adapter, quiet)
    onTestFinished(() => app.close())
    await app.listen(0, '127.0.0.1')
    const statuses = []
    for (const host of [1, 1, 2, 3]) {
      const headers = { 'x-forwarded-for': `192.0.2.${host}`, connection: 'close' }
      statuses.push((await fetch(await app.getUrl(), { headers })).status)
    }
    expect(statuses).toEqual([200, 429, 200, 200])
  },
)

test('shared limits are apart for classes of one name, and for two on one route', async () => {
  const controllers = ['staff', 'guests'].map((path) => {
    @Controller(path)
    class Rooms {
      @Get()
      @RateLimit({ calls: 2, every: '1h', shared: true })
      @RateLimit({ calls: 3, every: '1d', shared: true })
      free() {}
    }
    return Rooms
  })
  const app = await NestFactory.create(moduleOf({ controllers }), { ...quiet, forceCloseConnections: true })
  onTestFinished(() => app.close())
  await app.listen(0, '127.0.0.1')
  for (const path of ['staff', 'guests'])
    for (const status of [200, 200, 429])
      expect((await fetch(`${await app.getUrl()}/${path}`)).status).toBe(status)
})

describe('@WorkflowMethod', () => {
  const features = () => AlthingModule.forFeature({ workflows: { order: { attempts: 1 } } })

  @Injectable()
  class Orders {
    @InjectWorkflow('order') readonly orders!: Workflow<string, string>
    state = 'starting'
    calls = 0

    async onModuleInit() {
      await this.orders.start('tea', { id: 'early' })
      await later()
      this.state = 'ready'
    }

    @WorkflowMethod('order')
    fulfil(workflow: WorkflowContext, item: string) {
      return workflow.step('ship', () => {
        this.calls += 1
        if (item === 'none') throw new Error('sold out')
        return `${item} ${this.state}`
      })
    }
  }

  const start = async (workers: boolean) => {
    const imports = [AlthingModule.forRoot({ althing, workers }), features()]
    return (await contextOf({ imports, providers: [Orders] })).app
  }
  const resultElsewhere = (id: string) => althing.workflows.open('order', async () => 'elsewhere').result(id)

  test('runs from the end of initialization until the app closes, with the declared options', async () => {
    const app = await start(true)
    const service = app.get(Orders)
    expect(await service.orders.result('early')).toBe('tea ready')
    await expect(service.orders.run('none')).rejects.toThrow('sold out')
    expect(service.calls).toBe(2)
    await app.close()
    await service.orders.start('rice', { id: 'late' })
    expect(await resultElsewhere('late')).toBe('elsewhere')
  })

  test('takes delayed and repeated starts from the injected handle', async () => {
    const { orders } = (await start(true)).get(Orders)
    expect(await orders.run('rice', { delay: 20, priority: 1 })).toBe('rice ready')
    await orders.repeat('restock', 'salt', { every: 50, tags: ['restock'] })
    const found = async () => (await althing.workflows.search({ tags: ['restock'], state: 'completed' })).runs
    await expect.poll(found).not.toEqual([])
    expect(await orders.stopRepeating('restock')).toBe(true)
  })

  test('only starts runs with workers: false', async () => {
    await start(false)
    expect(await resultElsewhere('early')).toBe('elsewhere')
  })

  test('needs a declared workflow, and a provider that is not request-scoped', async () => {
    @Injectable({ scope: Scope.REQUEST })
    class Scoped {
      @WorkflowMethod('order')
      async fulfil() {}
    }
    await expect(contextOf({ providers: [Scoped] })).rejects.toThrow("workflows: { 'order'")
    const imports = [AlthingModule.forRoot({ althing }), features()]
    await expect(contextOf({ imports, providers: [Scoped] })).rejects.toThrow('request-scoped')
  })
})
