// What a page gets ahead of the store, and what a turn writes. The simulator's time makes each run the same.
import { jsonSchema, streamText, tool } from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import {
  type App,
  keysUnder,
  overriding,
  simulate,
  type TestBed,
} from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause, pollUntil } from '../../core/contracts/waiting.ts'
import type { ChatEnding, ChatOptions } from './chat-options.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith, lastOf, slowModel } from './chat-scene.test-support.ts'
import { openChat } from './index.ts'
import { call, finish, modelOf, outline, text } from './turn-scene.test-support.ts'

function serverOf({ store, world }: App, options: ChatOptions) {
  const althing = new Althing(store, { ...world, logger: { log() {} } })
  const endings: ChatEnding[] = []
  const chat = openChat(althing, 'chat', { onEnd: (ending) => void endings.push(ending), ...options })
  const until = async (condition: () => boolean) =>
    expect(await pollUntil(world, async () => condition(), { everyMs: 0.5, timeoutMs: 60_000 })).toBe(true)
  const head = async () => {
    const { kvs } = await store.range({ key: '/althing/bus/live/heads/', end: '/althing/bus/live/heads0' })
    return kvs[0]
  }
  const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }))
  return { althing, chat, endings, page, until, head }
}

/** Lets the worker join its queue. */
const warmUp = ({ world }: App, bed: TestBed) => {
  bed.simulation.network.setBase({ delayMsMean: 0.1 })
  return pause(world, 2_000, undefined, true)
}

/** Says a word every 2 ms, without end. */
const talker = ({ world }: App) =>
  modelOf(async function* ({ abortSignal }) {
    yield* text('').slice(0, 1)
    for (let word = 0; abortSignal?.aborted !== true; word++) {
      yield* text(`${word} `).slice(1, 2)
      await pause(world, 2, undefined, true)
    }
  })

test('a short turn writes its stream once, and leaves no job behind', () =>
  simulate(async (app, bed) => {
    const { althing, page, head } = serverOf(app, {
      answer: answerWith(modelOf(() => [...text('Hi'), finish()])),
    })
    await warmUp(app, bed)
    const { revision: before } = await app.store.range({ key: 'none' })
    await page.sendMessage({ text: 'Hello' })
    await pause(app.world, 1_000, undefined, true)
    expect([lastOf(page), page.status, (await head())?.version]).toEqual([['Hi'], 'ready', 1])
    const [turn] = (await althing.workflows.search({ name: 'chat' })).runs
    const stored = await althing.bus.live(`chat/${turn?.id}`).read()
    expect(stored).toMatchObject({ state: 'ended', error: undefined })
    expect(stored?.chunks).toContainEqual({ type: 'text-delta', id: 't', delta: 'Hi' })
    // The start, the claim of its job, the start of the save, the end, and the job's removal.
    expect((await app.store.range({ key: 'none' })).revision - before).toBe(5)
  }))

test('turns in quick succession get the leases of their streams in batches, and each stream lasts for keepFor', () =>
  simulate(async (app, bed) => {
    const times = new Set<number>()
    const grantLease: Store['grantLease'] = (...call) => {
      times.add(app.world.clock.monotonicMs())
      return app.store.grantLease(...call)
    }
    const { page } = serverOf(
      { ...app, store: overriding(app.store, { grantLease }) },
      { answer: answerWith(modelOf(() => [...text('Hi'), finish()])), keepFor: '10m' },
    )
    await warmUp(app, bed)
    await page.sendMessage({ text: 'Hello' })
    times.clear()
    for (let turn = 0; turn < 16; turn++) await page.sendMessage({ text: 'Hello' })
    expect(times.size).toBe(2)
    await pause(app.world, 598_000, undefined, true)
    expect(await keysUnder(app.store, '/althing/bus/live/')).toHaveLength(17)
    await pause(app.world, 7_000, undefined, true)
    expect(await keysUnder(app.store, '/althing/bus/live/')).toEqual([])
  }))

test('a slow turn opens its stream with its first words, and writes no index', () =>
  simulate(async (app, bed) => {
    const { chat, page, head } = serverOf(app, { answer: answerWith(slowModel().model) })
    await warmUp(app, bed)
    const sent = page.sendMessage({ text: 'Hello' })
    await pause(app.world, 1_000, undefined, true)
    const stored = await head()
    expect([stored?.version, Buffer.from(stored?.value ?? []).includes('"Hel"')]).toEqual([2, true])
    expect(await keysUnder(app.store, '/althing/bus/live/pages/')).toEqual([])
    await Promise.all([chat.stop('ada', page.id), sent])
  }))

test('words reach the page while the store is away, and a tool call only once it is stored', () =>
  simulate(async (app, bed) => {
    const gates = [Promise.withResolvers<void>(), Promise.withResolvers<void>()] as const
    const model = modelOf(async function* () {
      yield* text('Hel').slice(0, 2)
      await gates[0].promise
      yield* text('lo').slice(1)
      await gates[1].promise
      yield { type: 'tool-input-start', id: '0', toolName: 'ask' } as const
      yield* [call('0', 'ask'), finish('tool-calls')]
    })
    const tools = { ask: tool({ inputSchema: jsonSchema({ type: 'object' }) }) }
    const { page, until } = serverOf(app, { answer: answerWith(model, { tools }) })
    await warmUp(app, bed)
    const sent = page.sendMessage({ text: 'Hi' })
    await until(() => lastOf(page)[0] === 'Hel')
    const reconnect = bed.isolate('node')
    gates[0].resolve()
    await until(() => lastOf(page)[0] === 'Hello')
    gates[1].resolve()
    await pause(app.world, 500, undefined, true)
    expect(lastOf(page)).toEqual(['Hello'])
    reconnect()
    await sent
    expect(lastOf(page)).toEqual(['Hello', '0 input-available'])
  }))

test("a message id of the application's own reaches the page only once it is stored", () =>
  simulate(async (app, bed) => {
    const model = talker(app)
    const { chat, page, until, head } = serverOf(app, {
      answer: ({ durable }) =>
        streamText(durable({ model, prompt: 'Hi' })).toUIMessageStream({ generateMessageId: () => 'own' }),
    })
    await warmUp(app, bed)
    const sent = page.sendMessage({ text: 'Hi' })
    await until(() => page.lastMessage?.id === 'own')
    expect(Buffer.from((await head())?.value ?? []).toString()).toContain('"messageId":"own"')
    await Promise.all([chat.stop('ada', page.id), sent])
  }))

test.each([1, 10, 100])("a Stop in the turn's process after %i words saves them all", (words) =>
  simulate(async (app, bed) => {
    const { chat, page, endings, until } = serverOf(app, { answer: answerWith(talker(app)) })
    await warmUp(app, bed)
    const sent = page.sendMessage({ text: 'Hi' })
    await until(() => lastOf(page)[0]?.includes(`${words} `) === true)
    await Promise.all([chat.stop('ada', page.id), sent])
    expect(lastOf(page)[0]).toContain(`${words} `)
    expect([page.status, endings.map(({ message }) => outline(message))]).toEqual(['ready', [lastOf(page)]])
  }),
)

test.each([1, 10, 100])(
  'after a Stop in another process after %i words, the page shows what is saved',
  (words) =>
    simulate(async (app, bed) => {
      const answer = answerWith(talker(app))
      const { page, endings, until } = serverOf(app, { answer })
      const stopping = Promise.withResolvers<void>()
      bed.spawn('web', async (web) => {
        const { chat } = serverOf(web, { answer, worker: false })
        await stopping.promise
        await chat.stop('ada', page.id)
      })
      await warmUp(app, bed)
      const sent = page.sendMessage({ text: 'Hi' })
      await until(() => lastOf(page)[0]?.includes(`${words} `) === true)
      stopping.resolve()
      await sent
      await until(() => endings.length > 0)
      expect([page.status, endings.map(({ message }) => outline(message))]).toEqual(['ready', [lastOf(page)]])
    }),
)
