import { setTimeout as sleep } from 'node:timers/promises'
import { convertToModelMessages, isStepCount, isToolUIPart, jsonSchema, streamText, tool } from 'ai'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { untilFired } from '../../src/core/contracts/waiting.ts'
import type { Timers, World } from '../../src/core/contracts/world.ts'
import { ChatPage } from '../../src/frameworks/ai/chat-page.test-support.ts'
import { openChat } from '../../src/frameworks/ai/index.ts'
import {
  call,
  finish,
  modelOf,
  outline,
  roundOf,
  text,
} from '../../src/frameworks/ai/turn-scene.test-support.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'

const isAbsent = (postgresUnavailable() ?? bouncerUnavailable()) !== undefined
const ample = { timeout: '2m' } as const

/** A real world whose clock can jump ahead. The timers that it passes fire on the way. */
function skippingWorld(logged: string[]) {
  const log = (level: string, message: string, fields?: object): void =>
    void (['warn', 'error'].includes(level) && logged.push(`${message} ${JSON.stringify(fields)}`))
  const real = createNodeWorld({ dataFolder: '.', logger: { log } })
  const pending = new Map<() => void, number>()
  let skippedMs = 0
  const monotonicMs = (): number => real.clock.monotonicMs() + skippedMs
  const after: Timers['after'] = (delayMs, callback, isAwaited) => {
    const cancel = (): void => {
      pending.delete(fire)
      timer.cancel()
    }
    const fire = (): void => {
      cancel()
      callback()
    }
    const timer = real.timers.after(delayMs, fire, isAwaited)
    pending.set(fire, monotonicMs() + delayMs)
    return { cancel }
  }
  const world: World = {
    ...real,
    clock: { monotonicMs, wallMs: () => real.clock.wallMs() },
    timers: { after, immediate: (callback) => real.timers.immediate(callback) },
  }
  const jump = (ms: number): void => {
    skippedMs += ms
    for (const [fire, dueMs] of [...pending]) if (dueMs <= monotonicMs() && pending.has(fire)) fire()
  }
  const skip = async (ms: number): Promise<void> => {
    for (let step = 0; step < 20; step++) {
      jump(ms / 20)
      await sleep(10)
    }
  }
  return { world, skip }
}

describe.skipIf(isAbsent)('serverless clients behind a transaction pooler', () => {
  let server: PostgresServer
  let bouncer: PgBouncer

  beforeAll(async () => {
    server = await PostgresServer.start()
    bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
  })

  afterAll(async () => {
    await bouncer?.stop()
    await server?.stop()
  })

  async function instance(url: string) {
    const [logged, wakes] = [[] as string[], [] as number[]]
    const { world, skip } = skippingWorld(logged)
    const serverless = { wake: (atMs: number) => wakes.push(atMs) }
    const althing = await open(url, { world, serverless, timeout: '1m' })
    onTestFinished(() => althing.close())
    return { althing, logged, wakes, skip }
  }

  async function statementsOf(work: () => Promise<unknown>): Promise<string[]> {
    const query = vi.spyOn(pg.Client.prototype, 'query')
    try {
      await work()
      return query.mock.calls.map(([config]) => JSON.stringify(config).slice(0, 200))
    } finally {
      query.mockRestore()
    }
  }

  /** The last statements of a call may still be on their way when it returns. */
  async function expectSilence(...instances: { skip(ms: number): Promise<void> }[]): Promise<void> {
    await expect.poll(() => statementsOf(() => sleep(300)), { timeout: 10_000 }).toEqual([])
    expect(await statementsOf(() => Promise.all(instances.map(({ skip }) => skip(300_000))))).toEqual([])
  }

  test('open takes three statements on an existing store, with or without the pooler', async () => {
    await instance(`${bouncer.url}?schema=opened`)
    for (const { url } of [bouncer, server])
      expect(await statementsOf(() => instance(`${url}?schema=opened`))).toHaveLength(3)
    await server.query('insert into opened.migrations (version, name) values (99, $$later$$)')
    await expect(instance(`${server.url}?schema=opened`)).rejects.toThrow('use a newer Althing')
  })

  test('a client without the key of an encrypted store does not open', async () => {
    const url = `${server.url}?schema=sealed`
    await instance(url)
    const encryption = { keys: `one:${Buffer.alloc(32, 1).toString('base64')}` }
    await (await open(url, { serverless: true, encryption })).close()
    await expect(instance(url)).rejects.toThrow('encrypted with the key "one"')
  })

  test('an idle application holds no lease, sends no statement, and thaws quietly', async () => {
    const app = await instance(`${server.url}?schema=idle`)
    const { althing, logged, wakes } = app
    const ran: string[] = []
    const orders = althing.workflows.open(
      'order',
      async (workflow) => {
        await workflow.step('charge', () => ran.push('charge'))
        await workflow.sleep('cool off', '1h')
      },
      { perKey: { concurrency: 2 } },
    )
    orders.onEnd('note', () => {})
    const mail = althing.queues.open('mail', { attempts: 3 })
    mail.process(() => ran.push('mail'))
    await mail.repeat('digest', null, { cron: '0 0 29 2 *' })
    await althing.cron.schedule({ name: 'report', schedule: '0 0 29 2 *', run() {} })
    await althing.store.put('code', 1, { lease: (await althing.raw.grantLease({ ttlMs: 1_000 })).lease })
    await orders.start(undefined, { key: 'ada' })
    await mail.add(null)
    const { nextDueMs = 0 } = await althing.work(ample)
    expect(ran.sort()).toEqual(['charge', 'mail'])
    expect(Math.abs((wakes.at(-1) as number) - nextDueMs)).toBeLessThan(60_000)
    await expectSilence(app)
    await sleep(1_000)
    await server.query(
      `select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'althing'`,
    )

    expect(await althing.store.get('code')).toBeUndefined()
    expect(await althing.raw.leases()).toEqual([])
    await mail.add(null)
    await althing.work(ample)
    expect([ran.length, logged]).toEqual([3, []])
  })

  test('a chat outlasts an invocation, resumes through another instance, and asks for approval', async () => {
    const rounds: number[] = []
    const paid: string[] = []
    const model = modelOf(async function* (options) {
      const round = roundOf(options)
      const isFirstTry = !rounds.includes(round)
      rounds.push(round)
      if (round === 0) yield* [...text('Looking. '), call('c1', 'look'), finish('tool-calls')]
      else if (round === 1 && isFirstTry) {
        yield* text('Lost words').slice(0, 2)
        await untilFired(options.abortSignal as AbortSignal)
      } else if (round === 1) yield* [...text('May I pay? '), call('c2', 'pay'), finish('tool-calls')]
      else yield* [...text('Paid.'), finish()]
    })
    const inputSchema = jsonSchema({ type: 'object' })
    const tools = {
      look: tool({ inputSchema, execute: async () => 'a bill' }),
      pay: tool({ inputSchema, execute: async () => paid.push('bill') }),
    }
    const saved: string[] = []
    const deploy = async () => {
      const app = await instance(`${bouncer.url}?schema=chats`)
      const chat = openChat(app.althing, 'chat', {
        answer: async ({ messages, durable }) =>
          streamText({
            ...durable({ model, tools, toolApproval: { pay: 'user-approval' } }),
            messages: await convertToModelMessages(messages),
            stopWhen: isStepCount(5),
          }).toUIMessageStream(),
        onEnd: ({ state }) => void saved.push(state),
      })
      return { ...app, page: new ChatPage((request) => chat.handle(request, { user: 'ada' })) }
    }
    const [a, b] = [await deploy(), await deploy()]
    const woken = (app: typeof a, count: number) =>
      expect.poll(() => app.wakes.length, { timeout: 60_000 }).toBeGreaterThan(count)

    const asking = a.page.sendMessage({ text: 'Pay my bill' })
    await woken(a, 0)
    while (rounds.length < 2) await a.althing.work({ timeout: '4s' })
    const resuming = b.page.resumeStream()
    await Promise.all([b.althing.work(ample), asking, resuming])
    const shown = outline(a.page.lastMessage as never)
    expect(shown.join()).toMatch(/^[^]*Looking[^]*May I pay/)
    expect(shown.join()).not.toContain('Lost')
    expect([outline(b.page.lastMessage as never), paid]).toEqual([shown, []])

    const told = a.wakes.length
    const id = a.page.lastMessage?.parts.findLast(isToolUIPart)?.approval?.id ?? ''
    await a.page.addToolApprovalResponse({ id, approved: true })
    const approving = a.page.sendMessage()
    await woken(a, told)
    await Promise.all([b.althing.work(ample), approving])
    expect(outline(a.page.lastMessage as never).at(-1)).toBe('Paid.')
    expect([rounds, paid, saved]).toEqual([[0, 1, 1, 2], ['bill'], ['completed', 'completed']])
    await expectSilence(a, b)
    expect([...a.logged, ...b.logged]).toEqual([])
  })
})
