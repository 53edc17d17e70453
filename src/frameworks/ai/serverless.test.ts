import { streamText, type UIMessageChunk } from 'ai'
import { expect, test } from 'vitest'
import { clientOn } from '../../blocks/althing.ts'
import { type App, simulate } from '../../core/block/test-bed.test-support.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import { durableStream } from './durable-stream.ts'
import { finish, modelOf, text } from './turn-scene.test-support.ts'

/** Turns whose model never answers the prompt `Think`, and answers nothing while `provider.isDown`. */
function silentScene({ store, world }: App) {
  const quiet = { ...world, logger: { log() {} } }
  const { althing } = clientOn({ store, world: quiet }, 'althing', { serverless: {} })
  const provider = { isDown: false, unanswered: 0 }
  const model = modelOf(() => [...text('Hello'), finish()])
  const answer = model.doStream.bind(model)
  model.doStream = (request) => {
    if (!provider.isDown && !JSON.stringify(request.prompt).includes('Think')) return answer(request)
    provider.unanswered += 1
    return untilAborted(new Promise<never>(() => {}), request.abortSignal)
  }
  const output = (id: string) => althing.bus.live<UIMessageChunk>(`answer/${id}`)
  const turns = althing.workflows.open(
    'turn',
    (workflow, prompt: string) =>
      durableStream(workflow, { live: output(workflow.id), onError: String }, (durable) =>
        streamText({ ...durable({ model }), prompt }).toUIMessageStream(),
      ),
    { output },
  )
  return {
    provider,
    turns,
    work: () => althing.work({ timeout: '10s' }),
    stateOf: async (id: string) => (await turns.status(id)).runState,
    lastChunkOf: async (id: string) => (await output(id).read())?.chunks.at(-1),
  }
}

test('a provider that answers nothing parks the turn after three calls, which is retried ever more slowly', () =>
  simulate(async (app) => {
    const { provider, turns, work, stateOf, lastChunkOf } = silentScene(app)
    provider.isDown = true
    await turns.start('Hi', { id: 'a' })
    await work()
    expect(await lastChunkOf('a')).toMatchObject({ type: 'data-retry', data: { kind: 'outage' } })
    for (let calls = 0; calls < 4; calls++) await work()
    expect([provider.unanswered, await stateOf('a')]).toEqual([3, 'parked'])
    expect(JSON.stringify(await lastChunkOf('a'))).toContain('the model sent nothing')

    const minutes: number[] = []
    for (let retries = 0; retries < 3; retries++) {
      const waitMs = ((await work()).nextDueMs ?? 0) - app.world.clock.wallMs()
      minutes.push(Math.round(waitMs / 60_000))
      await pause(app.world, Math.ceil(waitMs))
      provider.isDown = retries < 2
      await work()
    }
    expect([minutes, provider.unanswered, await stateOf('a')]).toEqual([[5, 10, 20], 5, 'completed'])
  }))

test('a request that gets no answer while others do is stopped after three calls', () =>
  simulate(async (app) => {
    const { provider, turns, work, stateOf, lastChunkOf } = silentScene(app)
    await turns.start('Think', { id: 'a' })
    for (let calls = 0; calls < 5; calls++)
      await Promise.all([work(), pause(app.world, 2_000).then(() => turns.start('Hi'))])
    await work()
    expect([provider.unanswered, await stateOf('a'), await work()]).toEqual([
      3,
      'parked',
      { nextDueMs: undefined },
    ])
    expect(await lastChunkOf('a')).toMatchObject({
      type: 'error',
      errorText: expect.stringContaining('raise the timeout of work()'),
    })
  }))

test('a provider that recovers during the third call does not stop the turn', () =>
  simulate(async (app) => {
    const { provider, turns, work, stateOf } = silentScene(app)
    provider.isDown = true
    await turns.start('Hi', { id: 'a' })
    for (let calls = 0; calls < 2; calls++) await work()
    const recover = () => ((provider.isDown = false), turns.start('Hi'))
    await Promise.all([work(), pause(app.world, 2_000).then(recover)])
    await pause(app.world, 310_000)
    await work()
    expect(await stateOf('a')).toBe('completed')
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
  { does: 'began a little late', beforeMs: 600, replyMs: [8_500], calls: 2, runState: 'completed' },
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
