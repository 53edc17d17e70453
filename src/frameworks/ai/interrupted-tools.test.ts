import { isStepCount, jsonSchema, streamText, type Tool, tool } from 'ai'
import { expect, test } from 'vitest'
import { Althing, clientOn } from '../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { durable, type DurableOptions } from './index.ts'
import {
  call,
  callingModel,
  finish,
  heardIn,
  modelOf,
  roundOf,
  scene,
  text,
} from './turn-scene.test-support.ts'

const inputSchema = jsonSchema({ type: 'object' })
const inDoubt = expect.stringContaining('may have taken effect')
const quiet = ({ world }: App) => ({ ...world, logger: { log() {} } })
/** The fields that `@ai-sdk/mcp` gives a tool. */
const mcp = (annotations?: object) => ({ _meta: undefined, metadata: { annotations } })

function turnsOf(
  althing: Althing,
  book: Tool,
  options?: DurableOptions,
  model = callingModel(call('c', 'book')),
) {
  return althing.workflows.open('turn', async (workflow) => {
    const settings = durable(workflow, { model, tools: { book } }, options)
    return await streamText({ ...settings, prompt: 'hi', stopWhen: isStepCount(5), onError() {} }).text
  })
}

const once = [inDoubt, 1]
const repeated = ['["booked"]', 2]
const retried = { toolSteps: { book: { attempts: 3 } } }

test.each<[string, object, unknown[], DurableOptions?]>([
  ['a tool of the application', {}, repeated],
  ['replay: never', { replay: 'never' }, once],
  ['replay: never, with retries', { replay: 'never' }, once, retried],
  ['an MCP tool', mcp(), once],
  ['an MCP tool with retries', mcp(), repeated, retried],
  ['an MCP tool with replay: safe', { ...mcp(), replay: 'safe' }, repeated],
  ['a read-only MCP tool', mcp({ readOnlyHint: true }), repeated],
  ['an idempotent MCP tool', mcp({ idempotentHint: true }), repeated],
])('a call that a crash interrupts is repeated only if that is safe: %s', (_, fields, expected, options) =>
  simulate(async (app, bed) => {
    let calls = 0
    const open = (own: App) => {
      const execute = () => (calls++, sleep(own.world, 1_000).then(() => 'booked'))
      return turnsOf(
        new Althing(own.store, quiet(own)),
        { ...tool({ inputSchema, execute }), ...fields },
        options,
      )
    }
    const first = bed.spawn('first', async (own) => void (await open(own).start(null, { id: 'a' })))
    while (calls === 0) await sleep(app.world, 10)
    first.crash()
    expect([await open(app).result('a'), calls]).toEqual(expected)
  }),
)

test('calls that share an id each run at most once', () =>
  scene(async ({ althing }) => {
    const rounds: number[] = []
    const book = tool({
      inputSchema,
      replay: 'never',
      execute: (_, { messages }) => rounds.push(messages.length),
    })
    const model = modelOf((request) =>
      roundOf(request) < 2
        ? [call('c', 'book'), finish('tool-calls')]
        : [...text(`${heardIn(request).length}`), finish()],
    )
    expect(await turnsOf(althing, book, {}, model).run(null)).toBe('2')
    expect(rounds).toEqual([...new Set(rounds)])
  }, true))

test('replay: never leaves the retries of a call that throws', () =>
  scene(async ({ althing }) => {
    let calls = 0
    const execute = async () => (++calls < 3 ? await Promise.reject(new Error('busy')) : 'booked')
    expect(await turnsOf(althing, tool({ inputSchema, replay: 'never', execute }), retried).run(null)).toBe(
      '["booked"]',
    )
  }))

test('a call that outlasts a serverless call is reported, and keeps its compensation', () =>
  simulate(async (app) => {
    const { althing } = clientOn({ store: app.store, world: quiet(app) }, 'althing', { serverless: {} })
    const counts = { calls: 0, undone: 0 }
    const book = tool({
      inputSchema,
      replay: 'never',
      execute: (_, { abortSignal }) => (
        counts.calls++, untilAborted(new Promise<string>(() => {}), abortSignal)
      ),
    })
    let heard = ''
    const turns = althing.workflows.open('turn', async (workflow) => {
      const toolSteps = { book: { compensate: () => void counts.undone++ } }
      const settings = durable(
        workflow,
        { model: callingModel(call('c', 'book')), tools: { book } },
        { toolSteps },
      )
      heard = await streamText({ ...settings, prompt: 'hi', stopWhen: isStepCount(5) }).text
      await workflow.waitFor('more')
    })
    await turns.start(null, { id: 'a' })
    for (let calls = 0; calls < 3; calls++) await althing.work({ timeout: '10s' })
    await turns.cancel('a')
    await althing.work({ timeout: '10s' })
    expect([heard, counts]).toEqual([inDoubt, { calls: 1, undone: 1 }])
  }))
