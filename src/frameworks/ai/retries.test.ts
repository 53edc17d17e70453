// A model's brief failure must not run the application's code again, since the SDK alone would not.
import { APICallError, generateText, jsonSchema, streamText, tool } from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { chatOf, lastOf } from './chat-scene.test-support.ts'
import { durable } from './index.ts'
import { call, finish, modelOf, roundOf, scene, text } from './turn-scene.test-support.ts'

const failure = (retryAfterMs: number) =>
  new APICallError({
    message: 'slow down',
    url: '',
    requestBodyValues: {},
    statusCode: 429,
    responseHeaders: { 'retry-after-ms': String(retryAfterMs) },
  })

test.each(['is refused', 'breaks before its first word'])(
  'a call that %s is retried in place, so a counter in answer keeps its value',
  async (how) => {
    const model = modelOf(function* (request) {
      yield* [
        { type: 'stream-start' as const, warnings: [] },
        { type: 'response-metadata' as const, id: 'r' },
      ]
      if (how !== 'is refused' && model.doStreamCalls.length === 3) throw failure(5)
      yield* [call(`${roundOf(request)}`, 'add'), finish('tool-calls')]
    })
    const answer = model.doStream.bind(model)
    model.doStream = (request) =>
      answer(request).then((streamed) =>
        how === 'is refused' && model.doStreamCalls.length === 3 ? Promise.reject(failure(5)) : streamed,
      )
    const cart: number[][] = []
    const { route } = await chatOf({
      answer(turn) {
        const items: number[] = []
        let steps = 0
        cart.push(items)
        const add = tool({ inputSchema: jsonSchema({ type: 'object' }), execute: () => items.push(steps) })
        const counting = { onStepEnd: () => void steps++, stopWhen: () => steps === 4 }
        const settings = turn.durable({ model, tools: { add }, prompt: 'Hi', ...counting })
        return streamText(settings).toUIMessageStream()
      },
    })
    const notices: unknown[] = []
    const page = new ChatPage(route, { onData: ({ data }) => void notices.push(data) })
    await page.sendMessage({ text: 'Hi' })
    expect([cart, lastOf(page).length]).toEqual([[[0, 1, 2, 3]], 4])
    expect(page.lastMessage?.parts.filter(({ type }) => type === 'step-start')).toHaveLength(4)
    expect(notices).toMatchObject([{ kind: 'rate-limit' }])
  },
)

/** An agent whose first call is refused. `seen` counts the calls of its function, and has the times of the model's. */
function agentOf(althing: Althing, retryAfterMs: number, abortSignal?: AbortSignal) {
  const seen = { passes: 0, callsMs: [] as number[] }
  const model = modelOf(() => {
    if (seen.callsMs.push(althing.world.clock.wallMs()) === 1) throw failure(retryAfterMs)
    return [...text('Hello'), finish()]
  })
  const turns = althing.workflows.open('turn', async (workflow) => {
    seen.passes += 1
    const result = generateText(durable(workflow, { model, prompt: 'Hi', abortSignal }))
    return await result.then(({ text }) => text).catch(() => 'gave up')
  })
  return { seen, turns }
}

const clientOf = ({ store, world }: App) => new Althing(store, { ...world, logger: { log() {} } })

test.each([
  [50_000, 1],
  [70_000, 2],
])('a Retry-After of %i ms is obeyed, with %i calls of the function', async (ms, passes) => {
  const check = async (althing: Althing): Promise<void> => {
    const { seen, turns } = agentOf(althing, ms)
    expect([await turns.run(null), seen.passes]).toEqual(['Hello', passes])
    const [first = 0, second = 0] = seen.callsMs
    expect(second - first).toBeGreaterThanOrEqual(ms)
  }
  await simulate((app) => check(clientOf(app)))
  await scene(({ althing }) => check(althing))
})

test.each([
  ['cancel', 'cancelled'],
  ['terminate', 'terminated'],
  ['abort', 'completed'],
] as const)('%s does not wait for a retry', (action, runState) =>
  simulate(async (app) => {
    const caller = new AbortController()
    const { seen, turns } = agentOf(clientOf(app), 50_000, caller.signal)
    await turns.start(null, { id: '1' })
    await sleep(app.world, 5_000)
    expect((await turns.status('1')).steps).toMatchObject([{ state: 'retrying' }])
    if (action === 'abort') caller.abort()
    else await turns[action]('1')
    await sleep(app.world, 5_000)
    expect((await turns.status('1')).runState).toBe(runState)
    await sleep(app.world, 60_000)
    expect(seen.callsMs).toHaveLength(1)
  }),
)

test('a shutdown leaves the retry to another process, which keeps to its time', () =>
  simulate(async (app) => {
    const first = clientOf(app)
    const { seen, turns } = agentOf(first, 50_000)
    await turns.start(null, { id: '1' })
    await sleep(app.world, 5_000)
    await first.workflows.drain()
    const [failedMs = 0] = seen.callsMs
    expect(app.world.clock.wallMs() - failedMs).toBeLessThan(10_000)
    const next = agentOf(clientOf(app), 0)
    expect(await next.turns.result('1')).toBe('Hello')
    expect(next.seen.callsMs[0]).toBeGreaterThanOrEqual(failedMs + 50_000)
  }))
