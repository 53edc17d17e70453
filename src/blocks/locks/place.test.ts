import { describe, expect, test } from 'vitest'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { SemaphoreService } from '../semaphores/semaphore.ts'
import { eventually, keysUnder, overriding, simulate } from '../../core/block/test-bed.test-support.ts'
import { ArrivalIds } from './arrival-id.ts'
import { lockQueueRange } from './lock-entry.ts'
import { lockWaitQueue } from './lock-wait-queue.ts'
import type { LockMode } from './lock-types.ts'
import { LockService } from './lock.ts'
import { joinReads, Place } from './place.ts'

const value = new Uint8Array()
const { key: prefix } = lockQueueRange('orders')

async function enter(store: Store, mode: LockMode, id: string): Promise<Place> {
  const queue = lockWaitQueue('orders', mode)
  const key = queue.keyOf(id)
  const { revision, replies } = await store.txn({ then: [...joinReads(queue), { op: 'put', key, value }] })
  return await Place.enter(store, queue, { key, token: revision }, replies.slice(0, -1))
}

describe('a place in a line', () => {
  test('waits for one of those before it, and for nobody when they have gone, whatever the names', async () => {
    await simulate(async ({ store, world }) => {
      const { random } = world
      const clocks = [0, 0, 5, -3_600_000].map((aheadMs) => {
        const clock = { ...world.clock, wallMs: () => world.clock.wallMs() + aheadMs }
        return new ArrivalIds({ random, clock })
      })
      /** Some names are hexadecimal, which gives them no order of arrival. */
      const name = (): string =>
        random.integer(0, 3) === 0
          ? Buffer.from(random.bytes(8)).toString('hex')
          : (clocks[random.integer(0, 3)] as ArrivalIds).next()
      const join = (): Promise<unknown> => {
        const mark = random.integer(0, 2) === 0 ? 'r-' : ''
        return store.txn({ then: [{ op: 'put', key: prefix + mark + name(), value }] })
      }
      const queue = async (): Promise<readonly KeyValue[]> =>
        (await store.range({ ...lockQueueRange('orders') })).kvs
      for (let round = 0; round < 40; round++) {
        const mode = round % 2 === 0 ? 'write' : 'read'
        for (let i = random.integer(0, 12); i > 0; i--) await join()
        const place = await enter(store, mode, name())
        const before = async (): Promise<readonly string[]> =>
          (await queue())
            .filter(({ createRevision }) => createRevision < place.fence.token)
            .map(({ key }) => key)
            .filter((key) => mode === 'write' || !key.startsWith(`${prefix}r-`))
        for (let left = await before(); ; left = await before()) {
          const { waitsFor } = place.position
          if (left.length === 0) expect(waitsFor).toBeUndefined()
          else expect(left).toContain(waitsFor?.key)
          if (waitsFor?.grantsTurn === true) expect(left).toHaveLength(1)
          if (left.length === 0) break
          const leaver = left[random.integer(0, left.length - 1)] as string
          await store.txn({ then: [{ op: 'delete', key: leaver }] })
          for (let i = random.integer(0, 2); i > 0; i--) await join()
          await place.refresh()
        }
        await store.txn({ then: [{ op: 'delete', ...lockQueueRange('orders') }] })
      }
    })
  })

  test.each(['write', 'read', 'permits'] as const)(
    'costs as little to take, and to leave for the turn, in a long line as in a short one: %s',
    async (kind) => {
      await simulate(async ({ store: whole, world }) => {
        let keysRead = 0
        const store = overriding(whole, {
          range: async (...args) => {
            const reply = await whole.range(...args)
            keysRead += reply.kvs.length
            return reply
          },
          txn: async (...args) => {
            const reply = await whole.txn(...args)
            for (const each of reply.replies) if (each.op === 'range') keysRead += each.kvs.length
            return reply
          },
        })
        const locks = new LockService({ store, world })
        const semaphores = new SemaphoreService({ store, world })
        const take = () =>
          kind === 'permits'
            ? semaphores.acquire('orders', { limit: 1 })
            : locks.acquire('orders', { mode: kind })
        const parties = async (): Promise<number> =>
          (await keysUnder(whole, kind === 'permits' ? '/althing/semaphores/' : '/althing/locks/')).length
        const holder = kind === 'permits' ? await take() : await locks.acquire('orders')
        const tokens: number[] = []
        const waits: Promise<void>[] = []
        for (let n = 0; n < 60; n++) {
          const wait = async (): Promise<void> => {
            const hold = await take()
            tokens.push(hold.token)
            await hold.release()
          }
          waits.push(wait())
          await eventually(world, async () => expect(await parties()).toBe(n + 2))
        }
        expect(keysRead / 60).toBeLessThan(5)
        keysRead = 0
        await holder.release()
        await Promise.all(waits)
        expect(keysRead / 60).toBeLessThan(10)
        expect(tokens).toEqual(tokens.toSorted((a, b) => a - b))
      })
    },
  )
})
