import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { describe, expect, test } from 'vitest'
import { type TracedOperation, operationsChannel } from '../contracts/tracing.ts'
import { TypedStore } from '../store/typed-store.ts'
import type { Requirements } from './guarantees.ts'
import { LockService } from '../../blocks/locks/lock.ts'
import { Service, type ServiceOptions } from './service.ts'
import { type App, simulate, sleep, TestBed } from './test-bed.test-support.ts'

const requirements: Requirements = { recipe: 'parking', needs: ['linearizable', 'fencing'] }

/** The least that a block is. */
class Parkings extends Service {
  readonly left: string[] = []

  constructor(options: ServiceOptions) {
    super('parkings', requirements, options)
  }

  async park(name: string, signal?: AbortSignal): Promise<void> {
    const lease = await this.whileOpen(signal, (either) => this.keeper.keep(5_000, { signal: either }))
    this.held.set(lease, async () => {
      await lease.release()
      this.left.push(name)
    })
  }

  async wait(signal?: AbortSignal): Promise<void> {
    await this.whileOpen(signal, async (either) => {
      for await (const _ of this.follow('/never', () => undefined, either));
      either.throwIfAborted()
    })
  }
}

/** Runs `body` with a listener; what it heard, in order. */
async function heard(body: () => Promise<unknown>): Promise<readonly string[]> {
  const lines: string[] = []
  const listener = (message: unknown): void => {
    const { name, subject, cause, outcome, error } = message as TracedOperation
    const end =
      outcome === undefined ? 'starts' : `${outcome}${error === undefined ? '' : `: ${String(error)}`}`
    lines.push(`${name} ${subject} < ${cause?.name}: ${end}`)
  }
  subscribe(operationsChannel, listener)
  try {
    await body()
  } finally {
    unsubscribe(operationsChannel, listener)
  }
  return lines
}

describe('a service', () => {
  test('refuses a store that lacks what it needs, and takes `undefined` for not given', async () => {
    await simulate(async ({ world, store }) => {
      const weak = Object.create(store, {
        capabilities: { value: { ...store.capabilities, fencing: false } },
      })
      expect(() => new Parkings({ world, store: weak })).toThrowError(/parking needs 'fencing'/)
      const parts = { world, store: weak, keeper: undefined, accept: ['fencing'] as const }
      await new Parkings(parts).close()
    })
  })

  test('ends waits and gives up what is held when it is closed, once', async () => {
    await simulate(async ({ world, store }) => {
      const parkings = new Parkings({ world, store })
      await parkings.park('a')
      const waiting = parkings.wait().catch((error: unknown) => error)
      const controller = new AbortController()
      const aborted = parkings.wait(controller.signal).catch((error: unknown) => error)
      await sleep(world, 100)
      controller.abort()
      await sleep(world, 100)
      await Promise.all([parkings.close(), parkings.close()])
      expect(parkings.left).toEqual(['a'])
      expect(await waiting).toMatchObject({ code: 'closed', message: 'the parking service was closed' })
      expect(await aborted).toMatchObject({ name: 'AbortError' })
      await expect(parkings.park('b')).rejects.toMatchObject({ code: 'closed' })
      expect(await store.leases()).toEqual([])
    })
  })
})

describe('operations', () => {
  test('are told with their subject, their cause and their end', async () => {
    await simulate(async ({ world, store }) => {
      const locks = new LockService({ world, store })
      const values = new TypedStore(store)
      const lines = await heard(async () => {
        await locks.with('orders', {}, async () => {
          await sleep(world, 10)
          await values.put('total', 1)
        })
        await values.put('total', 2, { ifRevision: 1 }).catch(() => {})
      })
      expect(lines).toEqual([
        'althing.locks.with orders < undefined: starts',
        'althing.locks.acquire orders < althing.locks.with: starts',
        'althing.locks.acquire orders < althing.locks.with: succeeded',
        'althing.store.put total < althing.locks.with: starts',
        'althing.store.put total < althing.locks.with: succeeded',
        'althing.locks.release orders < althing.locks.with: starts',
        'althing.locks.release orders < althing.locks.with: succeeded',
        'althing.locks.with orders < undefined: succeeded',
        'althing.store.put total < undefined: starts',
        expect.stringMatching(/^althing.store.put total < undefined: failed: AlthingError: /),
      ])
      await locks.close()
    })
  })

  test('a seed runs the same whether somebody listens or not', async () => {
    const run = async (): Promise<string> => {
      const bed = new TestBed(7)
      let left = 5
      const program = async ({ world, store }: App): Promise<void> => {
        const locks = new LockService({ world, store })
        for (let i = 0; i < 10; i++) await locks.with('a', {}, () => sleep(world, world.random.float() * 20))
        await locks.close()
        left--
      }
      for (let i = 0; i < 5; i++) bed.spawn(`app-${i}`, program)
      await bed.simulation.runUntil(() => left === 0)
      return bed.simulation.logHash
    }
    let withListener = ''
    const lines = await heard(async () => (withListener = await run()))
    expect(lines.length).toBeGreaterThan(200)
    expect(withListener).toBe(await run())
  })
})
