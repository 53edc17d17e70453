import { createAnthropic } from '@ai-sdk/anthropic'
import { convertToModelMessages, generateText, isStepCount, jsonSchema, streamText, tool } from 'ai'
import { expect, onTestFinished, test } from 'vitest'
import { Althing, open } from '../../blocks/althing.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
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
