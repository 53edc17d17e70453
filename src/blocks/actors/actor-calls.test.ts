import { channel } from 'node:diagnostics_channel'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { prefixRange, textFromBytes } from '../../core/base/bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { addSampler, type TracedOperation, traceOperation } from '../../core/contracts/tracing.ts'
import { putJson } from '../../core/block/key-operations.ts'
import {
  eventually,
  failureOf,
  keysUnder,
  overriding,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { actorLimits } from './actor-parts.ts'
import { ActorService } from './actor-service.ts'
import { type Counter, type Counters, idsOf, openCounters, spawnHost } from './actors.test-support.ts'

describe('bad input', () => {
  test.each([
    [{ state: 1 }, 'state'],
    [{ state: { 'a/b': 1 } }, 'a part'],
    [{ state: { at: /a/ } }, 'a value in state.at'],
    [{ methods: { get: 1 } }, 'methods.get'],
    [{ prefix: '/althing/locks/' }, 'prefix'],
    [{ partitions: 0 }, 'partitions'],
    [{ watched: ['nothing'] }, 'watched'],
    [{ timeout: '2d' }, 'timeout'],
    [{ readOnly: ['nothing'] }, 'readOnly'],
    [{ attempts: 0 }, 'attempts'],
    [{ targets: ['mail'] }, 'targets'],
    [{ version: 2 }, 'migrate'],
    [{ idle: '1s' }, 'idle'],
    [{ retry: { attempts: 1 } }, 'retry'],
  ])('open refuses %j', async (options, field) => {
    await simulate(async (app) => {
      const open = async () =>
        new ActorService(app).open('a', { state: {}, methods: {}, ...(options as object) })
      await expect(open()).rejects.toMatchObject({ code: 'invalid-argument', details: { field } })
    })
  })

  test('calls and hosts name the field', async () => {
    await simulate(async (app, bed) => {
      await spawnHost(bed, 'host')
      const counters = openCounters(app)
      const attempts: [string, () => Promise<unknown>][] = [
        ['id', () => counters.call('a\tb', 'get')],
        ['id', () => counters.call(7 as never, 'get')],
        ['method', () => counters.call('a', 'toString' as never)],
        ['input', () => counters.call('a', 'add', Number.NaN)],
        ['key', () => counters.call('a', 'get', undefined, { key: '' })],
        ['timeout', () => counters.call('a', 'get', undefined, { timeout: 60_001 })],
        ['advertise', () => counters.host({ listen: '0.0.0.0:0' })],
        ['ttl', () => counters.host({ ttl: 1 })],
        ['linger', () => counters.host({ linger: '2s' })],
        ['maxAwake', () => counters.host({ maxAwake: 0 })],
      ]
      for (const [field, attempt] of attempts)
        await expect(attempt()).rejects.toMatchObject({ code: 'invalid-argument', details: { field } })
    })
  })

  test('the state cannot change behind the store’s back', async () => {
    await simulate(async (app) => {
      let kept: Counter | undefined
      const circle: unknown[] = []
      circle.push(circle)
      const mistakes: Record<string, (self: Counter) => unknown> = {
        push: (self) => (self.state.notes as string[]).push('x'),
        assign: (self) => Object.assign(self.state, { count: 1 }),
        nan: (self) => self.set('count', Number.NaN),
        error: (self) => self.set('notes', new Error('a') as never),
        frozen: (self) => self.set('notes', Object.freeze([new Error('a')]) as never),
        hole: (self) => self.set('notes', [undefined] as never),
        circle: (self) => self.set('notes', circle as never),
        part: (self) => self.set('other' as never, 1 as never),
        late: () => kept?.set('count', 1),
      }
      const run = (self: Counter, name: string): void => {
        mistakes[name]?.(self)
        kept = self
      }
      const counters = openCounters(app, { run })
      await counters.host()
      await counters.call('a', 'note', 'first')
      await counters.call('a', 'run', 'nothing')
      for (const name of Object.keys(mistakes))
        expect(await failureOf(counters.call('a', 'run', name)), name).toBeDefined()
      expect([await counters.call('a', 'get'), await counters.call('a', 'notes')]).toEqual([0, ['first']])
    })
  })

  test('a damaged part keeps only its own actor asleep', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app)
      await counters.host()
      const damaged = { op: 'put', key: '/actors/counters/count/a', value: Uint8Array.of(123) } as const
      await app.store.txn({ then: [damaged, putJson('/actors/counters/count/b', 4)] })
      expect(await Promise.allSettled([counters.call('a', 'get'), counters.call('b', 'get')])).toMatchObject([
        { reason: { code: 'corrupt' } },
        { value: 4 },
      ])
    })
  })
})

describe('waiting', () => {
  test('a call without a host says so', async () => {
    await simulate(async (app) => {
      await expect(openCounters(app).call('a', 'get')).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'none',
        message: expect.stringContaining('no process hosts'),
      })
    })
  })

  test('a cycle of calls times out, and leaves its actors usable', async () => {
    await simulate(async (app) => {
      const counters: Counters = openCounters(app, {
        run: (self): unknown =>
          self.id === 'a' ? counters.call('b', 'run') : counters.call('a', 'add', 1, { timeout: 500 }),
      })
      await counters.host()
      await expect(counters.call('a', 'run')).rejects.toMatchObject({
        code: 'timeout',
        message: expect.stringContaining('cycle'),
      })
      expect(await counters.call('a', 'get')).toBe(0)
    })
  })

  test('a method that never ends is given up at its timeout', async () => {
    await simulate(async (app) => {
      let lost: AbortSignal | undefined
      const counters = openCounters(app, {
        timeout: '1m',
        run(self) {
          self.set('count', 1)
          lost = self.lost
          return new Promise(() => {})
        },
      })
      await counters.host()
      await expect(counters.call('a', 'run', '', { timeout: '15s' })).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'unknown',
      })
      expect(await counters.call('a', 'get', undefined, { timeout: 60_000 })).toBe(0)
      expect(lost?.aborted).toBe(true)
    })
  })

  test('a full mailbox refuses calls, and aborted ones do not run', async () => {
    await simulate(async (app) => {
      const gate = Promise.withResolvers<void>()
      const counters = openCounters(app, { run: () => gate.promise })
      await counters.host()
      await counters.call('a', 'get')
      const abort = new AbortController()
      const calls = [
        counters.call('a', 'run'),
        failureOf(counters.call('a', 'add', 0.5, { signal: abort.signal })),
        ...idsOf(actorLimits.maxMailbox - 1).map(() => counters.call('a', 'add', 1)),
      ]
      await expect(counters.call('a', 'get')).rejects.toMatchObject({ code: 'overloaded', outcome: 'none' })
      expect(await counters.call('b', 'get')).toBe(0)
      abort.abort()
      gate.resolve()
      expect((await Promise.all(calls))[1]).toMatchObject({ code: 'aborted' })
      expect(await counters.call('a', 'get')).toBe(actorLimits.maxMailbox - 1)
    })
  })

  test('closing ends the calls that wait', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app)
      const waiting = failureOf(counters.call('a', 'get'))
      await sleep(app.world, 100)
      await counters.close()
      expect(await waiting).toMatchObject({ code: 'closed', outcome: 'none' })
      await expect(counters.host()).rejects.toMatchObject({ code: 'closed' })
    })
  })
})

describe('sleep', () => {
  test('comes after the idle time, and takes the least recently used beyond maxAwake', async () => {
    await simulate(async (app) => {
      const slept: string[] = []
      const counters = openCounters(app, { sleep: ({ id }) => void slept.push(id) })
      const host = await counters.host({ idle: '20s', maxAwake: 2 })
      for (const id of ['a', 'b', 'a', 'c']) {
        await counters.call(id, 'add', 1)
        await sleep(app.world, 2_000)
      }
      await sleep(app.world, 15_000)
      expect(slept).toEqual(['b'])
      await sleep(app.world, 5_000)
      expect([slept, host.awake]).toEqual([['b', 'a', 'c'], 0])
      expect(await counters.call('a', 'get')).toBe(2)
    })
  })

  test('may call the actor that is waking, which still has one copy', async () => {
    await simulate(async (app) => {
      const calls: Promise<unknown>[] = []
      const counters: Counters = openCounters(app, {
        sleep: ({ id }) => void (id === 'a' && calls.push(counters.call('b', 'add', 1))),
      })
      await counters.host({ maxAwake: 1 })
      await counters.call('a', 'get')
      await Promise.all([counters.call('b', 'add', 1), ...calls])
      expect(await counters.call('b', 'get')).toBe(2)
    })
  })

  test('a failed wake fails its calls, and holds tells back in their order', async () => {
    await simulate(async (app) => {
      let isBroken = true
      const counters = openCounters(app, {
        wake: ({ id }) => (id === 'b' && isBroken ? Promise.reject(new Error('no database')) : undefined),
      })
      await counters.host()
      await expect(counters.call('b', 'get')).rejects.toThrow('no database')
      await counters.call('a', 'pass', { to: 'b', notes: ['1', '2'] })
      await sleep(app.world, 2_500)
      isBroken = false
      await counters.call('a', 'pass', { to: 'b', notes: ['3'] })
      await eventually(app.world, async () =>
        expect(await counters.call('b', 'notes')).toEqual(['1', '2', '3']),
      )
    })
  })
})

describe('the store', () => {
  test('gets few transactions under load, none for reads, and a lone write at once', async () => {
    await simulate(async (app) => {
      const { world, store } = app
      let count = 0
      const txn: typeof store.txn = (request, options) => {
        count++
        return store.txn(request, options)
      }
      const counters = openCounters({ ...app, store: overriding(store, { txn }) })
      await counters.host()
      const ids = idsOf(1_000)
      await Promise.all(ids.map((id) => counters.call(id, 'get')))
      count = 0
      await Promise.all(ids.map((id) => counters.call(id, 'get')))
      expect(count).toBe(0)

      const calls: Promise<unknown>[] = []
      for (const id of ids) {
        calls.push(counters.call(id, 'add', 1))
        if (calls.length % 4 === 0) await sleep(world, 1)
      }
      await Promise.all(calls)
      expect(count).toBeLessThan(50)

      await sleep(world, 20)
      for (let round = 0; round < 5; round++) {
        count = 0
        const call = counters.call('actor-1', 'add', 1)
        await sleep(world, 1)
        expect(count).toBe(1)
        await call
      }
    })
  })

  test('is not kept waiting by callers that each wait for their answer', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app)
      await counters.host()
      const timeOf = async (callers: number): Promise<number> => {
        const startMs = app.world.clock.monotonicMs()
        for (let round = 0; round < 200; round++)
          await Promise.all(idsOf(callers).map((id) => counters.call(id, 'add', 1)))
        return app.world.clock.monotonicMs() - startMs
      }
      expect((await timeOf(5)) / (await timeOf(1))).toBeLessThan(1.5)
    })
  })

  test('shows every value of a watched part', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app, { watched: ['count'] })
      await counters.host()
      await Promise.all([1, 1, 1].map((by) => counters.call('a', 'add', by)))
      const values: string[] = []
      for await (const batch of app.store.watch({ ...prefixRange('/actors/'), fromRevision: 1 })) {
        if (batch.kind === 'events')
          for (const event of batch.events)
            if (event.type === 'put') values.push(textFromBytes(event.kv.value))
        if (values.includes('3')) break
      }
      expect(values).toEqual(['1', '2', '3'])
    })
  })

  test('keeps a key for keepKeysFor, and in the end only the parts', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app, {
        keepKeysFor: '1m',
        run: (self) => self.set('count', undefined as never),
      })
      const host = await counters.host()
      await counters.call('a', 'add', 1, { key: 'k' })
      await sleep(app.world, 60_000)
      expect(await counters.call('a', 'add', 1, { key: 'k' })).toBe(1)
      await sleep(app.world, 35_000)
      expect(await counters.call('a', 'add', 1, { key: 'k' })).toBe(2)
      await counters.call('b', 'add', 1)
      await counters.call('b', 'run')
      await host.close()
      await sleep(app.world, 95_000)
      expect(await keysUnder(app.store, '/a')).toEqual([
        '/actors/counters/count/a',
        '/althing/actors/counters/kind',
        '/althing/actors/counters/parts',
      ])
    })
  })
})

test('a call joins the trace that it is made in, also at another host, and starts none', async () => {
  const ended: TracedOperation[] = []
  const context = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), flags: 1 }
  const listen = (message: unknown): void => {
    const operation = message as TracedOperation
    if (operation.outcome === undefined) operation.context = context
    else if (/call|serve/.test(operation.name)) ended.push(operation)
  }
  channel('althing.operations').subscribe(listen)
  onTestFinished(() => channel('althing.operations').unsubscribe(listen))
  await simulate(async (app, bed) => {
    await spawnHost(bed, 'host')
    const counters = openCounters(app)
    await counters.call('a', 'get')
    await traceOperation({ name: 'request' }, () => counters.call('a', 'get'))
  })
  expect(ended).toMatchObject([
    { name: 'althing.actors.serve', remote: context },
    { name: 'althing.actors.call', subject: 'counters', cause: { name: 'request' } },
  ])
})

test('a sampled trace follows 16 tells in a row, and no tell of another call', async () => {
  const context = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), flags: 1 }
  const senders: unknown[] = []
  const hear = (operation: TracedOperation): void => {
    if (operation.outcome === undefined) operation.context = context
    else if (operation.name === 'althing.actors.tell') senders.push(operation.remote)
  }
  await simulate(async (app) => {
    const limit = (end: () => void) => app.world.timers.after(60_000, end)
    onTestFinished(addSampler({ samples: () => false, hear, limit }))
    let steps = 0
    const loops = new ActorService(app).open('loops', {
      state: {},
      methods: {
        step(self, left: number) {
          steps++
          if (left > 0) self.tell(self.id, 'step', left - 1)
        },
      },
    })
    await loops.host()
    await loops.call('plain', 'step', 20)
    await traceOperation({ name: 'request', isSampled: true }, () => loops.call('traced', 'step', 20))
    await sleep(app.world, 10_000)
    expect(steps).toBe(42)
  })
  expect(senders).toMatchObject(Array.from({ length: 16 }, () => context))
})

test('each call of a shared transaction shows its wait for the store', async () => {
  const causes: unknown[] = []
  const listen = (message: unknown): void => {
    const { name, outcome, cause } = message as TracedOperation
    if (name === 'althing.actors.store' && outcome === 'succeeded') causes.push(cause?.cause?.name)
  }
  channel('althing.operations').subscribe(listen)
  onTestFinished(() => channel('althing.operations').unsubscribe(listen))
  await simulate(async (app) => {
    const counters = openCounters(app)
    await counters.host()
    await Promise.all(['a', 'b'].map((name) => traceOperation({ name }, () => counters.call(name, 'add', 1))))
  })
  expect(causes).toEqual(['a', 'b'])
})

test('a host that cannot join again says why, once, and joins when it can', async () => {
  await simulate(async (app) => {
    const log = vi.spyOn(app.world.logger, 'log')
    let isRefused = false
    const store = overriding(app.store, {
      txn: (...given) =>
        isRefused ? Promise.reject(refusal('no-space', 'the store is full')) : app.store.txn(...given),
    })
    const counters = openCounters({ ...app, store })
    await counters.host()
    isRefused = true
    await app.store.txn({ then: [{ op: 'delete', ...prefixRange('/althing/actors/counters/live/') }] })
    await sleep(app.world, 5_000)
    expect(log.mock.calls.filter(([, message]) => message.includes('could not rejoin'))).toMatchObject([
      ['warn', expect.any(String), { error: expect.stringContaining('the store is full') }],
    ])
    isRefused = false
    expect(await counters.call('a', 'add', 1)).toBe(1)
  })
})
