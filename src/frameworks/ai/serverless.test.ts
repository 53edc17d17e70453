import { streamText, type UIMessageChunk } from 'ai'
import { expect, test } from 'vitest'
import { clientOn } from '../../blocks/althing.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import { durableStream } from './durable-stream.ts'
import { finish, modelOf, text } from './turn-scene.test-support.ts'

test('a turn outlasts a provider that sends nothing for six calls of work()', () =>
  simulate(async ({ store, world }) => {
    const { althing } = clientOn({ store, world }, 'althing', { serverless: {} })
    const model = modelOf(() => [...text('Hello'), finish()])
    const answer = model.doStream.bind(model)
    let requests = 0
    model.doStream = (request) =>
      ++requests > 6 ? answer(request) : untilAborted(new Promise<never>(() => {}), request.abortSignal)
    const output = (id: string) => althing.bus.live<UIMessageChunk>(`answer/${id}`)
    const turns = althing.workflows.open(
      'turn',
      (workflow) =>
        durableStream(workflow, { live: output(workflow.id) }, (durable) =>
          streamText({ ...durable({ model }), prompt: 'Hi' }).toUIMessageStream(),
        ),
      { output },
    )
    await turns.start(undefined, { id: 'a' })
    for (let calls = 0; calls < 8; calls++) await althing.work({ timeout: '10s' })
    expect([requests, (await turns.status('a')).runState]).toEqual([7, 'completed'])
  }))

test.each([
  { does: 'outlasts a call of work()', beforeMs: 0, replyMs: [20_000], calls: 1, runState: 'parked' },
  { does: 'began late and never fits', beforeMs: 2_000, replyMs: [20_000], calls: 2, runState: 'parked' },
  {
    does: 'began late and fits next time',
    beforeMs: 2_000,
    replyMs: [8_000],
    calls: 2,
    runState: 'completed',
  },
  { does: 'stalls once', beforeMs: 0, replyMs: [Infinity, 1_000], calls: 2, runState: 'completed' },
])('a reply that $does is paid for $calls times', ({ beforeMs, replyMs, calls, runState }) =>
  simulate(async ({ store, world }) => {
    const { althing } = clientOn({ store, world: { ...world, logger: { log() {} } } }, 'althing', {
      serverless: {},
    })
    const model = modelOf(async function* ({ abortSignal }) {
      const ms = replyMs[model.doStreamCalls.length - 1] ?? (replyMs[0] as number)
      yield* text('Once').slice(0, 2)
      if (ms === Infinity) await new Promise(() => {})
      for (let at = 0; at < ms && abortSignal?.aborted !== true; at += 500)
        yield await pause(world, 500).then(() => ({ type: 'text-delta', id: 't', delta: '.' }) as const)
      yield* [...text().slice(1), finish()]
    })
    const output = (id: string) => althing.bus.live<UIMessageChunk>(`answer/${id}`)
    const turns = althing.workflows.open(
      'turn',
      async (workflow) => {
        await workflow.step('prepare', () => pause(world, beforeMs))
        await durableStream(workflow, { live: output(workflow.id), onError: String }, (durable) =>
          streamText({ ...durable({ model }), prompt: 'Hi' }).toUIMessageStream(),
        )
      },
      { output },
    )
    await turns.start(undefined, { id: 'a' })
    for (let call = 0; call < 5; call++) await althing.work({ timeout: '10s' })
    expect([model.doStreamCalls.length, (await turns.status('a')).runState]).toEqual([calls, runState])
    const told = JSON.stringify((await output('a').read())?.chunks.at(-1))
    expect(told.includes('raise the timeout of work()')).toBe(runState === 'parked')
  }),
)
