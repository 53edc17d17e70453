// Bugs that users reported of other locks, semaphores and elections.
import { expect, test } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import { ElectionService } from '../elections/election.ts'
import { SemaphoreService } from '../semaphores/semaphore.ts'
import {
  aborted,
  eventually,
  keysUnder,
  settle,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { LockService } from './lock.ts'

// node-redlock#11, node-redlock#103
test('one handle can be extended again and again, and lets no waiter in', () =>
  simulate(async (app) => {
    const locks = new LockService(app)
    const lock = await locks.acquire('a', { ttl: '1s' })
    const waiting = locks.acquire('a', { waitTimeout: '5s' }).catch((error: unknown) => error)
    for (let i = 0; i < 3; i++) {
      await sleep(app.world, 1_500)
      await lock.extend('1s')
    }
    expect(await waiting).toMatchObject({ code: 'timeout' })
    expect(lock.isHeld).toBe(true)
  }))

// node-redlock#169
test('a wait that is longer than the ttl takes nothing from the hold', () =>
  simulate(async (app) => {
    const locks = new LockService(app)
    const work = (n: number) => locks.with('a', { ttl: '1s' }, () => sleep(app.world, 3_000).then(() => n))
    expect(await Promise.all([1, 2, 3].map(work))).toEqual([1, 2, 3])
  }))

// redisson#7272, redisson#2714
test('an abort or a release at any moment leaves nothing that is renewed', () =>
  simulate(async (app) => {
    const locks = new LockService(app)
    for (let afterMs = 0; afterMs < 20; afterMs++) {
      const stop = new AbortController()
      app.world.timers.after(afterMs, () => stop.abort())
      const lock = await locks.acquire('a', { ttl: '2s', signal: stop.signal }).catch(() => undefined)
      await Promise.allSettled([
        lock?.extend('3s'),
        sleep(app.world, afterMs / 4).then(() => lock?.release()),
      ])
    }
    await sleep(app.world, 5_000)
    expect(await locks.list()).toEqual([])
    await eventually(app.world, async () => expect(await app.store.leases()).toEqual([]))
  }))

// redisson#5066
test('permits that are released twice come back once', () =>
  simulate(async (app) => {
    const semaphores = new SemaphoreService(app)
    const first = await semaphores.acquire('a', { limit: 1 })
    await first.release()
    await semaphores.acquire('a', { limit: 1 })
    await first.release()
    expect(await semaphores.tryAcquire('a', { limit: 1 })).toBeNull()
  }))

// redisson#3225, redisson#6664
test('waiters for several permits wake on a higher limit, and on a release', () =>
  simulate(async (app) => {
    const semaphores = new SemaphoreService(app)
    const two = () => semaphores.acquire('a', { limit: 2, permits: 2 })
    const first = await two()
    const waiting = [two(), two(), two()]
    await settle(app.world)
    await semaphores.setLimit('a', 6, { by: 'ada', reason: 'more machines' })
    await settle(app.world)
    await first.release()
    expect((await Promise.all(waiting)).map(({ isHeld }) => isHeld)).toEqual([true, true, true])
  }))

// curator#570
test('after an operator deletes the keys of an election, the leader is told and a candidate leads', () =>
  simulate(async (app) => {
    const elections = new ElectionService(app)
    const first = await elections.campaign('a')
    const second = elections.campaign('a', { candidate: 'second' })
    await settle(app.world)
    await app.store.txn({ then: [{ op: 'delete', ...prefixRange('/althing/elections/a/') }] })
    await aborted(first.lost)
    await eventually(app.world, async () => expect((await elections.leader('a'))?.candidate).toBe('second'))
    expect((await second).isLeader).toBe(true)
  }))

// curator#539
test('closing at any moment of a campaign leaves no key', () =>
  simulate(async (app) => {
    for (let afterMs = 0; afterMs < 20; afterMs++) {
      const elections = new ElectionService(app)
      const campaign = elections.campaign('a').catch(() => {})
      await sleep(app.world, afterMs)
      await Promise.all([elections.close(), campaign])
      await settle(app.world)
      expect(await keysUnder(app.store, '/althing/elections/')).toEqual([])
    }
  }))

test('`with` needs no options', () =>
  simulate(async (app) => {
    const locks = new LockService(app)
    expect(await locks.with('a', (lock) => lock.isHeld)).toBe(true)
    expect(await locks.list()).toEqual([])
  }))

test('an error shows a number that JSON lacks as it was given', () =>
  simulate(async (app) => {
    const acquiring = new LockService(app).acquire('a', { waitTimeout: Number.POSITIVE_INFINITY })
    await expect(acquiring).rejects.toThrow('waitTimeout is Infinity')
  }))
