// What a turn does besides its answer: sub-agents, growing results, resources and side calls.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { createMCPClient } from '@ai-sdk/mcp'
import { serve } from '@hono/node-server'
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import { McpServer, WebStandardStreamableHTTPServerTransport } from '@modelcontextprotocol/server'
import { APICallError, createUIMessageStream, generateText, isStepCount, isToolUIPart, jsonSchema } from 'ai'
import {
  type LanguageModel,
  streamText,
  tokenUsage,
  tool,
  ToolLoopAgent,
  type ToolSet,
  type UIMessage,
} from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { answerWith, chatOf, lastOf, slowModel } from './chat-scene.test-support.ts'
import { durableStream, stepOf, subAgent } from './index.ts'
import type { Model } from './model-reply.ts'
import type { MakeDurable } from './stream-options.ts'
import {
  call,
  callingModel,
  finish,
  heardIn,
  messageOf,
  modelOf,
  outline,
  roundOf,
} from './turn-scene.test-support.ts'
import { questionIn, scene, text } from './turn-scene.test-support.ts'

const inputSchema = jsonSchema<{ topic?: string }>({ type: 'object' })
const stopWhen = isStepCount(5)
const failure = (statusCode: number) =>
  new APICallError({
    message: `status ${statusCode}`,
    url: '',
    requestBodyValues: {},
    statusCode,
    responseHeaders: { 'retry-after-ms': '5' },
  })
const agentOf = (model: Model, tools = {}) =>
  subAgent({
    inputSchema,
    answer: ({ topic = 'hi' }, { durable }) =>
      streamText(durable({ model, tools, prompt: topic, stopWhen, onError() {} })).toUIMessageStream(),
  })
const resultsOf = (message: UIMessage | undefined) =>
  message?.parts
    .filter(isToolUIPart)
    .map(({ output }) => (output === undefined ? [] : outline(output as UIMessage)))

test('with a crash at each commit, two sub-agents keep their own replies, and each tool its key', () =>
  scene(async ({ althing, live }) => {
    const keys = new Set<string>()
    const look = tool({
      inputSchema,
      execute: ({ topic }, options) => (keys.add(`${topic} ${stepOf(options).key}`), topic),
    })
    const inner = modelOf((request) =>
      roundOf(request) === 0
        ? [call('same', 'look', { topic: questionIn(request) }), finish('tool-calls')]
        : [...text('found ', `${heardIn(request)[0]}`), finish()],
    )
    const model = callingModel(call('a', 'ask', { topic: 'owls' }), call('b', 'ask', { topic: 'bats' }))
    const turns = althing.workflows.open(
      'turn',
      (workflow) =>
        durableStream(workflow, { live }, (durable) =>
          streamText(
            durable({ model, tools: { ask: agentOf(inner, { look }) }, prompt: 'hi', stopWhen }),
          ).toUIMessageStream(),
        ),
      { output: () => live },
    )
    const message = await turns.run(null, { id: '1' })
    expect(await messageOf(live)).toEqual(message)
    expect(outline(message).at(-1)).toBe('["found owls","found bats"]')
    expect([keys.size, inner.doStreamCalls.length <= 6]).toEqual([2, true])
  }, true))

test('a sub-agent streams into its call, and after Stop its fragment is no result', async () => {
  const { model } = slowModel()
  const { page, send, endings } = await chatOf({
    answer: answerWith(callingModel(call('1', 'ask')), { tools: { ask: agentOf(model) } }),
  })
  const sent = page.sendMessage({ text: 'Hi' })
  await expect.poll(() => resultsOf(page.lastMessage)).toEqual([['Hel']])
  await Promise.all([send('DELETE'), sent])
  await expect.poll(() => model.doStreamCalls[0]?.abortSignal?.aborted).toBe(true)
  expect([lastOf(page), outline(endings[0]?.message as UIMessage)]).toEqual([
    ['1 output-error'],
    ['1 output-error'],
  ])
})

test.each([
  [400, 1],
  [403, 1],
  [503, 3],
])("the parent's model hears of a sub-agent's %i after %i calls, as in the SDK", async (status, calls) => {
  const inner = new MockLanguageModelV4({ doStream: () => Promise.reject(failure(status)) })
  const tools = { ask: agentOf(inner) }
  const { page } = await chatOf({ answer: answerWith(callingModel(call('1', 'ask')), { tools }) })
  await page.sendMessage({ text: 'Hi' })
  expect(lastOf(page)).toEqual(['1 output-error', expect.stringContaining(`status ${status}`)])
  expect(inner.doStreamCalls).toHaveLength(calls)
})

test('a sub-agent that thinks for longer than the limit on silence still answers', async () => {
  const inner = modelOf(async function* () {
    if (inner.doStreamCalls.length === 1) await new Promise(() => {})
    yield* [...text('found'), finish()]
  })
  const settings = {
    model: callingModel(call('1', 'ask')),
    tools: { ask: agentOf(inner) },
    prompt: 'Hi',
    stopWhen,
  }
  const modelStep = { silenceTimeout: 200, backoff: { first: 1 } }
  const { page } = await chatOf({
    answer: ({ durable }) => streamText(durable(settings, { modelStep })).toUIMessageStream(),
  })
  await page.sendMessage({ text: 'Hi' })
  expect(lastOf(page)).toEqual(['1 output-available', '["found"]'])
})

test('a durable model call inside a tool is told of subAgent', async () => {
  const model = callingModel(call('1', 'ask'))
  const { page } = await chatOf({
    answer(turn) {
      const execute = () => generateText(turn.durable({ model, prompt: 'Hi' }))
      return answerWith(model, { tools: { ask: tool({ inputSchema, execute }) } })(turn)
    },
    onError: (error) => (error as Error).message,
  })
  await page.sendMessage({ text: 'Hi' })
  expect(page.error?.message).toMatch(/inside step "ask 1".*subAgent/)
})

test('growing results of 40 MB in all reach the page and the save whole, in a stream of under 2 MB', async () => {
  const drafts = Array.from({ length: 200 }, (_, at) => 'x'.repeat(1_000 * (at + 1)))
  const { althing, page, endings, turns } = await chatOf({
    answer: (turn) =>
      createUIMessageStream({
        async execute({ writer }) {
          const grow = tool({
            inputSchema,
            async *execute() {
              for (const [at, data] of drafts.entries()) {
                writer.write({ type: 'data-document', id: 'document', data })
                yield data
                // Each step that ends writes the newest snapshots, so that many of them have to be removed.
                if (at % 10 === 0) writer.write({ type: 'finish' })
                await sleep(1)
              }
            },
          })
          writer.merge(
            await answerWith(
              modelOf((request) =>
                roundOf(request) === 0 ? [call('1', 'grow'), finish('tool-calls')] : [finish()],
              ),
              { tools: { grow } },
            )(turn),
          )
        },
      }),
  })
  await page.sendMessage({ text: 'Hi' })
  const sizes = (message?: UIMessage) =>
    message?.parts
      .flatMap((part) => ('data' in part ? part.data : 'output' in part ? part.output : []) as string)
      .map(({ length }) => length)
  expect([page.error, sizes(page.lastMessage), sizes(endings[0]?.message)]).toEqual([
    undefined,
    [200_000, 200_000],
    [200_000, 200_000],
  ])
  const stream = await althing.bus.live(`chat/${(await turns())[0]?.id}`).read()
  expect([JSON.stringify(stream?.chunks).length < 2e6, (stream?.attempt ?? 0) > 1]).toEqual([true, true])
})

/** A real MCP server over HTTP, which counts its open sessions. */
async function mcpServer() {
  const sessions = new Map<string, WebStandardStreamableHTTPServerTransport>()
  const counts = { opened: 0, calls: 0 }
  async function fetch(request: Request): Promise<Response> {
    const known = sessions.get(request.headers.get('mcp-session-id') ?? '')
    if (known !== undefined) return await known.handleRequest(request)
    const transport: WebStandardStreamableHTTPServerTransport = new WebStandardStreamableHTTPServerTransport({
      sessionIdGenerator: () => `${++counts.opened}`,
      onsessioninitialized: (id) => void sessions.set(id, transport),
      onsessionclosed: (id) => void sessions.delete(id),
    })
    const mcp = new McpServer({ name: 'birds', version: '1' })
    mcp.registerTool('count', {}, () => ({ content: [{ type: 'text', text: `call ${++counts.calls}` }] }))
    await mcp.connect(transport)
    return await transport.handleRequest(request)
  }
  const server = serve({ fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return { sessions, counts, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/mcp` }
}

test.each(['completes', 'is rate-limited', 'is retried', 'fails', 'is stopped', 'throws'])(
  'MCP clients are closed when a turn %s',
  async (course) => {
    const { sessions, counts, url } = await mcpServer()
    const model = modelOf(async function* (request) {
      if (roundOf(request) === 0) return yield* [call('1', 'count'), finish('tool-calls')]
      const isFirstTry = model.doStreamCalls.length === 2
      if (course === 'fails' || (course === 'is rate-limited' && isFirstTry))
        throw failure(course === 'fails' ? 400 : 429)
      yield* text(JSON.stringify(heardIn(request)))
      if (course === 'is retried' && isFirstTry) throw failure(503)
      if (course === 'is stopped') await new Promise(() => {})
      yield finish()
    })
    const { page, send } = await chatOf({
      async answer(turn) {
        const transport = new StreamableHTTPClientTransport(new URL(url))
        const client = new Client({ name: 'test', version: '1' })
        await client.connect(transport)
        turn.use(() => transport.terminateSession().then(() => client.close()))
        const tools = await turn.use(await createMCPClient({ transport: { type: 'http', url } })).tools()
        if (course === 'throws') throw new Error('no plan')
        return await answerWith(model, { tools: tools as ToolSet })(turn)
      },
    })
    const sent = page.sendMessage({ text: 'Hi' })
    if (course === 'is stopped')
      await expect
        .poll(() => lastOf(page))
        .toHaveLength(2)
        .then(() => send('DELETE'))
    await sent
    await expect.poll(() => sessions.size).toBe(0)
    expect(counts).toEqual({ opened: course === 'is retried' ? 4 : 2, calls: Number(course !== 'throws') })
  },
)

test('a call that a retry or a Stop cuts off gets onAbort, and only after Stop with its steps', async () => {
  const seen: unknown[] = []
  const model = modelOf(async function* (request) {
    if (roundOf(request) === 0) return yield* [call('1', 'look'), finish('tool-calls')]
    yield* text(model.doStreamCalls.length === 2 ? 'Lost' : 'Hel')
    if (model.doStreamCalls.length === 2) throw failure(429)
    if (model.doStreamCalls.length === 3) await new Promise(() => {})
    yield finish()
  })
  const onAbort = ({ steps }: { steps: unknown[] }) => void seen.push(steps.length)
  const tools = { look: tool({ inputSchema, execute: () => 1 }) }
  const { page, send } = await chatOf({
    answer: answerWith(model, { tools, onAbort, onEnd: () => void seen.push('end') }),
  })
  const sent = page.sendMessage({ text: 'Hi' })
  await expect.poll(() => lastOf(page).at(-1)).toBe('Hel')
  await Promise.all([send('DELETE'), sent])
  await expect.poll(() => seen).toEqual([0, 1])
  await page.sendMessage({ text: 'Again' })
  await sleep(100)
  expect(seen).toEqual([0, 1, 'end'])
})

test.each([
  ['generateText', 503, 3],
  ['generateText', 401, 1],
  ['streamText', 503, 3],
])(
  'a title of %s that fails with %i reaches its catch after %i calls, as in the SDK',
  async (caller, status, calls) => {
    const refuse = () => Promise.reject(failure(status))
    const titler = new MockLanguageModelV4({ doGenerate: refuse, doStream: refuse })
    const { page } = await chatOf({
      async answer(turn) {
        const settings = turn.durable({ model: titler, prompt: 'Name it', onError() {} })
        const title =
          caller === 'streamText'
            ? streamText(settings).text
            : generateText(settings).then(({ text }) => text)
        const words = await Promise.resolve(title).catch(() => 'New chat')
        return await answerWith(modelOf(() => [...text(words), finish()]))(turn)
      },
    })
    await page.sendMessage({ text: 'Hi' })
    expect([lastOf(page), titler.doGenerateCalls.length + titler.doStreamCalls.length]).toEqual([
      ['New chat'],
      calls,
    ])
  },
)

test('a tool beside the settings of durable parks the turn before the model is called', async () => {
  const model = callingModel(call('1', 'pay'))
  const tools = { pay: tool({ inputSchema, execute: () => 'paid' }) }
  const { page, turns } = await chatOf({
    answer: ({ durable }) =>
      streamText({ ...durable({ model, onError() {} }), tools, prompt: 'Hi' }).toUIMessageStream(),
  })
  await page.sendMessage({ text: 'Hi' })
  await expect.poll(async () => (await turns())[0]?.parked).toContain('tools.pay is no step')
  expect([page.status, model.doStreamCalls]).toEqual(['error', []])
})

test('a title whose stream breaks off each time does not hold up the answer beside it', async () => {
  const titler = modelOf(function* () {
    yield* text('Ti').slice(0, 2)
    throw failure(503)
  })
  const { page } = await chatOf({
    answer: (turn) =>
      createUIMessageStream({
        async execute({ writer }) {
          writer.merge(await answerWith(modelOf(() => [...text('Hello'), finish()]))(turn))
          const title = streamText(turn.durable({ model: titler, prompt: 'Name it', onError() {} })).text
          writer.write({ type: 'data-title', data: await Promise.resolve(title).catch(() => 'New chat') })
        },
      }),
  })
  await page.sendMessage({ text: 'Hi' })
  expect([page.error, lastOf(page), titler.doStreamCalls.length <= 2]).toEqual([undefined, ['Hello'], true])
})

test("the parent's model gets the text of a sub-agent's own onError", async () => {
  const model = new MockLanguageModelV4({ doStream: () => Promise.reject(failure(400)) })
  const ask = subAgent({
    inputSchema,
    answer: (_, { durable }) =>
      streamText(durable({ model, prompt: 'Hi', onError() {} })).toUIMessageStream({
        onError: () => 'No luck',
      }),
  })
  const { page } = await chatOf({ answer: answerWith(callingModel(call('1', 'ask')), { tools: { ask } }) })
  await page.sendMessage({ text: 'Hi' })
  expect(lastOf(page)).toEqual(['1 output-error', expect.stringContaining('No luck')])
})

test.skipIf(tokenUsage === undefined).each(['in', 'outside'])(
  'a tokenUsage() made %s answer counts each step once in a replay',
  async (where) => {
    const model = modelOf(function* (request) {
      if (roundOf(request) === 0) return yield* [call('1', 'look'), finish('tool-calls')]
      yield* text('Hello')
      if (model.doStreamCalls.length === 2) throw failure(503)
      yield finish()
    })
    const tools = { look: tool({ inputSchema, execute: () => 1 }) }
    let usage = tokenUsage()
    const { page } = await chatOf({
      answer(turn) {
        if (where === 'in') usage = tokenUsage()
        return answerWith(model, { tools, onStepEnd: usage.onStepEnd })(turn)
      },
    })
    await page.sendMessage({ text: 'Hi' })
    expect([model.doStreamCalls.length, usage.totals.totalTokens]).toEqual([3, 34])
  },
)

test('durable keeps the literal types of its settings', () => {
  const tools = { pay: tool({ inputSchema, execute: () => 1 }) }
  const compiles = (durable: MakeDurable, model: LanguageModel) => [
    new ToolLoopAgent(durable({ model, tools, toolApproval: { pay: 'user-approval' } })),
    streamText(
      durable({
        model,
        tools,
        prompt: '',
        prepareStep({ stepNumber }) {
          expectTypeOf(stepNumber).toEqualTypeOf<number>()
          return stepNumber > 3 ? { activeTools: ['pay'], model } : undefined
        },
      }),
    ),
  ]
  expectTypeOf(compiles).toBeFunction()
})
