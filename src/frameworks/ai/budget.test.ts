import { createAnthropic } from '@ai-sdk/anthropic'
import { convertToModelMessages, generateText, isStepCount, jsonSchema, streamText, tool } from 'ai'
import { expect, onTestFinished, test } from 'vitest'
import { Althing, clientOn, open } from '../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith } from './chat-scene.test-support.ts'
import { durable, openChat, type RetryNotice } from './index.ts'
import { call, callingModel, finish, modelOf, scene, text } from './turn-scene.test-support.ts'

/** The test model reports this many for each call. */
const tokens = 17

test("a turn's calls are charged to its key once, however often it is replayed", () =>
  scene(async ({ althing }) => {
    const budget = althing.resilience.budget('model', { tokens: 1e6, every: '1d' })
    const model = callingModel(call('c1', 'look'))
    const tools = { look: tool({ inputSchema: jsonSchema({ type: 'object' }), execute: async () => 'seen' }) }
    const turns = althing.workflows.open('turn', async (workflow) => {
      const settings = durable(workflow, { model, tools }, { budget })
      const { text } = await generateText({ ...settings, prompt: 'hi', stopWhen: isStepCount(3) })
      await workflow.sleep('rest', '1s')
      return text
    })
    expect(await turns.run(null, { key: 'ada' })).toBe('["seen"]')
    const calls = model.doGenerateCalls.length
    const { requests, keys } = await budget.usage()
    expect({ requests, keys }).toEqual({
      requests: calls,
      keys: [{ key: 'ada', tokens: calls * tokens, waiting: 0 }],
    })
  }, true))

test("reads of Anthropic's cache are free", () =>
  scene(async ({ althing }) => {
    const usage = { input_tokens: 200, cache_read_input_tokens: 40_000, output_tokens: 100 }
    const content = [{ type: 'text', text: 'Hello' }]
    const fetch = async () =>
      Response.json({ type: 'message', id: 'm', content, stop_reason: 'end_turn', usage })
    const model = createAnthropic({ apiKey: 'none', baseURL: 'http://127.0.0.1', fetch })('claude-sonnet-4-5')
    const budget = althing.resilience.budget('model', { tokens: 90_000, every: '1d' })
    const turns = althing.workflows.open('turn', async (workflow) => {
      await generateText({ ...durable(workflow, { model }, { budget }), prompt: ' abc'.repeat(40_000) })
    })
    for (let turn = 0; turn < 3; turn++) await turns.run(null)
    expect((await budget.usage()).tokens).toBe(900)
  }))

test("a chat's page learns that its user has used the quota, and another user goes on", async () => {
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(() => althing.close())
  const model = modelOf(() => [...text('Hello'), finish()])
  const perKey = { tokens, every: '1d', exceeded: 'fail' } as const
  const chat = openChat(althing, 'chat', {
    budget: althing.resilience.budget('model', { tokens: 1e6, perKey }),
    onError: (_, { kind }) => kind,
    answer: async ({ messages, durable }) =>
      streamText({
        ...durable({ model, onError() {} }),
        messages: await convertToModelMessages(messages),
      }).toUIMessageStream({ onError: (error) => (error as Error).message }),
  })
  const ask = async (user: string) => {
    const page = new ChatPage((request) => chat.handle(request, { user }))
    await page.sendMessage({ text: 'hi' })
    return page.error?.message
  }
  expect([await ask('ada'), await ask('ada'), await ask('bob')]).toEqual([
    undefined,
    expect.stringContaining('quota'),
    undefined,
  ])
  expect(model.doStreamCalls).toHaveLength(2)
  expect(() =>
    openChat(althing, 'other', { answer: () => new ReadableStream(), budget: {} as never }),
  ).toThrow(/budget/)
})

test.each([
  ['1d', 'parked quota', []],
  ['20s', undefined, ['retrying quota']],
] as const)("a chat's page waits for a quota only if that refills soon: every %s", (every, error, notices) =>
  simulate(async ({ store, world }) => {
    const althing = new Althing(store, { ...world, logger: { log() {} } })
    const chat = openChat(althing, 'chat', {
      budget: althing.resilience.budget('model', { tokens: 1e6, perKey: { tokens: 10, every } }),
      onError: (_, { state, kind }) => `${state} ${kind}`,
      answer: answerWith(modelOf(() => [...text('Hello'), finish()])),
    })
    const heard = new Set<string>()
    const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }), {
      onData: ({ data }) => void heard.add((data as RetryNotice).text),
    })
    for (const _ of [1, 2]) await page.sendMessage({ text: 'hi' })
    expect([page.error?.message, [...heard]]).toEqual([error, notices])
  }),
)

/** A chat whose model falls silent after a word. Its quota pays for two estimates of a little over 500 tokens. */
function stoppableChat({ store, world }: App, serverless?: object) {
  const { althing } = clientOn({ store, world: { ...world, logger: { log() {} } } }, 'althing', {
    serverless,
  })
  const model = modelOf(async function* () {
    yield* text('Hel').slice(0, 2)
    await sleep(world, 20_000)
  })
  const perKey = { tokens: 1_000, every: '1d', exceeded: 'fail' } as const
  const budget = althing.resilience.budget('model', { tokens: 1e6, perKey })
  const chat = openChat(althing, 'chat', { budget, answer: answerWith(model) })
  const send = () =>
    void new ChatPage((request) => chat.handle(request, { user: 'ada' })).sendMessage({ text: 'hi' })
  return { althing, chat, model, send }
}

test.for(['Stop', 'the next message'])('a call that %s ends is charged to the quota', (cause) =>
  simulate(async (app) => {
    const { chat, model, send } = stoppableChat(app)
    for (let turn = 0; turn < 5; turn++) {
      send()
      await sleep(app.world, 3_000)
      if (cause === 'Stop') await chat.stop('ada', 'chat-1')
    }
    expect(model.doStreamCalls).toHaveLength(2)
  }),
)

test('a stopped call is charged before its serverless invocation ends', () =>
  simulate(async (app, bed) => {
    const { chat, send } = stoppableChat(app, {})
    let calls = 0
    for (let turn = 0; turn < 5; turn++) {
      send()
      await sleep(app.world, 1_000)
      const invocation = bed.spawn(`invocation-${turn}`, async (each) => {
        const { althing, model } = stoppableChat(each, {})
        await althing.work({ timeout: '50s' })
        calls += model.doStreamCalls.length
        invocation.crash()
      })
      await sleep(app.world, 3_000)
      await chat.stop('ada', 'chat-1')
      await sleep(app.world, 60_000)
    }
    expect(calls).toBe(2)
  }))
