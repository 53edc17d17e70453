import { createMCPClient, type JSONRPCMessage, type MCPTransport } from '@ai-sdk/mcp'
import {
  generateText,
  isStepCount,
  Output,
  smoothStream,
  streamText,
  tool,
  ToolLoopAgent,
  type ToolSet,
} from 'ai'
import { expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { effort } from '../../../test/levels/level.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { simulate, sleep as pause } from '../../core/block/test-bed.test-support.ts'
import { TransactionService } from '../../blocks/transactions/transaction-service.ts'
import { replayWorkflow } from '../../programs/testing/workflows/index.ts'
import { durable, type DurableOptions, inWorkflow, stepOf, subAgent } from './index.ts'
import { call, callingModel, finish, heardIn, modelOf } from './turn-scene.test-support.ts'
import { roundOf, scene, text } from './turn-scene.test-support.ts'

type Settings = Parameters<typeof streamText>[0]

const stopWhen = isStepCount(20)
const anything = z.looseObject({})
const toolOf = (execute: (input: object) => unknown) => tool({ inputSchema: anything, execute })
const turnOf =
  (settings: Pick<Settings, 'model' | 'tools' | 'toolApproval' | 'prepareStep'>, options?: DurableOptions) =>
  async (workflow: WorkflowContext) =>
    await streamText({ ...durable(workflow, settings, options), prompt: 'hi', stopWhen }).text

const callers = {
  streamText: (settings: Settings) => streamText(settings).text,
  generateText: async (settings: Settings) => (await generateText(settings)).text,
  ToolLoopAgent: async ({ model, tools, toolApproval }: Settings) =>
    await (await new ToolLoopAgent({ model, tools, toolApproval }).stream({ prompt: 'hi' })).text,
}

/** A search and two mails in one reply. Bob's mail is approved first, although Alice's was asked for first. */
function mailTwice(caller: keyof typeof callers, crashes: boolean): Promise<void> {
  return scene(async ({ althing: { workflows }, sleep }) => {
    const calls: { readonly round: number; readonly stored: number; readonly key: unknown }[] = []
    const mails: string[] = []
    const tokens = new Map<string, string>()
    const model = modelOf(async function* (request) {
      const { steps } = await turns.status('1')
      const stored = steps.filter(({ name, state }) => name.startsWith('model') && state === 'done').length
      calls.push({ round: roundOf(request), stored, key: request.headers?.['idempotency-key'] })
      if (roundOf(request) > 0) return yield* [...text(heardIn(request).join()), finish()]
      yield* text('On it.')
      yield* [call('a', 'mail', { to: 'alice' }), call('s', 'search'), call('b', 'mail', { to: 'bob' })]
      yield finish('tool-calls')
    })
    const mail = tool({
      inputSchema: z.object({ to: z.string() }),
      execute({ to }, options) {
        mails.push(`${to} ${stepOf(options).key}`)
        return `mailed ${to}`
      },
    })
    const settings = { model, tools: { mail, search: toolOf(() => 'owls') } }
    const turn = async (workflow: WorkflowContext) => {
      const made = durable(
        workflow,
        { ...settings, toolApproval: { mail: 'user-approval' } },
        { onApproval: ({ toolCallId, token }) => tokens.set(toolCallId, token) },
      )
      return await callers[caller]({ ...made, prompt: 'hi', stopWhen } as Settings)
    }
    const turns = workflows.open('turn', turn)
    await turns.start(undefined, { id: '1' })
    await sleep('5s')
    expect(mails).toEqual([])
    expect(await workflows.resolveToken(tokens.get('b') as string, true)).toBe('accepted')
    await sleep('5s')
    expect(mails.join()).toMatch(/^bob(?!.*alice)/)
    expect(await workflows.resolveToken(tokens.get('a') as string, { approved: true })).toBe('accepted')

    expect(await turns.result('1')).toBe('mailed alice,owls,mailed bob')
    expect(calls.filter(({ round, stored }) => stored > round)).toEqual([])
    expect(calls.length).toBeLessThanOrEqual(crashes ? 3 : 2)
    expect(new Set(calls.map(({ key }) => key)).size).toBe(2)
    expect([...new Set(mails)].map((each) => each.split(' ')[0])).toEqual(['bob', 'alice'])
    expect(new Set(mails.map((each) => each.split(' ')[1])).size).toBe(2)
    await replayWorkflow(turn, await turns.history('1'))
  }, crashes)
}

test.each(['generateText', 'ToolLoopAgent'] as const)('%s runs parallel tools and two approvals', (caller) =>
  mailTwice(caller, false),
)

test('with a crash at each commit, no stored model call repeats, and each mail has one key', () =>
  mailTwice('streamText', true))

test('generateText survives a crash at each commit too', { tags: 'long' }, () =>
  mailTwice('generateText', true),
)

test('the history has each reply once, with its tokens, and never the prompt', () =>
  scene(async ({ althing: { workflows } }) => {
    const model = modelOf((request) =>
      roundOf(request) < 2 ? [call('same', 'note'), finish('tool-calls')] : [...text(...'owl'), finish()],
    )
    for (const [id, ask] of Object.entries(callers).slice(0, 2)) {
      const turns = workflows.open(id, async (workflow) => {
        const settings = durable(workflow, { model, tools: { note: toolOf(() => 'noted') } })
        return await ask({ ...settings, prompt: 'a secret prompt', stopWhen })
      })
      expect(await turns.run(undefined, { id })).toBe('owl')
      const { steps } = await turns.history(id)
      expect(steps.map(({ name }) => name)).toEqual([
        'model',
        'note same',
        'model#2',
        'note same#2',
        'model#3',
      ])
      expect(steps[4]?.result).toMatchObject({ model: 'mock-model-id', tokens: { input: 12, output: 5 } })
      expect(JSON.stringify(steps)).not.toContain('secret')
      expect(JSON.stringify(steps).match(/text-delta/g)?.length).toBe(id === 'streamText' ? 1 : undefined)
    }
  }))

test('reasoning, its signature, files, dates and structured output come back as the model sent them', () =>
  scene(async ({ althing: { workflows } }) => {
    const providerMetadata = { anthropic: { signature: 'signed' } }
    const model = modelOf(() => [
      { type: 'response-metadata', id: 'r', timestamp: new Date(5_000) },
      { type: 'reasoning-start', id: 't' },
      { type: 'reasoning-delta', id: 't', delta: 'hm', providerMetadata },
      { type: 'reasoning-delta', id: 't', delta: 'm' },
      { type: 'reasoning-end', id: 't' },
      { type: 'file', mediaType: 'image/png', data: { type: 'data', data: Uint8Array.of(1, 2) } },
      ...text('{"n"', ':1}'),
      finish(),
    ])
    const seen = async (settings: { model: Settings['model'] }) => {
      const result = streamText({ ...settings, prompt: 'hi', output: Output.object({ schema: anything }) })
      const { reasoning, files, response } = await result.finalStep
      const facts = [reasoning, files.map(({ base64 }) => base64), response.timestamp.getTime()]
      return JSON.stringify([...facts, await result.output])
    }
    const turns = workflows.open('turn', (workflow) => seen(durable(workflow, { model })))
    expect(await turns.run(undefined)).toBe(await seen({ model }))
  }))

test('a denial, a timeout, a malformed answer and a policy each keep a tool from running', () =>
  scene(async ({ althing: { workflows }, sleep }) => {
    const ran: unknown[] = []
    const pay = toolOf((input) => ran.push(input))
    const model = callingModel(
      ...['denied', 'late', 'odd', 'large', 'small'].map((id) => call(id, 'pay', { id })),
      call('own', 'guarded'),
    )
    const tools: ToolSet = { pay, guarded: { ...pay, needsApproval: true } }
    const rule = ({ id }: { id: string }) =>
      id === 'small' ? undefined : id === 'large' ? ('denied' as const) : ('user-approval' as const)
    const tokens = new Map<string, string>()
    const turn = turnOf(
      { model, tools, toolApproval: { pay: rule } },
      { approvalTimeout: '1h', onApproval: ({ toolCallId, token }) => tokens.set(toolCallId, token) },
    )
    const turns = workflows.open('turn', turn)
    await turns.start(undefined, { id: '1' })
    await sleep('1m')
    const answers: Record<string, unknown> = {
      denied: { approved: false, reason: 'no' },
      odd: 'yes',
      own: false,
    }
    for (const [id, answer] of Object.entries(answers))
      await workflows.resolveToken(tokens.get(id) ?? '', answer)
    const refusal = 'ToolCallDenied: The user did not approve this call'
    expect(JSON.parse(await turns.result('1'))).toEqual([
      `${refusal}: no`,
      `${refusal}: nobody answered in time`,
      `${refusal}.`,
      { type: 'execution-denied' },
      1,
      `${refusal}.`,
    ])
    expect(ran).toEqual([{ id: 'small' }])
  }))

test('a policy is asked once, although it would answer otherwise at a replay', () =>
  scene(async ({ althing: { workflows }, sleep }) => {
    let [asked, token] = [0, '']
    const toolApproval = () => (asked++ === 0 ? ('user-approval' as const) : ('denied' as const))
    const settings = {
      model: callingModel(call('1', 'pay')),
      tools: { pay: toolOf(() => 'paid') },
      toolApproval,
    }
    const turn = turnOf(settings, { onApproval: (request) => (token = request.token) })
    const turns = workflows.open('turn', turn)
    await turns.start(undefined, { id: '1' })
    await sleep('1m')
    workflows.open('turn', turn, { replace: true })
    await workflows.resolveToken(token, true)
    expect([await turns.result('1'), asked]).toEqual(['["paid"]', 1])
  }))

test('the model hears of a tool that is down after one attempt, and of one that it has invented or misused', () =>
  scene(async ({ althing: { workflows }, now }) => {
    let tries = 0
    const tools = {
      down: toolOf(() => Promise.reject(new Error(`refused ${++tries}`))),
      busy: toolOf(() => new Response(null, { status: 503, headers: { 'retry-after': '120' } })),
      locked: toolOf(() => new Response(null, { status: 403 })),
      strict: tool({ inputSchema: z.object({ n: z.number() }), execute: () => 'ran' }),
    }
    const model = callingModel(
      call('1', 'down'),
      call('2', 'busy'),
      call('3', 'strict'),
      call('4', 'magic'),
      call('5', 'locked'),
    )
    const startMs = now()
    const heard = await workflows.open('turn', turnOf({ model, tools })).run(undefined)
    expect(now() - startMs).toBeLessThan(30_000)
    for (const words of [
      'Error: refused 1',
      'status 503',
      'status 403',
      'Invalid input',
      "unavailable tool 'magic'",
    ])
      expect(heard).toContain(words)
  }))

test('a tool may take as long as it needs', () =>
  simulate(async (app) => {
    const tools = { render: toolOf(() => pause(app.world, 330_000).then(() => 'rendered')) }
    const turn = turnOf({ model: callingModel(call('1', 'render')), tools })
    expect(await new TransactionService(app).open('turn', turn).run(undefined)).toBe('["rendered"]')
  }))

test('the replay after an approval repeats no callback', () =>
  scene(async ({ althing: { workflows }, sleep }) => {
    const [events, tokens] = [[] as string[], [] as string[]]
    const model = modelOf((request) =>
      roundOf(request) < 2
        ? [call(`${roundOf(request)}`, roundOf(request) === 0 ? 'look' : 'pay'), finish('tool-calls')]
        : [...text('done'), finish()],
    )
    const turns = workflows.open('turn', async (workflow) => {
      const tools = { look: toolOf(() => 1), pay: toolOf(() => 2) }
      const callbacks = {
        onStepEnd: () => void events.push('step'),
        onStart: () => void events.push('start'),
      }
      const settings = { model, tools, toolApproval: { pay: 'user-approval' as const }, ...callbacks }
      const made = durable(workflow, settings, { onApproval: ({ token }) => tokens.push(token) })
      return await streamText({ ...made, prompt: 'hi', stopWhen }).text
    })
    await turns.start(undefined, { id: '1' })
    await sleep('1m')
    await workflows.resolveToken(tokens[0] as string, true)
    expect([await turns.result('1'), events]).toEqual(['done', ['start', 'step', 'step', 'step']])
  }))

test("a turn without a page outlasts its model's outage, and a reply that the SDK refuses ends it", () =>
  scene(async ({ althing: { workflows }, sleep }) => {
    let isDown = true
    const model = modelOf(() => {
      if (isDown) throw Object.assign(new Error('overloaded'), { status: 503 })
      return [...text('no JSON'), finish()]
    })
    const turns = workflows.open('turn', async (workflow) => {
      const output = Output.object({ schema: anything })
      return (await generateText({ ...durable(workflow, { model }), prompt: 'hi', output })).output
    })
    await turns.start(undefined, { id: '1' })
    await sleep('15m')
    expect((await turns.status('1')).runState).toBe('parked')
    isDown = false
    await sleep('6m')
    await expect(turns.result('1')).rejects.toThrow('was rolled back: No object generated')
  }))

test("the SDK's maxRetries limits a model's attempts, so a fallback is reached", () =>
  scene(async ({ althing: { workflows } }) => {
    let calls = 0
    const model = modelOf(() => {
      calls++
      throw Object.assign(new Error('overloaded'), { status: 503 })
    })
    const turns = workflows.open('turn', (workflow) =>
      generateText({ ...durable(workflow, { model, maxRetries: 1 }), prompt: 'hi' }).then(
        ({ text }) => text,
        () => 'fallback',
      ),
    )
    expect([await turns.run(undefined), calls]).toEqual(['fallback', 2])
  }))

test('a tool can be a child workflow, yield its results, or come from an MCP server', () =>
  scene(async ({ althing: { workflows } }) => {
    let served = 0
    const results: Record<string, () => object> = {
      initialize: () => ({
        protocolVersion: '2025-06-18',
        capabilities: { tools: {} },
        serverInfo: { name: 'birds', version: '1' },
      }),
      'tools/list': () => ({ tools: [{ name: 'count', inputSchema: { type: 'object' } }] }),
      'tools/call': () => ({ content: [{ type: 'text', text: `call ${++served}` }] }),
    }
    const transport: MCPTransport = {
      start: async () => {},
      close: async () => {},
      async send(message) {
        if (!('id' in message && 'method' in message)) return
        const result = results[message.method]?.()
        const reply = result ? { result } : { error: { code: -32601, message: 'no such method' } }
        transport.onmessage?.({ jsonrpc: '2.0', id: message.id, ...reply } as JSONRPCMessage)
      },
    }
    const fromServer = await (await createMCPClient({ transport })).tools()
    const children = workflows.open('child', (workflow) =>
      workflow.sleep('think', '1h').then(() => 'thought'),
    )
    const steady = toolOf(async function* () {
      yield* ['half', 'whole']
    })
    const model = callingModel(call('x'.repeat(300), 'count'), call('2', 'steady'), call('3', 'think'))
    const turns = workflows.open('turn', (workflow) => {
      const think = inWorkflow(toolOf(() => workflow.child('think', children, undefined)))
      return turnOf({ model, tools: { ...fromServer, steady, think } as ToolSet })(workflow)
    })
    expect(JSON.parse(await turns.run(undefined))).toEqual([
      [{ type: 'text', text: 'call 1' }],
      'whole',
      'thought',
    ])
    expect(served).toBe(1)
    // Only this field tells an MCP tool from one that can use its idempotency key.
    expect(Object.keys(fromServer['count'] ?? {})).toContain('_meta')
  }))

test('a model that prepareStep chooses is durable too, and tools keep their types', () =>
  scene(async ({ althing: { workflows } }) => {
    const other = modelOf(() => [...text('other'), finish()])
    const settings = {
      model: callingModel(call('1', 'note')),
      tools: { note: tool({ inputSchema: anything, execute: () => 7 }) },
      prepareStep: ({ stepNumber }: { stepNumber: number }) => (stepNumber === 0 ? {} : { model: other }),
    }
    const turns = workflows.open('turn', async (workflow) => {
      const made = new ToolLoopAgent(durable(workflow, settings))
      const { staticToolResults } = await made.generate({ prompt: 'hi' })
      expectTypeOf(staticToolResults[0]?.output).toEqualTypeOf<number | undefined>()
    })
    await turns.run(undefined, { id: '1' })
    const { steps } = await turns.status('1')
    expect(steps.map(({ name }) => name)).toEqual(['model', 'note 1', 'model#2'])
    expect(other.doGenerateCalls).toHaveLength(1)
  }))

test("the SDK's loop inside a step parks at once, and says why", () =>
  scene(async ({ althing: { workflows } }) => {
    const turn = turnOf({ model: callingModel() })
    const turns = workflows.open('turn', (workflow) => workflow.step('loop', () => turn(workflow)))
    await expect(turns.run(undefined, { id: '1' })).rejects.toThrow(
      'step "model" was called inside step "loop"',
    )
    expect(await turns.status('1')).toMatchObject({
      state: 'running',
      steps: [{ name: 'loop', attempts: 1 }],
    })
  }))

test.each(['prepareCall', 'a later field'])('a tool from %s waits for its approval', (source) =>
  scene(async ({ althing: { workflows }, sleep }) => {
    const [tokens, paid] = [[] as string[], [] as string[]]
    const turns = workflows.open('turn', async (workflow) => {
      const own = { pay: toolOf(() => paid.push(workflow.id)) }
      const prepareCall = <Call>(given: Call): Call =>
        source === 'prepareCall' ? { ...given, tools: own } : given
      const base = {
        model: callingModel(call('1', 'pay')),
        tools,
        toolApproval: { pay: 'user-approval' },
        prepareCall,
      } as const
      const settings = durable(workflow, base, { onApproval: ({ token }) => tokens.push(token) })
      await new ToolLoopAgent(source === 'prepareCall' ? settings : { ...settings, tools: own }).generate({
        prompt: '?',
      })
    })
    for (const id of ['no', 'yes']) {
      await turns.start(null, { id })
      await sleep('1h')
      expect(paid).toEqual([])
      await workflows.resolveToken(tokens.at(-1) ?? '', id === 'yes')
      await turns.result(id)
    }
    expect(paid).toEqual(['yes'])
  }),
)

test('a cut-off answer is retried, NaN is stored as JSON, and telemetry hears of no replay', () =>
  scene(async ({ althing: { workflows } }) => {
    const [reported, cut] = [
      [] as string[],
      [{ ...finish(), finishReason: { unified: 'interrupted', raw: undefined } } as const],
    ]
    const integrations = {
      onLanguageModelCallEnd: () => void reported.push('model'),
      onToolExecutionEnd: () => void reported.push('tool'),
    }
    const model = modelOf((request) =>
      roundOf(request) === 0
        ? [call('1', 'mean'), finish('tool-calls')]
        : [...text(JSON.stringify(heardIn(request)) + cut.length), cut.pop() ?? finish()],
    )
    const settings = {
      model,
      tools: { mean: toolOf(() => ({ mean: Number.NaN })) },
      telemetry: { integrations },
    }
    const turns = workflows.open(
      'turn',
      async (workflow) =>
        await streamText({ ...durable(workflow, settings), prompt: '?', stopWhen: isStepCount(5) }).text,
    )
    expect([await turns.run(null), reported]).toEqual(['[{"mean":null}]0', ['model', 'tool', 'model']])
  }))

const model = callingModel()
const tools = { pay: toolOf(() => {}) }

test.each([
  [{}, {}, 'model is'],
  [{ model }, { stream: {} }, 'stream'],
  [{ model }, { live: 'answer' }, 'use durableStream'],
  [{ model, experimental_steering: {} }, {}, "whenBusy: 'steer'"],
  [{ model }, { approvalTimeout: 'soon' }, 'approvalTimeout'],
  [{ model }, { modelStep: { silenceTimeout: 0 } }, 'silenceTimeout'],
  [{ model, tools }, { toolSteps: { pey: {} } }, 'pey'],
  [{ model, tools, toolApproval: { pay: 'user-approval' } }, {}, 'nobody would get the token'],
])('bad settings %# are refused before any step', (settings, options, message) => {
  const workflow = { step() {} } as unknown as WorkflowContext
  expect(() => durable(workflow, settings as never, options as never)).toThrow(message)
})

test('stepOf says where it works', () => {
  expect(() => stepOf({ toolCallId: '1' })).toThrow('a tool that durable() runs as a step')
})

test("testWorkflow lets the SDK read the clock between steps, but not the application's callbacks", async () => {
  const turn = (caller: keyof typeof callers, prepareStep?: Settings['prepareStep']) =>
    scene(async ({ althing: { workflows } }) => {
      const model = modelOf((request) =>
        roundOf(request) < 1 ? [call('a', 'clock'), finish('tool-calls')] : [...text('noon'), finish()],
      )
      const turns = workflows.open('turn', async (workflow) => {
        const settings = durable(workflow, { model, tools: { clock: toolOf(() => Date.now()) } })
        return await callers[caller]({ ...settings, prompt: 'hi', stopWhen, prepareStep })
      })
      expect(await turns.run(undefined)).toBe('noon')
    })
  for (const caller of ['streamText', 'generateText', 'ToolLoopAgent'] as const) await turn(caller)
  await expect(turn('streamText', () => void Date.now())).rejects.toThrow('turn calls Date.now()')
})

test('after a deploy with stricter schemas, finished calls stand, and new code gets no outdated input', () =>
  scene(
    async ({ althing: { workflows }, sleep }) => {
      const [ran, tokens]: [string[], string[]] = [[], []]
      const rounds = [
        [call('1', 'note', { pet: 'Rex' }), call('2', 'note', { pet: 7 })],
        [call('3', 'pay'), call('4', 'mail', { pet: 'Rex' })],
        [call('5', 'note', { pet: 'Rex' })],
      ]
      const model = modelOf((request) => {
        const calls = rounds[roundOf(request)]
        return calls
          ? [...calls, finish('tool-calls')]
          : [...text(JSON.stringify(heardIn(request))), finish()]
      })
      const deploy = (more: object) => {
        const note = tool({
          inputSchema: z.object({ pet: z.string(), ...more }),
          execute: (_input, { toolCallId }) => (ran.push(toolCallId), 'noted'),
        })
        const tools = { note, mail: note, pay: toolOf(() => 'paid') }
        const toolApproval = { pay: 'user-approval', mail: 'user-approval' } as const
        const turn = turnOf({ model, tools, toolApproval }, { onApproval: ({ token }) => tokens.push(token) })
        return { turn, turns: workflows.open('turn', turn, { replace: true }) }
      }
      await deploy({}).turns.start(undefined, { id: '1' })
      await sleep('1m')
      const { turn, turns } = deploy({ species: z.string() })
      for (const token of tokens) await workflows.resolveToken(token, true)
      const heard: string[] = JSON.parse(await turns.result('1'))
      expect(heard.map((each) => (each.includes('species') ? 'refused' : each)).sort()).toEqual([
        'noted',
        'paid',
        'refused',
        'refused',
        'refused',
      ])
      expect(new Set(ran)).toEqual(new Set(['1']))
      await replayWorkflow(turn, await turns.history('1'))
    },
    effort(false, true),
  ))

test('a turn survives more invalid calls than a run has patches', () =>
  scene(async ({ althing: { workflows } }) => {
    const strict = tool({ inputSchema: z.object({ n: z.string() }), execute: () => 'ran' })
    const model = callingModel(...Array.from({ length: 110 }, (_, n) => call(`${n}`, 'strict', { n })))
    const turn = async (workflow: WorkflowContext) => {
      const heard = await turnOf({ model, tools: { strict } })(workflow)
      await workflow.sleep('replay', '1h')
      return [heard.match(/expected string/g)?.length, workflow.patched('own')]
    }
    expect(await workflows.open('turn', turn).run(undefined)).toEqual([110, true])
  }))

test('two approvals of calls with one id keep their own answers', () =>
  scene(async ({ althing: { workflows } }) => {
    let asked = 0
    const model = modelOf((request) =>
      roundOf(request) < 2 ? [call('0', 'pay'), finish('tool-calls')] : [finish()],
    )
    const turn = turnOf(
      { model, tools: { pay: toolOf(() => 'paid') }, toolApproval: { pay: 'user-approval' } },
      { onApproval: ({ token }) => workflows.resolveToken(token, ++asked === 1) },
    )
    await workflows.open('turn', turn).run(undefined)
    expect(heardIn(model.doStreamCalls[2] as never)).toEqual([
      'paid',
      expect.stringContaining('did not approve'),
    ])
  }))

test.each([
  ['stays with its call when the schema adds a default', false, ['ada']],
  ['does not pass to another input when an operator repeats the model', true, []],
])('an approval %s', (_, repeatsModel, expected) =>
  scene(async ({ althing: { workflows }, sleep }) => {
    const [payees, paid, tokens] = [['ada', 'eve'], [] as string[], [] as string[]]
    let currency = 'EUR'
    const model = modelOf((request) =>
      roundOf(request) === 0 ? [call('c', 'pay', { to: payees.shift() }), finish('tool-calls')] : [finish()],
    )
    const pay = tool({
      inputSchema: z.object({ to: z.string(), currency: z.string().default(() => currency) }),
      execute: ({ to }) => paid.push(to),
    })
    const settings = { model, tools: { pay }, toolApproval: { pay: 'user-approval' as const } }
    const turns = workflows.open('turn', turnOf(settings, { onApproval: ({ token }) => tokens.push(token) }))
    await turns.start(undefined, { id: '1' })
    await sleep('1h')
    currency = 'USD'
    await turns.terminate('1')
    await turns.resume('1', repeatsModel ? { repeat: ['model'], keep: ['*'] } : {})
    await sleep('1h')
    await workflows.resolveToken(tokens[0] as string, true)
    await sleep('1h')
    expect([payees.length, paid]).toEqual([repeatsModel ? 0 : 1, expected])
  }),
)

test('a tool whose workflow was refused for good runs once, and the model gets the reason', () =>
  scene(async ({ althing: { workflows } }) => {
    let tries = 0
    const declined = Object.assign(new Error('account closed'), { status: 402 })
    const payouts = workflows.open('payout', (workflow) =>
      workflow.step('pay', () => Promise.reject(declined)),
    )
    const pay = toolOf(() => payouts.run(++tries, { id: 'claim' }))
    const turn = turnOf({ model: callingModel(call('1', 'pay')), tools: { pay } })
    expect([await workflows.open('turn', turn).run(undefined), tries]).toEqual([
      '["Error: account closed"]',
      1,
    ])
  }))

test.each([
  ['streamText', callers.streamText],
  ['generateText', callers.generateText],
  [
    'an agent',
    async (settings: Settings) =>
      (await new ToolLoopAgent(settings as never).generate({ prompt: 'hi' })).text,
  ],
])('a tool beside durable() parks %s before any call, until it is passed in', (_, ask) =>
  scene(async ({ althing: { workflows }, sleep }) => {
    let payments = 0
    const [model, tools] = [callingModel(call('a', 'pay')), { pay: toolOf(() => ++payments) }]
    const turn = (isInside: boolean) => async (workflow: WorkflowContext) => {
      const settings = isInside
        ? durable(workflow, { model, tools })
        : { ...durable(workflow, { model }), tools }
      const answer = await ask({ ...settings, prompt: 'hi', stopWhen, onError() {} })
      await workflow.sleep('rest', '1d')
      return answer
    }
    const turns = workflows.open('turn', turn(false))
    await turns.start(null, { id: '1' })
    await sleep('10s')
    expect([(await turns.status('1')).parked, payments]).toEqual([expect.stringContaining('tools.pay'), 0])
    workflows.open('turn', turn(true), { replace: true })
    await sleep('2m')
    expect([await turns.result('1'), payments]).toEqual(['[1]', 1])
  }),
)

test('a run that has already called its model with a tool beside durable() goes on', () =>
  scene(async ({ althing: { workflows }, sleep }) => {
    const [model, tools] = [callingModel(call('a', 'search')), { search: toolOf(() => 7) }]
    // Its own onStart hides the tools from the check.
    const turn = (more: object) => async (workflow: WorkflowContext) => {
      const ask = () =>
        generateText({ ...durable(workflow, { model }), tools, prompt: 'hi', stopWhen, ...more })
      await ask()
      await workflow.sleep('rest', '1d')
      return (await ask()).text
    }
    const turns = workflows.open('turn', turn({ onStart() {} }))
    await turns.start(null, { id: '1' })
    await sleep('1h')
    workflows.open('turn', turn({}), { replace: true })
    expect(await turns.result('1')).toBe('[7]')
  }))

test('a transform with timers ends as it does without, also in a race with a signal', () =>
  scene(async ({ althing: { workflows } }) => {
    const model = callingModel(...text('word '.repeat(12)), call('1', 'look'))
    const turns = workflows.open('turn', (workflow) => {
      const settings = durable(workflow, { model, tools: { look: toolOf(() => 'found') } })
      const result = streamText({
        ...settings,
        prompt: 'hi',
        stopWhen,
        experimental_transform: smoothStream(),
      })
      return Promise.race([result.text, workflow.waitFor('stop')])
    })
    expect(await turns.run(null)).toBe('["found"]')
  }))

test('a call with a timeout reaches its catch as in the SDK, instead of outlasting the outage', () =>
  scene(async ({ althing: { workflows } }) => {
    const model = modelOf(() => {
      throw Object.assign(new Error('down'), {
        statusCode: 503,
        isRetryable: true,
        responseHeaders: { 'retry-after-ms': '5' },
      })
    })
    const turns = workflows.open('turn', (workflow) =>
      generateText(durable(workflow, { model, prompt: 'hi', timeout: 600_000 })).then(
        String,
        () => 'New chat',
      ),
    )
    expect([await turns.run(null), model.doGenerateCalls.length]).toEqual(['New chat', 3])
  }))

test('a repair of a tool call, and the steps of a sub-agent, run once in spite of replays', () =>
  scene(async ({ althing: { workflows } }) => {
    const ran: string[] = []
    const look = toolOf(() => ran.push('look'))
    const inner = callingModel(call('1', 'look'))
    const ask = subAgent({
      inputSchema: z.object({ topic: z.string() }),
      answer: (_, { durable: own }) =>
        streamText(own({ model: inner, tools: { look }, prompt: 'hi', stopWhen })).toUIMessageStream(),
    })
    const repairToolCall = async ({ toolCall }: { toolCall: object }) => (
      ran.push('repair'), { ...toolCall, input: '{"topic":"owls"}' } as never
    )
    const turns = workflows.open('turn', async (workflow) => {
      const settings = { model: callingModel(call('1', 'ask')), tools: { ask }, repairToolCall }
      const heard = await turnOf(settings)(workflow)
      await workflow.sleep('replay', '1h')
      return heard
    })
    expect([await turns.run(null), ran, inner.doStreamCalls.length]).toEqual([
      '["[2]"]',
      ['repair', 'look'],
      2,
    ])
  }))
