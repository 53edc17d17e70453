import { expect, test } from 'vitest'
import { prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import {
  aborted,
  failureOf,
  overriding,
  simulate,
  sleep,
  withBed,
} from '../../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { Althing } from '../../althing.ts'
import { BusService } from '../bus.ts'
import { livePrefix } from '../bus-keys.ts'
import type { LiveStream } from './live-stream.ts'
import type { LiveOwner } from './live-types.ts'
import { UiMessageEncoder } from './ui-message-encoder.ts'

const stale = { code: 'stale-token' }
const add = (live: LiveStream, owner: LiveOwner, text: string, append: true | string = true) =>
  live.produce(owner, ({ write }) => write(text), { append })
const chunksOf = async (live: LiveStream) => (await live.read())?.chunks

async function shown(live: LiveStream) {
  const view = { chunks: [] as string[], resets: 0 }
  for await (const event of live.follow()) {
    if (event.type === 'reset') Object.assign(view, { chunks: [], resets: view.resets + 1 })
    if (event.type === 'chunk') view.chunks.push(event.data)
  }
  return view
}

test('steps continue one stream, also in parallel, and a repeat replaces only its own parts', async () => {
  await withBed(async ({ store, world }) => {
    await using althing = new Althing(store, world)
    const live = althing.bus.live('a')
    const large = 'x'.repeat(1_100_000)
    const following = shown(live)
    await althing.workflows
      .open('turn', async (saga) => {
        await saga.step('large', (step) => add(live, step, large))
        await Promise.all(
          ['a', 'b'].map((name) => saga.step(name, (step) => add(live, step, name), { attempts: 1 })),
        )
        await saga.step('twice', async (step) => {
          for (const name of ['c', 'd']) await add(live, step, name + step.attempt)
          if (step.attempt === 1) throw new Error('after its output')
        })
        await saga.step('end', () => live.end())
      })
      .run(undefined)
    expect(await following).toEqual({ chunks: [large, 'a', 'b', 'c2', 'd2'], resets: 1 })
  })
})

test('a repeated job replaces its part, and may end the stream again', async () => {
  await simulate(async ({ store, world }) => {
    await using althing = new Althing(store, world)
    const [live, queue] = [
      althing.bus.live('a'),
      althing.queues.open<string>('q', { backoff: { first: 10 } }),
    ]
    queue.process(async (job) => {
      await live.produce(job, ({ write }) => write(job.data + job.attempt), {
        append: true,
        end: job.data === 'b',
      })
      if (job.attempt === 1) throw new Error('after its output')
    })
    for (const name of ['a', 'b']) await queue.add(name, { key: 'same' }).then(() => sleep(world, 3_000))
    expect(await live.read()).toMatchObject({ state: 'ended', chunks: ['a2', 'b2'] })
  })
})

test('an unfinished part is dropped, and a former owner or an ended stream takes no more', async () => {
  await simulate(async (app) => {
    const [live, elsewhere] = [new BusService(app).live('a'), new BusService(app).live('a')]
    await add(live, { token: 5 }, 'one', 'first')
    const hanging = failureOf(
      elsewhere.produce(
        {},
        async ({ write, signal }) => {
          write('half')
          await aborted(signal)
        },
        { append: true },
      ),
    )
    await sleep(app.world, 1_000)
    await add(live, { token: 1 }, 'two')
    expect(await hanging).toMatchObject(stale)
    await expect(add(live, { token: 4 }, 'late', 'first')).rejects.toMatchObject(stale)
    await add(live, { token: 6 }, 'again', 'first')
    await live.end({ error: 'stopped' })
    await expect(add(live, {}, 'late')).rejects.toMatchObject(stale)
    await expect(add(live, {}, 'late', 7 as never)).rejects.toThrow('the name of the part')
    expect(await chunksOf(live)).toEqual(['two', 'again'])
  })
})

test('lost replies repeat no part, and an end during a replacement holds', async () => {
  await simulate(async (app) => {
    let [writes, ends] = [0, false]
    const txn: Store['txn'] = async (request) => {
      if (ends && request.compare) await new BusService(app).live('a').end({ error: 'stopped' })
      const reply = await app.store.txn(request)
      if (request.compare && reply.succeeded && ++writes < 20)
        throw new AlthingError('timeout', 'lost', { outcome: 'unknown' })
      return reply
    }
    const live = new BusService({ ...app, store: overriding(app.store, { txn }) }).live('a')
    for (const name of ['a', 'b', 'b']) await add(live, {}, name, name)
    ends = true
    await expect(add(live, {}, 'late', 'b')).rejects.toMatchObject(stale)
    expect(await live.read()).toMatchObject({ attempt: 3, chunks: ['a', 'b'], error: 'stopped' })
  })
})

test('erase leaves no chunk of any attempt, and spares other streams', async () => {
  await simulate(async (app) => {
    const bus = new BusService(app)
    const live = bus.live('a')
    await live.erase()
    const following = shown(live)
    for (const name of ['a', 'b', 'b', 'c', 'a'])
      await add(live, {}, 'secret'.repeat(name === 'b' ? 30_000 : 200), name)
    await add(bus.live('ab'), {}, 'other')
    await live.erase()
    const { kvs } = await app.store.range(prefixRange(livePrefix))
    expect(kvs.filter(({ value }) => textFromBytes(value).includes('secret')).map(({ key }) => key)).toEqual(
      [],
    )
    expect([(await following).chunks, await chunksOf(bus.live('ab'))]).toEqual([[], ['other']])
    await expect(add(live, {}, 'late')).rejects.toMatchObject(stale)
  })
})

test('continues a stored stream with parts and a large chunk', async () => {
  await simulate(async (app) => {
    const id = '0123456789abcdef'
    const parts = [
      { name: 'ypeBEsobvcr6wjGz', run: '1', token: 0, start: 0 },
      { name: '', run: '', step: '0123456789ab.1.0123456789ab', token: 0, start: 1 },
      { name: '', run: '', token: 0, start: 2 },
    ]
    const sample = {
      'heads/a': {
        id,
        attempt: 3,
        token: 0,
        state: 'open',
        writer: 'fedcba9876543210',
        start: 2,
        chunks: ['half'],
      },
      [`pages/${id}/0000000000000001`]: { start: 0, chunks: ['old'] },
      [`pages/${id}/large/1/0000000000000000`]: '"lar',
      [`pages/${id}/large/1/0000000000098304`]: 'ge"',
      [`pages/${id}/index`]: { parts },
    }
    await app.store.txn({
      then: Object.entries(sample).map(([key, value]) => putJson(`/althing/bus/live/${key}`, value)),
    })
    const live = new BusService(app).live('a')
    await add(live, {}, 'new', 'a')
    expect(await chunksOf(live)).toEqual(['large', 'new'])
  })
})

test.each([
  ['one message', 'start-step a finish start-step b finish END', 'start start-step a start-step b finish'],
  [
    'a repeated model call',
    'start-step a start-step b RESET start-step a start-step c END',
    'start start-step a start-step b reset-step c finish',
  ],
  [
    'a repeated tool call',
    'start-step a b RESET start-step a c END',
    'start start-step a b reset-step a c finish',
  ],
  ['a shorter repeat', 'a b RESET a END', 'start a b reset-step a finish'],
  [
    'a repeat of two steps',
    'start-step a start-step b RESET start-step c END',
    'start start-step a start-step b error',
  ],
  ['a response that is cut off', 'start a', 'start a error'],
])('the format of the ai package shows %s', (_, events, sent) => {
  const encoder = new UiMessageEncoder('a')
  const lines = events.split(' ').map((type) => {
    if (type === 'RESET') return encoder.encode({ type: 'reset', id: '', attempt: 2 })
    return encoder.encode(
      type === 'END' ? { type: 'end', id: '' } : { type: 'chunk', id: '', data: { type } },
    )
  })
  expect((lines.join('') + encoder.close()).match(/(?<="type":")[^"]+/g)?.join(' ')).toBe(sent)
})

test('the format of the ai package sends the metadata of a model call that is not the last', () => {
  const data = { type: 'finish', messageMetadata: { tokens: 7 } }
  expect(new UiMessageEncoder('a').encode({ type: 'chunk', id: '', data })).toContain(
    '{"type":"message-metadata","messageMetadata":{"tokens":7}}',
  )
})

test('a restarted workflow reopens the stream that its rollback ended', async () => {
  await simulate(async ({ store, world }) => {
    await using althing = new Althing(store, world)
    const live = althing.bus.live('a')
    let runs = 0
    const turn = althing.workflows.open('turn', async (saga) => {
      await saga.step('open', (step) => live.produce(step, () => {}, { end: false }), {
        compensate: () => live.end({ error: 'stopped' }),
      })
      await saga.step('answer', (step) => add(live, step, `run ${++runs}`))
      if (runs === 1) throw reject('the model is down')
    })
    await expect(turn.run(null, { id: '1' })).rejects.toThrow('the model is down')
    await turn.restart('1')
    await turn.result('1')
    expect(await chunksOf(live)).toEqual(['run 2'])
  })
})

test.each(['running', 'completed'])(
  'a restart of a %s workflow replaces the parts from its step on',
  async (state) => {
    await simulate(async ({ store, world }) => {
      await using althing = new Althing(store, world)
      const live = althing.bus.live('a')
      const steps: LiveOwner[] = []
      let run = 1
      const report = althing.workflows.open('report', async (saga, isContinued: boolean): Promise<void> => {
        for (const name of isContinued ? ['d'] : ['a', 'b', 'c'])
          await saga.step(name, (step) => {
            steps.push({ ...step, signal: undefined })
            return add(live, step, name + run)
          })
        if (run === 4 && !isContinued) return await saga.continueAsNew(true)
        if (state === 'running') await saga.waitFor('approval')
        await saga.step('end', () => live.end())
      })
      await add(live, {}, 'other')
      await report.start(false, { id: '1' })
      await sleep(world, 3_000)
      for (const [step, text] of [
        ['c', 'a1 b1 c2'],
        ['b', 'a1 b3 c3'],
        ['c', 'a1 b3 c4 d4'],
      ] as const) {
        run += 1
        await report.restart('1', { step })
        await sleep(world, 3_000)
        for (const late of [steps[2] as LiveOwner, ...(state === 'completed' ? steps.slice(-1) : [])])
          await expect(add(live, late, 'late')).rejects.toMatchObject(stale)
        expect((await chunksOf(live))?.join(' ')).toBe(`other ${text}`)
      }
    })
  },
)

test.each(['job', 'call', 'step'] as const)(
  'the retry of a %s cannot undo an erasure, but a new workflow can use the name',
  async (kind) => {
    await simulate(async ({ store, world }) => {
      await using althing = new Althing(store, world)
      const live = althing.bus.live('a')
      let attempts = 0
      const work = (owner: LiveOwner, text: string) => {
        attempts += 1
        return live.produce(owner, async ({ write, signal }) => {
          write(text)
          if (attempts === 1) await aborted(signal)
        })
      }
      const report = althing.workflows.open('report', (saga, text: string) =>
        saga.step('write', (step) => work(step, text)),
      )
      if (kind === 'step') await report.start('secret')
      else if (kind === 'job') {
        althing.queues.open('q').process((job) => work(job, 'secret'))
        await althing.queues.open('q').add(null)
      } else void work({ token: 1 }, 'secret').catch(() => failureOf(work({ token: 1 }, 'secret')))
      await sleep(world, 2_000)
      await live.erase()
      await sleep(world, 10_000)
      expect(attempts).toBeGreaterThan(1)
      expect(await live.read()).toMatchObject({ chunks: [], error: 'erased' })
      await report.run('new')
      expect(await chunksOf(live)).toEqual(['new'])
    })
  },
)

test('only a stored erasure refuses a new attempt, not an end with the same error', async () => {
  await simulate(async (app) => {
    const bus = new BusService(app)
    const head = { id: '0123456789abcdef', attempt: 1, token: 0, state: 'ended', start: 0, chunks: [] }
    await app.store.txn({
      then: [putJson('/althing/bus/live/heads/a', { ...head, error: 'erased', erasedMs: 1 })],
    })
    await expect(bus.live('a').produce({}, () => 1)).rejects.toThrow('was erased')
    await bus.live('b').end({ error: 'erased' })
    expect(await bus.live('b').produce({}, () => 1)).toBe(1)
  })
})
