import { describe, expect, expectTypeOf, test } from 'vitest'
import { putJson } from '../../../core/block/key-operations.ts'
import {
  eventually,
  failureOf,
  keysUnder,
  overriding,
  simulate,
  sleep,
  withBed,
} from '../../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { QueueService } from '../../queues/queue-service.ts'
import { BusService } from '../bus.ts'
import { livePrefix } from '../bus-keys.ts'
import type { LiveEvent, LiveOutput, LiveOwner } from './live-types.ts'

async function collect(events: AsyncIterable<LiveEvent>, into: LiveEvent[] = []): Promise<LiveEvent[]> {
  for await (const event of events) into.push(event)
  return into
}

const brief = (events: readonly LiveEvent[]) =>
  events.map((event) => (event.type === 'chunk' ? event.data : `<${event.type}>`))
const stale = { code: 'stale-token' }
const expired = { type: 'end', id: 'end', error: 'expired' }

/** Starts an attempt at stream `a` that has stored `old`, and stays open until `finish`. */
async function begin(bus: BusService, owner: LiveOwner) {
  const [started, done] = [Promise.withResolvers<LiveOutput>(), Promise.withResolvers<void>()]
  const failure = failureOf(
    bus.live('a').produce(owner, (output) => {
      started.resolve(output)
      return done.promise
    }),
  )
  const output = await started.promise
  output.write('old')
  await output.flush()
  const finish = () => {
    done.resolve()
    return failure
  }
  return { output, finish }
}

describe('a live stream', () => {
  test('reaches another process, which can resume after any event', async () => {
    await withBed(async (app, bed) => {
      await using bus = new BusService(app)
      const chunks = Array.from({ length: 12 }, (_, index) => `${index}\n`.padEnd(100, '字'))
      const following = collect(bus.live('a').follow())
      let isDone = false
      bed.spawn('writer', async (other) => {
        await new BusService(other).live('a').produce({}, async ({ write, flush }) => {
          for (const [index, chunk] of chunks.entries()) {
            write(chunk)
            if (index % 3 === 0) await flush()
          }
        })
        isDone = true
      })
      const events = await following
      expect(brief(events)).toEqual([...chunks, '<end>'])
      for (const [index, { id }] of events.entries())
        expect(await collect(bus.live('a').follow({ after: id }))).toEqual(events.slice(index + 1))
      expect(await bus.live('a').read()).toEqual({
        state: 'ended',
        attempt: 1,
        chunks,
        id: events.at(-2)?.id,
      })
      await eventually(app.world, () => expect(isDone).toBe(true))
    })
  })

  test('marks the retry of a job, and refuses the attempt that is over', async () => {
    await withBed(async (app) => {
      await using bus = new BusService(app)
      await using queues = new QueueService(app)
      const events: LiveEvent[] = []
      const following = collect(bus.live('a').follow(), events)
      const queue = queues.open('answers', { backoff: { first: 10 } })
      let late: unknown
      let first: LiveOwner | undefined
      queue.process(async (job) => {
        if (first !== undefined) {
          await eventually(app.world, () => expect(events).toHaveLength(2))
          late = await failureOf(bus.live('a').produce(first, () => {}))
        }
        first = { fence: job.fence }
        await bus.live('a').produce(job, ({ write }) => {
          write(`attempt ${job.attempt}`)
          if (job.attempt === 1) throw new Error('the model is down')
        })
      })
      await queue.add(1)
      expect(brief(await following)).toEqual(['attempt 1', '<interrupted>', '<reset>', 'attempt 2', '<end>'])
      expect(late).toMatchObject(stale)
      expect(await collect(bus.live('a').follow({ after: events[0]?.id }))).toEqual(events.slice(2))
      expect(await collect(bus.live('a').follow())).toEqual(events.slice(3))
    })
  })

  test('fences a replaced writer, and one that starts with an older token', async () => {
    await withBed(async (app) => {
      await using bus = new BusService(app)
      const old = await begin(bus, { token: 1 })
      await bus.live('a').produce({ token: 2 }, ({ write }) => write('new'))
      // On a slow machine the writer has heard of it by now, and refuses the write itself.
      const writeLate = async () => {
        old.output.write('late')
        await old.output.flush()
      }
      await expect(writeLate()).rejects.toMatchObject(stale)
      expect(old.output.signal.reason).toMatchObject(stale)
      expect(await old.finish()).toMatchObject(stale)
      await expect(bus.live('a').produce({ token: 1 }, () => {})).rejects.toMatchObject(stale)
      expect(await bus.live('a').read()).toMatchObject({ attempt: 2, chunks: ['new'] })
    })
  })

  test('is not ended by an owner that was aborted or lost its fence', async () => {
    await simulate(async (app) => {
      await using bus = new BusService(app)
      const owner = new AbortController()
      const aborted = await begin(bus, { lost: owner.signal })
      owner.abort('moved')
      expect(await aborted.finish()).toBe('moved')
      expect(await bus.live('a').read()).toMatchObject({ state: 'interrupted' })
      const { revision } = await app.store.txn({ then: [putJson('lock', 0)] })
      const fenced = await begin(bus, { fence: { key: 'lock', token: revision } })
      await app.store.txn({ then: [{ op: 'delete', key: 'lock' }] })
      expect(await fenced.finish()).toMatchObject(stale)
      expect(await bus.live('a').read()).toMatchObject({ state: 'open' })
    })
  })

  test('can be ended from outside: before, during and after an attempt', async () => {
    await withBed(async (app) => {
      await using bus = new BusService(app)
      const live = bus.live('a')
      expect([await live.end({ error: 'no' }), await live.end()]).toEqual([true, false])
      expect(await collect(live.follow())).toEqual([{ type: 'end', id: 'end', error: 'no' }])
      const running = await begin(bus, {})
      await live.end({ error: 'cancelled' })
      expect(await running.finish()).toMatchObject(stale)
      expect(await live.read()).toMatchObject({ chunks: ['old'], error: 'cancelled' })
      await live.produce({}, ({ write }) => write('new'), { end: false })
      expect(await live.end()).toBe(true)
      expect(brief(await collect(live.follow()))).toEqual(['new', '<end>'])
    })
  })

  test('outlasts its retention while a silent producer runs, and then leaves no key', async () => {
    await simulate(async (app) => {
      await using bus = new BusService(app)
      const live = bus.live('a', { retention: '10s' })
      const following = collect(live.follow())
      const work = async ({ write }: LiveOutput) => {
        write('x'.repeat(1_000))
        await sleep(app.world, 62_000)
        write('y')
      }
      await live.produce({}, work, { end: false })
      await sleep(app.world, 9_500)
      expect(await keysUnder(app.store, livePrefix)).toHaveLength(2)
      const events = await following
      expect(events.slice(1)).toMatchObject([{ data: 'y' }, expired])
      expect(await keysUnder(app.store, livePrefix)).toEqual([])
      expect(await collect(live.follow({ after: events[0]?.id }))).toEqual([expired])
    })
  })

  test('starts an attempt and stores a batch once when the reply is lost', async () => {
    await simulate(async (app) => {
      let losses = 1
      const txn: Store['txn'] = async (request) => {
        const reply = await app.store.txn(request)
        if (request.compare !== undefined && losses-- > 0)
          throw new AlthingError('timeout', 'lost', { outcome: 'unknown' })
        return reply
      }
      await using bus = new BusService({ ...app, store: overriding(app.store, { txn }) })
      const { output, finish } = await begin(bus, {})
      losses = 1
      output.write('once')
      expect(await finish()).toBeUndefined()
      expect(await bus.live('a').read()).toMatchObject({ attempt: 1, chunks: ['old', 'once'] })
    })
  })

  test('shares one watch and 1,000 writes a second among all streams', async () => {
    await simulate(async (app) => {
      const counts = { puts: 0, watches: 0 }
      const store = overriding(app.store, {
        txn(request) {
          counts.puts += request.then?.filter(({ op }) => op === 'put').length ?? 0
          return app.store.txn(request)
        },
        watch(request) {
          counts.watches += 1
          return app.store.watch(request)
        },
      })
      await using bus = new BusService({ ...app, store })
      const turn = async (_: unknown, index: number) => {
        const following = collect(bus.live(`${index}`).follow())
        await bus.live(`${index}`).produce({}, async ({ write }) => {
          for (let token = 0; token < 40; token++) await sleep(app.world, 25).then(() => write('x'))
        })
        expect(await following).toHaveLength(41)
      }
      await Promise.all(Array.from({ length: 200 }, turn))
      expect(counts.watches).toBe(1)
      expect(counts.puts).toBeLessThan(1_000 + 3 * 200)
    })
  })

  test('takes chunks up to the limit, and refuses bad input', async () => {
    await withBed(async (app) => {
      await using bus = new BusService(app)
      const chunks = [3, 2, 1, 4, 2, 2].map((less) => 'x'.repeat(128 * 1024 - less))
      chunks.push('😀"'.repeat(200_000), 'x'.repeat(2 * 1024 * 1024 - 2), 'small')
      const late = await bus.live<unknown>('a').produce({}, ({ write }) => {
        for (const chunk of chunks) write(chunk)
        expect(() => write(`${chunks[7]}x`)).toThrow('the limit is 2097152')
        expect(() => write(undefined)).toThrow('a JSON value')
        return write
      })
      expect(() => late('x')).toThrow('closed')
      expect((await bus.live('a').read())?.chunks).toEqual(chunks)
      expect(() => bus.live('')).toThrow('name')
      expect(() => bus.live('a', { retention: 5 })).toThrow('retention')
      expect(() => bus.live('a').follow({ after: '7' })).toThrow('after')
    })
  })

  test('stops following quietly on a signal, and with an error on close', async () => {
    await simulate(async (app) => {
      const bus = new BusService(app)
      const leaving = new AbortController()
      const left = collect(bus.live('a').follow({ signal: leaving.signal }))
      const closed = failureOf(collect(bus.live('a').follow()))
      await sleep(app.world, 5_000)
      leaving.abort()
      expect(await left).toEqual([])
      await bus.close()
      expect(await closed).toMatchObject({ code: 'closed' })
    })
  })

  test('reads the first stored format', async () => {
    await simulate(async (app) => {
      await using bus = new BusService(app)
      const id = '0123456789abcdef'
      const head = { id, attempt: 2, token: 7, state: 'ended', start: 2, chunks: ['c'] }
      const page = putJson(`/althing/bus/live/pages/${id}/0000000000000002`, { start: 0, chunks: ['a', 'b'] })
      await app.store.txn({ then: [putJson('/althing/bus/live/heads/turn%2F1', head), page] })
      expect(brief(await collect(bus.live('turn/1').follow({ after: `${id}.1` })))).toEqual([
        'b',
        'c',
        '<end>',
      ])
    })
  })
})

test('a silent attempt goes on until its stream is ended, and then stops within a second', async () => {
  await simulate(async (app) => {
    const bus = new BusService(app)
    for (const silentMs of [0, 5_000]) {
      const { output, finish } = await begin(bus, {})
      await sleep(app.world, silentMs)
      expect(output.signal.aborted).toBe(false)
      await bus.live('a').end({ error: 'stopped' })
      await sleep(app.world, 1_000)
      expect([output.signal.reason, await finish()]).toMatchObject([stale, stale])
    }
  })
})

test('with end: false, the work may end its stream and go on, but an error stops it', () =>
  simulate(async (app) => {
    const live = new BusService(app).live('a')
    const produce = (error?: string) =>
      live.produce({}, () => live.end({ error }).then(() => sleep(app.world, 5_000)), { end: false })
    await produce()
    await expect(produce('stopped')).rejects.toMatchObject(stale)
    // Frameworks pass further arguments to a route handler.
    expectTypeOf(live.sse.bind(live)).toExtend<(request: never, response: never, next: number) => unknown>()
    expectTypeOf(live.response.bind(live)).toExtend<(request: never, next: number) => unknown>()
  }))
