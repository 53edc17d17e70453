import { setTimeout as sleep } from 'node:timers/promises'
import { generateText, isStepCount, jsonSchema, streamText, tool, ToolLoopAgent } from 'ai'
import { expect, test } from 'vitest'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { answerWith, chatOf, lastOf } from './chat-scene.test-support.ts'
import { durable, durableStream, subAgent } from './index.ts'
import { call, callingModel, finish, modelOf, roundOf, scene, text } from './turn-scene.test-support.ts'

const inputSchema = jsonSchema<object>({ type: 'object' })
const stopWhen = isStepCount(5)
const tools = { look: tool({ inputSchema, execute: () => 1 }) }
const hourMs = 3_600_000
const replayAfterTwoHours = { modelStep: { backoff: { first: '2h', max: '2h' }, retryFor: '9d' } } as const

/** Calls a tool, and then breaks off once. */
function breakingModel(toolName = 'look') {
  const model = modelOf(function* (request) {
    if (roundOf(request) === 0) return yield* [call('1', toolName), finish('tool-calls')]
    yield* text('Hello')
    if (model.doStreamCalls.length === 2) throw new TypeError('terminated')
    yield finish()
  })
  return model
}

test.each([
  ['streamText', hourMs, 2, 'abort'],
  ['an agent', hourMs, 2, 'abort'],
  ['streamText', 24 * hourMs, 3, 'finish'],
])('a replay of %s continues its timeout of %i ms', (caller, timeout, calls, ending) =>
  scene(async ({ althing, live }) => {
    const model = breakingModel()
    const turns = althing.workflows.open(
      'turn',
      (workflow) =>
        durableStream(workflow, { live }, async (own) => {
          const settings = own({ model, tools, stopWhen, onError() {} }, replayAfterTwoHours)
          const result =
            caller === 'streamText'
              ? streamText({ ...settings, prompt: 'Hi', timeout })
              : await new ToolLoopAgent(settings).stream({ prompt: 'Hi', timeout })
          return result.toUIMessageStream()
        }),
      { output: () => live },
    )
    await turns.run(null)
    expect([model.doStreamCalls.length, (await live.read())?.chunks.at(-1)?.type]).toEqual([calls, ending])
  }),
)

test('a finished call replays after its timeout, and the next one with its settings has the whole time', () =>
  scene(async ({ althing }) => {
    const model = callingModel(call('1', 'look'))
    const turns = althing.workflows.open('turn', async (workflow) => {
      const settings = durable(workflow, { model, tools, stopWhen, prompt: 'Hi', timeout: hourMs })
      const first = await generateText(settings)
      await workflow.sleep('replay', '1d')
      return [first.text, (await generateText(settings)).text]
    })
    expect(await turns.run(null)).toEqual(['[1]', '[1]'])
  }, true))

test('the wait for an approval does not use up the timeout', () =>
  scene(async ({ althing }) => {
    const model = callingModel(call('1', 'look'))
    const turns = althing.workflows.open('turn', async (workflow) => {
      const settings = { model, tools, stopWhen, prompt: 'Hi', timeout: hourMs }
      const asking = durable(
        workflow,
        { ...settings, toolApproval: { look: 'user-approval' } },
        { onApproval() {} },
      )
      return (await generateText(asking)).steps.length
    })
    expect(await turns.run(null)).toBe(2)
  }, true))

test.each(['streamText', 'an agent'])("a sub-agent with %s ends at its parent's toolMs", async (caller) => {
  let booked = 0
  const book = tool({ inputSchema, execute: () => ++booked })
  const inner = modelOf(async function* ({ abortSignal }) {
    yield* text('Hel').slice(0, 2)
    await untilAborted(sleep(5_000, undefined, { ref: false }), abortSignal, ({ reason }) => reason)
    yield* [call('1', 'book'), finish('tool-calls')]
  })
  const ask = subAgent({
    inputSchema,
    async answer(_, { durable: own }) {
      const settings = own({ model: inner, tools: { book }, stopWhen: isStepCount(1), onError() {} })
      const result =
        caller === 'streamText'
          ? streamText({ ...settings, prompt: 'Hi' })
          : await new ToolLoopAgent(settings).stream({ prompt: 'Hi' })
      return result.toUIMessageStream()
    },
  })
  const answer = answerWith(callingModel(call('1', 'ask')), { tools: { ask }, timeout: { toolMs: 200 } })
  const { page } = await chatOf({ answer })
  await page.sendMessage({ text: 'Hi' })
  expect([booked, lastOf(page)]).toEqual([0, ['1 output-error', expect.stringContaining('timeout')]])
})

test("a replay continues a sub-agent's toolMs", () =>
  scene(async ({ althing }) => {
    const inner = breakingModel()
    const limits = { modelStep: { ...replayAfterTwoHours.modelStep, attempts: 3 } }
    const ask = subAgent({
      inputSchema,
      answer: (_, { durable: own }) =>
        streamText(
          own({ model: inner, tools, stopWhen, prompt: 'Hi', onError() {} }, limits),
        ).toUIMessageStream(),
    })
    const live = althing.bus.live<never>('parent')
    const settings = { tools: { ask }, stopWhen, prompt: 'Hi', timeout: { toolMs: hourMs } }
    const turns = althing.workflows.open(
      'turn',
      (workflow) =>
        durableStream(workflow, { live }, (own) =>
          streamText(own({ ...settings, model: callingModel(call('1', 'ask')) })).toUIMessageStream(),
        ),
      { output: () => live },
    )
    expect(JSON.stringify(await turns.run(null))).toContain('timeout')
    expect(inner.doStreamCalls).toHaveLength(2)
  }))
