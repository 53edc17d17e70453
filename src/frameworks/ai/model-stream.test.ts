import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { isStepCount, type LanguageModel, streamText, tool } from 'ai'
import { expect, onTestFinished, test, vi } from 'vitest'
import { z } from 'zod'
import type { RunningStep, WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { open } from '../../index.ts'
import { type CallLimits, durableStream, readAnswer } from './index.ts'
import type { Part } from './model-reply.ts'
import { finish, type Live, messageOf, modelOf, outline, text } from './turn-scene.test-support.ts'

const tools = { note: tool({ inputSchema: z.object({}), execute: () => 'noted' }) }
const turnOf =
  (model: LanguageModel, live: Live, limits?: CallLimits) => async (workflow: WorkflowContext) => {
    const message = await durableStream(workflow, { live }, (durable) =>
      streamText({
        ...durable({ model, tools, onError() {} }, limits),
        prompt: 'hi',
        stopWhen: isStepCount(5),
      }).toUIMessageStream(),
    )
    return outline(message).at(-1)
  }

type Reply = (response: ServerResponse) => unknown

const event = (data: object): string => `data: ${JSON.stringify(data)}\n\n`
const word = (content: string): string => event({ choices: [{ delta: { content } }] })
const end = (reason: string): string => event({ choices: [{ delta: {}, finish_reason: reason }] })
const noteCall = { index: 0, id: 'n', type: 'function', function: { name: 'note', arguments: '{}' } }

/** A real provider and a real clock. Each request gets the next reply. */
async function serve(replies: Reply[]) {
  const server = createServer((_, response) => void replies.shift()?.(response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(async () => {
    server.close().closeAllConnections()
    await althing.close()
  })
  const baseURL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const model = createOpenAICompatible({ name: 'local', baseURL })('small')
  const live: Live = althing.bus.live('answer')
  const turn = turnOf(model, live, { modelStep: { backoff: { first: 1, max: 1 }, attempts: 5 } })
  return { live, turns: althing.workflows.open('turn', turn, { output: () => live }) }
}

test('a client that follows from the start ends with one answer, however the attempts fail', async () => {
  const shown = Promise.withResolvers<void>()
  const { live, turns } = await serve([
    (response) => response.write(word('cut'), () => void shown.promise.then(() => response.destroy())),
    (response) => response.end(word('unfinished')),
    (response) => response.end(word('half') + event({ error: { message: 'the GPU is on fire' } })),
    (response) => response.writeHead(500).end(JSON.stringify({ error: { message: 'out of memory' } })),
    (response) => response.end(word('whole ') + word('answer') + end('stop')),
  ])
  const message = messageOf(live, (each) => outline(each).includes('cut') && shown.resolve())
  expect(await turns.run(undefined, { id: '1' })).toBe('whole answer')
  expect(outline(await message)).toEqual(['whole answer'])
  const { tries = [] } = (await turns.history('1')).steps[0] ?? {}
  expect(tries.slice(2, 4).map(({ error }) => error)).toEqual(['the GPU is on fire', 'out of memory'])
})

test("a refused call fails the turn with the provider's error, and a resume repeats only that call", async () => {
  const { live, turns } = await serve([
    (response) =>
      response.end(event({ choices: [{ delta: { tool_calls: [noteCall] } }] }) + end('tool_calls')),
    (response) =>
      response.writeHead(400).end(JSON.stringify({ error: { message: 'the context is too long' } })),
    (response) => response.end(word('done') + end('stop')),
  ])
  await expect(turns.run(undefined, { id: '1' })).rejects.toThrow('model#2: the context is too long')
  await expect.poll(async () => (await readAnswer(live)).error).toBe('failed')
  await turns.resume('1')
  expect(await turns.result('1')).toBe('done')
  expect(outline(await messageOf(live))).toEqual(['n output-available', 'done'])
})

test.each(['terminate', 'cancel'])(
  "%s closes the model's request, and keeps the text so far",
  async (stop) => {
    const closed = Promise.withResolvers<void>()
    const ramble: Reply = (response) => {
      response.write(word('so far'))
      const timer = setInterval(() => response.write(word('')), 20)
      response.on('close', () => closed.resolve(clearInterval(timer)))
    }
    const { live, turns } = await serve([ramble])
    await turns.start(undefined, { id: '1' })
    await expect.poll(async () => (await readAnswer(live)).text).toBe('so far')
    await (stop === 'cancel' ? turns.cancel('1') : turns.terminate('1', { reason: 'stop' }))
    await closed.promise
    await expect.poll(() => readAnswer(live)).toMatchObject({ text: 'so far', hasEnded: true })
  },
)

async function onFakeClock() {
  vi.useFakeTimers()
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(async () => {
    vi.useRealTimers()
    await althing.close()
  })
  return althing
}

const pause = (ms: number) => new Promise<Part>((resolve) => setTimeout(resolve, ms, { type: 'ping' }))

test('a silent model is retried within a minute, and one that thinks for longer still answers', async () => {
  const { workflows, bus } = await onFakeClock()
  const model = modelOf(async function* () {
    await pause(80_000)
    yield* [...text('at last'), finish()]
  })
  const turns = workflows.open('turn', turnOf(model, bus.live('answer')))
  await turns.start(undefined, { id: '1' })
  await vi.advanceTimersByTimeAsync(59_000)
  expect(model.doStreamCalls.map(({ abortSignal }) => abortSignal?.aborted)).toEqual([true, false])
  await vi.advanceTimersByTimeAsync(90_000)
  expect(await turns.history('1')).toMatchObject({
    result: 'at last',
    steps: [{ attempts: 2, failure: 'the model sent nothing for 50s' }],
  })
})

test("a model that streams for longer than the workflow's stepTimeout is not taken for hung", async () => {
  const { workflows, bus } = await onFakeClock()
  const model = modelOf(async function* () {
    for (let at = 0; at < 10; at++)
      yield await pause(40_000).then((): Part => ({ type: 'response-metadata' }))
    yield* [...text('done'), finish()]
  })
  const turns = workflows.open('turn', turnOf(model, bus.live('answer')), { stepTimeout: '1m' })
  await turns.start(undefined, { id: '1' })
  await vi.advanceTimersByTimeAsync(410_000)
  expect(await turns.history('1')).toMatchObject({ result: 'done', steps: [{ attempts: 1 }] })
})

test("a chunk of any step's live output counts as a heartbeat, and silence does not", async () => {
  const { workflows, bus } = await onFakeClock()
  const speak = (step: RunningStep) =>
    bus.live('words').produce(step, async ({ write }) => {
      for (let at = 0; at < 5; at++) write((await pause(step.attempt === 1 ? 4_000 : 2_000)).type)
    })
  const speeches = workflows.open('speech', (workflow) =>
    workflow.step('speak', speak, { heartbeatTimeout: '3s' }),
  )
  await speeches.start(undefined, { id: '1' })
  await vi.advanceTimersByTimeAsync(30_000)
  expect((await speeches.status('1')).steps).toMatchObject([{ state: 'done', attempts: 2 }])
})
