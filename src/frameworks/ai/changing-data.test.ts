// A replay meets another world than the first pass did: data has changed, or a tool is gone. Its history still counts.
import { dynamicTool, generateText, isStepCount, jsonSchema, streamText, tool, ToolLoopAgent } from 'ai'
import { describe, expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith, lastOf } from './chat-scene.test-support.ts'
import { durable, openChat } from './index.ts'
import type { Request } from './model-reply.ts'
import { call, finish, heardIn, modelOf, roundOf, text } from './turn-scene.test-support.ts'

const inputSchema = jsonSchema({ type: 'object' })
const althingOf = ({ store, world }: App) => new Althing(store, { ...world, logger: { log() {} } })

/** The model calls `look` twice. Its third reply breaks off once, and the replay gets the changed settings. */
function replayed(settingsOf: (hasChanged: boolean, look: () => string) => object) {
  return simulate(async (app) => {
    let hasChanged = false
    let looks = 0
    let last: Request | undefined
    const model = modelOf(function* (request) {
      last = request
      if (roundOf(request) < 2) return yield* [call('call_0', 'look'), finish('tool-calls')]
      yield* text('Done')
      if (hasChanged) return yield finish()
      hasChanged = true
      throw Object.assign(new Error('overloaded'), { statusCode: 503 })
    })
    const look = () => `found ${++looks}`
    const chat = openChat(althingOf(app), 'chat', {
      answer({ durable }) {
        const tools = { look: tool({ inputSchema, execute: look }), other: tool({ inputSchema }) }
        const usual = { model, tools, prompt: 'Hi', stopWhen: isStepCount(9), onError() {} }
        return streamText(durable({ ...usual, ...settingsOf(hasChanged, look) })).toUIMessageStream()
      },
    })
    const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }))
    await page.sendMessage({ text: 'Hi' })
    expect([page.error, lastOf(page).at(-1)]).toEqual([undefined, 'Done'])
    return { looks, heard: heardIn(last as Request), offered: last?.tools?.map(({ name }) => name) }
  })
}

const found = { looks: 2, heard: ['found 1', 'found 2'] }

test.each<[string, (hasChanged: boolean) => object]>([
  ['stopWhen', (hasChanged) => ({ stopWhen: () => hasChanged })],
  ['one of several conditions', (hasChanged) => ({ stopWhen: [isStepCount(9), async () => hasChanged] })],
  ['a count of steps', (hasChanged) => ({ stopWhen: isStepCount(hasChanged ? 1 : 9) })],
  [
    'a condition that throws',
    (hasChanged) => ({ stopWhen: () => hasChanged && Promise.reject(new Error('down')) }),
  ],
  [
    'toolChoice',
    (hasChanged) => ({
      prepareStep: ({ stepNumber }: { stepNumber: number }) =>
        hasChanged && stepNumber < 2 ? { toolChoice: { type: 'tool', toolName: 'other' } } : {},
    }),
  ],
])('a replay goes as far as its history, although %s has changed', async (_, settingsOf) => {
  expect(await replayed(settingsOf)).toMatchObject(found)
})

test('a tool that prepareStep withdraws keeps its results, and is not offered again', async () => {
  const seen = await replayed((hasChanged) => ({
    prepareStep: () => (hasChanged ? { activeTools: ['other'] } : {}),
  }))
  expect(seen).toEqual({ ...found, offered: ['other'] })
})

test('a call that prepareStep did not allow stays refused', async () => {
  const seen = await replayed((hasChanged) => ({
    prepareStep: () => (hasChanged ? {} : { activeTools: ['other'] }),
  }))
  expect(seen).toMatchObject({ looks: 0, offered: ['look', 'other'] })
})

test('the SDK gets its own isStepCount, which it knows by identity', () =>
  simulate(async (app) => {
    const stopWhen = isStepCount(3)
    const model = modelOf(() => [])
    const runs = althingOf(app).workflows.open(
      'turn',
      async (workflow) => durable(workflow, { model, stopWhen }).stopWhen === stopWhen,
    )
    expect(await runs.run(undefined)).toBe(true)
  }))

describe('a tool that is gone keeps its results, and is not offered', () => {
  test.each([tool, dynamicTool] as (typeof dynamicTool)[])('with %o', async (make) => {
    const seen = await replayed((hasChanged, execute) => ({
      tools: hasChanged ? {} : { look: make({ inputSchema, execute }) },
    }))
    expect(seen).toEqual({ ...found, offered: undefined })
  })

  test('with its own approval rule, and activeTools', async () => {
    const seen = await replayed((hasChanged, execute) => {
      const look = tool({ inputSchema, execute, needsApproval: () => false })
      const tools = { other: tool({ inputSchema }), ...(!hasChanged && { look }) }
      return { tools, activeTools: Object.keys(tools) }
    })
    expect(seen).toEqual({ ...found, offered: ['other'] })
  })
})

test.each(['generateText', 'agent'])('a replay of %s stops where its history did', (caller) =>
  simulate(async (app) => {
    let isSpent = true
    const model = modelOf(() => [call('call_0', 'look'), finish('tool-calls')])
    const open = () => {
      const althing = althingOf(app)
      const runs = althing.workflows.open('turn', async (workflow) => {
        const tools = { look: tool({ inputSchema, execute: () => 1 }) }
        const prepareCall = <Call>(given: Call): Call => given
        const settings = durable(workflow, { model, tools, stopWhen: () => isSpent, prepareCall })
        const { steps } = await (caller === 'agent'
          ? new ToolLoopAgent(settings).generate({ prompt: 'Hi' })
          : generateText({ ...settings, prompt: 'Hi' }))
        await workflow.sleep('a while', '1m')
        return steps.length
      })
      return runs
    }
    const first = open()
    await first.start(undefined, { id: '1' })
    await sleep(app.world, 10_000)
    await first.close()
    isSpent = false
    expect(await open().result('1')).toBe(1)
  }),
)

test("the downtime after a crash does not use up the SDK's timeout", () =>
  simulate(async (app, bed) => {
    const began = Promise.withResolvers<void>()
    const open = (own: App, worker: boolean) => {
      const model = modelOf((request) =>
        roundOf(request) === 0 ? [call('1', 'slow'), finish('tool-calls')] : [...text('Done'), finish()],
      )
      const slow = tool({ inputSchema, execute: () => (began.resolve(), sleep(own.world, 1_000)) })
      const answer = answerWith(model, { tools: { slow }, timeout: 600_000 })
      return openChat(althingOf(own), 'chat', { worker, answer })
    }
    const first = bed.spawn('first', async (own) => void open(own, true))
    const chat = open(app, false)
    const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }))
    const asking = page.sendMessage({ text: 'Hi' })
    await began.promise
    await sleep(app.world, 500)
    first.crash()
    await sleep(app.world, 660_000)
    bed.spawn('second', async (own) => void open(own, true))
    await asking
    expect(lastOf(page).at(-1)).toBe('Done')
  }))

test('a callback that returned while a slow tool ran is not repeated after a crash', () =>
  simulate(async (app, bed) => {
    const ended: string[] = []
    const open = (own: App, worker: boolean) => {
      const takes = (ms: number) => tool({ inputSchema, execute: () => sleep(own.world, ms).then(() => ms) })
      const model = modelOf((request) =>
        roundOf(request) === 0
          ? [call('1', 'quick'), call('2', 'slow'), finish('tool-calls')]
          : [...text('Done'), finish()],
      )
      const onToolExecutionEnd = async ({ toolCall }: { toolCall: { toolName: string } }) => {
        await sleep(own.world, 500)
        ended.push(toolCall.toolName)
      }
      const tools = { quick: takes(100), slow: takes(20_000) }
      return openChat(althingOf(own), 'chat', {
        worker,
        answer: answerWith(model, { tools, onToolExecutionEnd }),
      })
    }
    const first = bed.spawn('first', async (own) => void open(own, true))
    const chat = open(app, false)
    const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }))
    const asking = page.sendMessage({ text: 'Hi' })
    while (ended.length === 0) await sleep(app.world, 100)
    await sleep(app.world, 500)
    first.crash()
    bed.spawn('second', async (own) => void open(own, true))
    await asking
    expect([ended, lastOf(page).at(-1)]).toEqual([['quick', 'slow'], 'Done'])
  }))
