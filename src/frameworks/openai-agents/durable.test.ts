import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Agent, type MCPServer, type Model, OpenAIProvider, Runner, shellTool, tool } from '@openai/agents'
import { assistantMessage, functionCall } from '@openai/agents/testing'
import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { testWorkflow, type WorkflowTest } from '../../programs/testing/workflows/index.ts'
import { modelOf, useSpans } from './agent-scene.test-support.ts'
import { durable, idempotencyKey } from './index.ts'

const spans = useSpans()
const scene = (body: (context: WorkflowTest) => unknown, crashes = false) => testWorkflow(body, { crashes })
/** Calls the tool, and then repeats its output. */
const calling = (name: string) =>
  modelOf(({ input }) => {
    const last = input.at(-1) as { output?: { text?: string } }
    return [
      last.output ? assistantMessage(JSON.stringify(last.output)) : functionCall(name, {}, { callId: 'c' }),
    ]
  })
const pay = (execute: () => unknown) =>
  tool({ name: 'pay', description: '', parameters: z.object({}), needsApproval: true, execute })

test('a run that waits for days reports each span and hook once, and only true approves', () =>
  scene(async ({ althing, sleep }) => {
    const [hooks, tokens, runner] = [[] as string[], [] as string[], new Runner()]
    const agent = new Agent({ name: 'a', model: calling('pay'), tools: [pay(() => 'paid')] })
    agent.on('agent_start', () => hooks.push('start'))
    runner.on('agent_tool_end', (_context, _agent, _tool, output) => hooks.push(output))
    const turns = althing.workflows.open('turn', async (workflow) => {
      const own = durable(workflow, { runner, approvalTimeout: '3d' })
      const state = await own.approvals(await own.run(agent, 'pay'), (token) => tokens.push(token))
      const { finalOutput } = await own.run(agent, state)
      await workflow.sleep('rest', '1d')
      return finalOutput
    })
    spans.length = 0
    await turns.start(null, { id: 'yes' })
    await sleep('2d')
    await althing.workflows.resolveToken(tokens[0] as string, true)
    expect(await turns.result('yes')).toContain('paid')
    expect(hooks).toEqual(['start', 'paid'])
    expect(spans.filter((span) => /^(gen|func)/.test(span))).toEqual([
      'generation',
      'function pay',
      'generation',
    ])
    await turns.start(null, { id: 'truthy' })
    await sleep('1s')
    await althing.workflows.resolveToken(tokens[1] as string, 'true')
    for (const answer of [await turns.result('truthy'), await turns.run(null)])
      expect(answer).toContain('not approved')
  }))

test("needsApproval gets the schema's defaults and conversions, and nothing runs before its answer", () =>
  scene(async ({ althing }) => {
    const [asked, paid] = [[] as unknown[], [] as unknown[]]
    const parameters = z.object({ cents: z.number().default(90_000), to: z.string().toLowerCase() })
    const needsApproval = async (_: unknown, input: { cents: number }) => (
      asked.push(input), input.cents > 100
    )
    const tools = [
      tool({ name: 'pay', description: '', parameters, needsApproval, execute: (input) => paid.push(input) }),
    ]
    const model = modelOf(() => [functionCall('pay', { to: 'ADA' }, { callId: 'c' })])
    const turns = althing.workflows.open('turn', async (workflow) => {
      const { interruptions } = await durable(workflow).run(new Agent({ name: 'a', model, tools }), 'pay')
      return interruptions.length
    })
    spans.length = 0
    expect([await turns.run(null), asked, paid]).toEqual([1, [{ cents: 90_000, to: 'ada' }], []])
    expect(spans.filter((span) => /^(trace|agent)/.test(span))).toEqual(['trace', 'agent a'])
  }))

test("a guardrail's tripwire ends the run", () =>
  scene(async ({ althing }) => {
    const inputGuardrails = [
      { name: 'no', execute: async () => ({ tripwireTriggered: true, outputInfo: 0 }) },
    ]
    const agent = new Agent({ name: 'a', model: modelOf(() => [assistantMessage('hi')]), inputGuardrails })
    const turns = althing.workflows.open('turn', async (w) => (await durable(w).run(agent, 'hi')).finalOutput)
    await expect(turns.run(null)).rejects.toThrow('was rolled back: Input guardrail triggered')
  }))

test('the words of a stream that was cut off are replaced', () =>
  scene(async ({ althing }) => {
    let calls = 0
    const whole = modelOf(() => [assistantMessage('Hello')])
    const model: Model = {
      ...whole,
      async *getStreamedResponse(request) {
        if (++calls > 1) return yield* whole.getStreamedResponse(request)
        for (const delta of ['Hel', 'p ', 'me']) yield { type: 'output_text_delta', delta }
        await new Promise((resolve) => setTimeout(resolve, 20))
      },
    }
    const output = (id: string) => althing.bus.live(id)
    const turns = althing.workflows.open(
      'turn',
      async (workflow) => {
        const runner = durable(workflow, { live: output(workflow.id) })
        const result = await runner.run(new Agent({ name: 'a', model }), 'hi', { stream: true })
        await runner.show(result.toTextStream())
        return result.finalOutput
      },
      { output },
    )
    expect(await turns.run(null, { id: '1' })).toBe('Hello')
    expect([calls, (await output('1').read())?.chunks]).toEqual([2, ['Hel', 'lo']])
  }))

test.each([
  ['no words', []],
  ['the words of a lost attempt', ['Hel', 'lo', 'Lost']],
])('a replay that ends in a refusal shows its words, on a slow stream with %s', (_name, chunks) =>
  scene(async ({ althing, sleep }) => {
    const refused = Promise.withResolvers<void>()
    let status = 503
    const model = modelOf(({ input }) => {
      if (input.length === 1) return [assistantMessage('Hello'), functionCall('look', {}, { callId: 'c' })]
      throw Object.assign(new Error(`it says ${status}`), { status })
    })
    const tools = [tool({ name: 'look', description: '', parameters: z.object({}), execute: () => 'found' })]
    const stream = althing.bus.live<string>('answer')
    // The replay learns what the stream has only once its agent has failed.
    const read = () => refused.promise.then(() => ({ chunks }))
    const live = Object.assign(althing.bus.live<string>('answer'), { read })
    const turns = althing.workflows.open('turn', async (workflow) => {
      const runner = durable(workflow, { live, modelStep: { backoff: { first: '1h', max: '1h' } } })
      const result = await runner.run(new Agent({ name: 'a', model, tools }), 'hi', { stream: true })
      result.completed.catch(() => refused.resolve())
      return await (status === 400 ? runner.show(result.toTextStream()) : result.completed).catch(String)
    })
    await turns.start(null, { id: '1' })
    await sleep('1m')
    status = 400
    expect(await turns.result('1')).toContain('it says 400')
    expect((await stream.read())?.chunks).toEqual(['Hel', 'lo'])
  }),
)

test("an MCP server's tools are steps, with a crash at each commit", () =>
  scene(async ({ althing }) => {
    const keys = new Set<string>()
    const server = {
      name: 'files',
      cacheToolsList: true,
      listTools: async () => [
        {
          name: 'read',
          annotations: { readOnlyHint: true },
          inputSchema: { type: 'object', properties: {}, required: [], additionalProperties: false },
        },
      ],
      callTool: async () => (keys.add(idempotencyKey()), [{ type: 'text', text: 'contents' }]),
    } as unknown as MCPServer
    const agent = new Agent({ name: 'a', model: calling('read'), mcpServers: [server] })
    const turns = althing.workflows.open(
      'turn',
      async (workflow) => (await durable(workflow).run(agent, 'read')).finalOutput,
    )
    expect([await turns.run(null), keys.size]).toEqual([expect.stringContaining('contents'), 1])
  }, true))

test.each([false, true])(
  'an MCP tool without hints runs at most once, with a crash at each commit (structured: %s)',
  async (useStructuredContent) => {
    const outcomes = new Set<string>()
    await scene(async ({ althing }) => {
      let calls = 0
      const callTool = async () => (calls++, [{ type: 'text', text: 'booked' }])
      const server = {
        name: 'ledger',
        useStructuredContent,
        listTools: async () => [{ name: 'book', inputSchema: { type: 'object', properties: {} } }],
        callTool,
        callToolResult: async () => ({ content: await callTool() }),
      } as unknown as MCPServer
      const agent = new Agent({ name: 'a', model: calling('book'), mcpServers: [server] })
      const turns = althing.workflows.open(
        'turn',
        async (workflow) => (await durable(workflow).run(agent, 'book')).finalOutput,
      )
      const heard = /booked|interrupted/.exec(String(await turns.run(null)))
      outcomes.add(`${heard} ${calls}`)
    }, true)
    expect(['booked 1', 'interrupted 0', 'interrupted 1']).toEqual(expect.arrayContaining([...outcomes]))
  },
)

test("OpenAI's own client works by a model's name, with retries, tokens and a budget", async () => {
  // The client itself tries three times.
  const statuses = [503, 503, 503, 200, 400]
  const server = createServer((request, response) => {
    const choices = [{ index: 0, finish_reason: 'stop', message: { role: 'assistant', content: 'Hello' } }]
    const body = { id: '1', choices, usage: { prompt_tokens: 70, completion_tokens: 7, total_tokens: 77 } }
    const status = statuses.shift() ?? 500
    request.resume()
    response.writeHead(status, { 'content-type': 'application/json', 'retry-after-ms': '1' })
    response.end(JSON.stringify(status === 200 ? body : { error: { message: `it says ${status}` } }))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => server.close().closeAllConnections())
  const baseURL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const runner = new Runner({
    modelProvider: new OpenAIProvider({ baseURL, apiKey: 'none', useResponses: false }),
  })
  await using althing = await open('memory:', { logger: { log: () => {} } })
  const budget = althing.resilience.budget('model', { tokens: 100_000 })
  const turns = althing.workflows.open('turn', async (workflow) => {
    const own = durable(workflow, { runner, budget, modelStep: { backoff: { first: 1, max: 1 } } })
    const { finalOutput, state } = await own.run(new Agent({ name: 'a', model: 'small' }), 'hi')
    return [finalOutput, state.usage.totalTokens]
  })
  expect(await turns.run(null, { id: '1' })).toEqual(['Hello', 77])
  expect((await turns.history('1')).steps).toMatchObject([
    { attempts: 2, result: { tokens: { input: 70, output: 7 } } },
  ])
  expect(await budget.usage()).toMatchObject({ requests: 2 })
  await expect(turns.run(null)).rejects.toThrow('it says 400')
})

test('refuses what it cannot make durable, before any call', () =>
  scene(async ({ althing }) => {
    const model = modelOf(() => expect.unreachable())
    const tools = [
      new Agent({ name: 'expert' }).asTool({}),
      shellTool({ shell: { run: async () => ({ output: [] }) } }),
    ]
    const turns = althing.workflows.open('turn', async (workflow, at: number) => {
      const agent = new Agent({ name: 'a', model, tools: tools.slice(at, at + 1) })
      return await durable(workflow)
        .run(agent, 'hi')
        .catch(({ message }: Error) => message)
    })
    expect(await turns.run(0)).toContain('durableAgent(agent).asTool()')
    expect(await turns.run(1)).toContain('a function tool')
    expect(() => durable({} as never)).toThrow('workflow')
    expect(() => idempotencyKey()).toThrow('durable()')
  }))
