import { describe, expect, test } from 'vitest'
import { byteStringFromBytes } from '../../core/base/bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { Connection } from '../../core/contracts/world.ts'
import {
  type App,
  aborted,
  eventually,
  failureOf,
  overriding,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import {
  type Counters,
  idsOf,
  openCounters,
  spawnHost,
  storedCount,
  untilShared,
} from './actors.test-support.ts'

const unknown = new AlthingError('timeout', 'no answer', { outcome: 'unknown' })

/** Gives the transactions that write counts to `instead`, numbered from 1. */
function onWrites(
  instead: (send: () => Promise<TxnReply>, number: number, request: TxnRequest) => Promise<TxnReply>,
) {
  return (app: App): App => {
    let count = 0
    const txn: App['store']['txn'] = (request, options) => {
      const send = () => app.store.txn(request, options)
      const isWrite = request.then?.some(({ op, key }) => op === 'put' && key.startsWith('/actors/'))
      return isWrite === true ? instead(send, ++count, request) : send()
    }
    return { ...app, store: overriding(app.store, { txn }) }
  }
}

/** Gives each frame that this process sends to a host to `instead`. */
function onFrames(app: App, instead: (frame: Uint8Array, connection: Connection) => void): App {
  const { network } = app.world
  const connect: typeof network.connect = async (address, options) => {
    const connection = await network.connect(address, options)
    return {
      remoteAddress: connection.remoteAddress,
      queuedBytes: 0,
      handle: (handler) => connection.handle(handler),
      close: () => connection.close(),
      send: (frame) => instead(frame, connection),
    }
  }
  return {
    ...app,
    world: { ...app.world, network: { listen: (...args) => network.listen(...args), connect } },
  }
}

describe('a write', () => {
  test('holds back the reads that saw it until it is stored', async () => {
    await simulate(async (app) => {
      const gate = Promise.withResolvers<void>()
      const counters = openCounters(onWrites((send) => gate.promise.then(send))(app))
      await counters.host()
      const seen: number[] = []
      const calls = [counters.call('a', 'add', 1), counters.call('a', 'get'), counters.call('b', 'get')]
      for (const call of calls) void call.then((count) => seen.push(count))
      await sleep(app.world, 1_000)
      expect(seen).toEqual([0])
      gate.resolve()
      expect(await Promise.all(calls)).toEqual([1, 1, 0])
    })
  })

  test('with an unknown outcome counts once, and its late copy changes nothing', async () => {
    await simulate(async (app) => {
      let late: (() => Promise<TxnReply>) | undefined
      let runs = 0
      const change = onWrites(async (send, number) => {
        if (number === 1) late = send
        else if (number === 2) await send()
        else return await send()
        throw unknown
      })
      const counters = openCounters(change(app), { wake: () => void runs++ })
      await counters.host()
      expect([await counters.call('a', 'add', 1), await counters.call('a', 'add', 1)]).toEqual([1, 2])
      await late?.()
      expect([await storedCount(app.store, 'a'), runs]).toEqual([2, 1])
    })
  })

  test('whose host dies before the answer counts once', async () => {
    await simulate(async (app, bed) => {
      const change = onWrites(async (send) => {
        await send()
        app.world.timers.immediate(() => bed.process('first').crash())
        return await new Promise(() => {})
      })
      await spawnHost(bed, 'first', { change })
      const counters = openCounters(app)
      const call = counters.call('a', 'add', 1)
      await eventually(app.world, async () => expect(await storedCount(app.store, 'a')).toBe(1))
      await spawnHost(bed, 'second')
      expect([await call, await counters.call('a', 'get')]).toEqual([1, 1])
    })
  })

  test('of a former owner is refused by the store', async () => {
    await simulate(async (app) => {
      let late: (() => Promise<TxnReply>) | undefined
      const change = onWrites((send) => {
        late = send
        return new Promise(() => {})
      })
      const first = openCounters(change(app))
      await first.host()
      void failureOf(first.call('a', 'add', 1, { timeout: 500 }))
      await eventually(app.world, () => expect(late).toBeDefined())
      // The former owner's lease lives on, so only the comparison of the owner can stop its write.
      await app.store.txn({
        then: [
          {
            op: 'delete',
            key: '/althing/actors/counters/live/owners/',
            end: '/althing/actors/counters/live/owners0',
          },
        ],
      })
      expect(await late?.()).toMatchObject({ succeeded: false })
      expect(await storedCount(app.store, 'a')).toBeUndefined()
    })
  })

  test('that the store refuses fails only its own actor, which forgets it', async () => {
    await simulate(async (app) => {
      let isForbidden = true
      const change = onWrites((send, _, { then = [] }) =>
        isForbidden && then.some(({ key }) => key.endsWith('/actor-7'))
          ? Promise.reject(refusal('permission-denied', 'not this key'))
          : send(),
      )
      const counters = openCounters(change(app))
      await counters.host()
      const writes = idsOf(30).map((id) =>
        counters.call(id, 'add', 1, { key: 'k' }).catch((error: unknown) => error),
      )
      expect(await counters.call('actor-7', 'get')).toBe(0)
      expect(await Promise.all(writes)).toMatchObject(
        idsOf(30).map((id) => (id === 'actor-7' ? { code: 'permission-denied', outcome: 'none' } : 1)),
      )
      isForbidden = false
      expect(await counters.call('actor-7', 'add', 3, { key: 'k' })).toBe(3)
    })
  })

  test('that is refused after an unknown outcome is not reported as failed', async () => {
    await simulate(async (app) => {
      const change = onWrites(async (send, number) => {
        if (number === 2) throw refusal('no-space', 'full')
        const reply = await send()
        if (number === 1) throw unknown
        return reply
      })
      const counters = openCounters(change(app))
      await counters.host()
      expect([await counters.call('a', 'add', 1), await storedCount(app.store, 'a')]).toEqual([1, 1])
    })
  })
})

describe('a host', () => {
  test('that was stopped answers no read from its old state', async () => {
    await simulate(async (app, bed) => {
      // No thread and no frame may tell the host of its loss before the read.
      const change = (own: App): App => ({ ...own, store: overriding(own.store, { renewal: undefined }) })
      const first = await spawnHost(bed, 'first', { change })
      const counters = openCounters(app)
      await counters.call('a', 'add', 1)
      let stale: Promise<number> | undefined
      // This timer is due before those that would tell the host of its loss.
      first.app.world.timers.after(20, () => {
        stale = first.counters.call('a', 'get', undefined, { timeout: 60_000 })
      })
      await sleep(app.world, 10)
      bed.process('first').pause()
      const mend = bed.isolate('first')
      await counters.host()
      expect(await counters.call('a', 'add', 1)).toBe(2)
      bed.process('first').resume()
      await eventually(app.world, () => expect(stale).toBeDefined())
      mend()
      expect(await stale).toBe(2)
    })
  })

  test('that takes over holds keyed calls back until it has the receipts, and serves others', async () => {
    await simulate(async (app) => {
      const first = openCounters(app)
      await first.host()
      await first.call('a', 'add', 1, { key: 'k' })
      await first.close()
      const gate = Promise.withResolvers<void>()
      const range: App['store']['range'] = async (request, options) => {
        if (request.key.includes('/receipts/')) await gate.promise
        return await app.store.range(request, options)
      }
      const second = openCounters({ ...app, store: overriding(app.store, { range }) })
      await second.host()
      const repeat = second.call('a', 'add', 1, { key: 'k' })
      expect(await second.call('a', 'get')).toBe(1)
      gate.resolve()
      expect(await repeat).toBe(1)
    })
  })

  test('that gets a partition back remembers the keys of its own earlier calls', async () => {
    await simulate(async (app, bed) => {
      const counters = openCounters(app)
      const host = await counters.host()
      const addAll = () => Promise.all(idsOf(50).map((id) => counters.call(id, 'add', 1, { key: 'k' })))
      await addAll()
      const second = await spawnHost(bed, 'second')
      await untilShared(app, [host, second.host], [4, 4])
      await second.host.close()
      expect(new Set(await addAll())).toEqual(new Set([1]))
    })
  })

  test('that loses power is replaced after about its ttl', async () => {
    await simulate(async (app, bed) => {
      const first = await spawnHost(bed, 'first')
      const counters = openCounters(app)
      await untilShared(app, [first.host, await counters.host()], [4, 4])
      const startMs = app.world.clock.monotonicMs()
      bed.process('first').crash('power')
      await Promise.all(idsOf(50).map((id) => counters.call(id, 'add', 1, { key: 'k' })))
      expect(app.world.clock.monotonicMs() - startMs).toBeLessThan(2_000 + bed.lateMs)
    })
  })

  test('that was cut off joins again, and reads the state anew', async () => {
    await simulate(async (app, bed) => {
      const first = await spawnHost(bed, 'first')
      const counters = openCounters(app)
      await counters.call('a', 'add', 1)
      const mend = bed.isolate('first')
      const second = await counters.host()
      expect(await counters.call('a', 'add', 1)).toBe(2)
      expect(first.host.awake).toBe(0)
      mend()
      await second.close()
      expect(await counters.call('a', 'get', undefined, { timeout: 60_000 })).toBe(2)
    })
  })

  test('that joins gets its share in steps', async () => {
    await simulate(async (app, bed) => {
      const hooks = { partitions: 64 }
      await spawnHost(bed, 'first', { hooks })
      const { host } = await spawnHost(bed, 'second', { hooks })
      const shares = new Set<number>()
      await eventually(app.world, () => expect(shares.add(host.partitions)).toContain(32))
      expect([...shares].filter((share) => share > 0)).toEqual([8, 16, 24, 32])
    })
  })

  test('that closes lets a method finish, with the calls that it makes', async () => {
    await simulate(async (app) => {
      const counters: Counters = openCounters(app, {
        async run(self): Promise<void> {
          await sleep(app.world, 1_000)
          self.set('count', await counters.call('b', 'add', 7))
        },
      })
      const host = await counters.host()
      const call = counters.call('a', 'run')
      await sleep(app.world, 100)
      await Promise.all([host.close(), call])
      expect(await storedCount(app.store, 'a')).toBe(7)
    })
  })

  test('that closes tells an endless method before the actor wakes elsewhere', async () => {
    await simulate(async (app, bed) => {
      const events: unknown[] = []
      const first = await spawnHost(bed, 'first', {
        hooks: {
          async run(self) {
            self.set('count', 99)
            events.push(await aborted(self.lost))
          },
        },
      })
      const counters = openCounters(app, { run: (self) => events.push(self.state.count) })
      const call = counters.call('a', 'run')
      await sleep(app.world, 100)
      await Promise.all([first.host.close(), counters.host(), call])
      expect(events).toMatchObject([{ code: 'lost' }, 0])
    })
  })

  test('with older code keeps the tells that it has no method for', async () => {
    await simulate(async (app) => {
      const older = new ActorService(app).open('counters', { state: {}, methods: { get: () => 0 } })
      const host = await older.host()
      const gate = Promise.withResolvers<undefined>()
      const counters = openCounters(app, {
        partitions: 64,
        wake: ({ id }) => (id === 'b' ? gate.promise : undefined),
      })
      await expect(counters.call('a', 'add', 1)).rejects.toMatchObject({ code: 'not-found', outcome: 'none' })
      await host.close()
      const newer = await counters.host()
      await counters.call('a', 'pass', { to: 'b', notes: ['kept'] })
      await newer.close()
      gate.resolve(undefined)
      const again = await older.host()
      await sleep(app.world, 3_000)
      await again.close()
      await counters.host()
      await eventually(app.world, async () => expect(await counters.call('b', 'notes')).toEqual(['kept']))
    })
  })
})

describe('the connection to a host', () => {
  test('may break under a call, which counts once', async () => {
    await simulate(async (app, bed) => {
      await spawnHost(bed, 'host')
      let frames = 0
      const counters = openCounters(
        onFrames(app, (frame, connection) => {
          connection.send(frame)
          // The first frame of a connection is its hello.
          if ([2, 4, 6].includes(++frames)) connection.close()
        }),
      )
      expect([await counters.call('a', 'add', 1), await counters.call('a', 'get'), frames]).toEqual([1, 1, 9])
    })
  })

  test('is encrypted beyond loopback, where a frame that comes twice ends it', async () => {
    await simulate(async (app, bed) => {
      await spawnHost(bed, 'host', { host: { listen: 'host:7600' } })
      let sent = ''
      let last = (): void => {}
      const counters = openCounters(
        onFrames(app, (frame, connection) => {
          sent += byteStringFromBytes(frame)
          last = () => connection.send(frame)
          last()
        }),
      )
      await counters.call('a', 'note', 'private')
      last()
      expect(await counters.call('a', 'notes')).toEqual(['private'])
      expect(sent).not.toContain('private')
    })
  })

  test('ends for a program that does not know the secret', async () => {
    await simulate(async (app, bed) => {
      const { host } = await spawnHost(bed, 'host')
      const hello = Uint8Array.from({ length: 60 }, () => 1)
      for (const frames of [[], [hello, Buffer.from('[[1,0,1,"a","add",0,0,1000,0,1]]')]]) {
        const connection = await app.world.network.connect(host.address)
        const closed = Promise.withResolvers<void>()
        let heard = 0
        connection.handle({ frame: () => void heard++, closed: () => closed.resolve() })
        for (const frame of frames) connection.send(frame)
        await closed.promise
        expect(heard).toBe(1)
      }
    })
  })
})
