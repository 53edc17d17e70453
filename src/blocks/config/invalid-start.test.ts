import { expect, test } from 'vitest'
import { z } from 'zod'
import { eventually, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { ConfigService } from './config.ts'

const by = { author: 'ada' }
const schema = z.object({ beta: z.boolean(), pool: z.number().default(0) })

test.each(['shop', '*'])(
  'after a bad value in %s, a new reader has what running readers have kept',
  (scope) =>
    simulate(async (app) => {
      const config = new ConfigService(app)
      const set = (name: string, values: Record<string, string | number | boolean>) =>
        sleep(app.world, 1_000).then(() => config.set(name, values, by))
      await set('*', { pool: 1 })
      await set('shop', { beta: false })
      await set('shop', { beta: true })
      const running = config.open('shop', { schema })
      await set(scope, { pool: 'many' })
      await set('shop', { beta: false })
      const late = config.open('shop', { schema })
      await late.ready
      expect(late.current?.values).toEqual({ beta: true, pool: 1 })
      expect(late.current?.values).toEqual(running.current?.values)
      await eventually(app.world, () => expect(late.problem).toMatchObject({ kind: 'schema' }))
      await set(scope, { pool: 2 })
      await eventually(app.world, () => expect(late.current?.values).toEqual({ beta: false, pool: 2 }))
      expect(late.problem).toBeUndefined()
    }),
)

test('a new reader never starts on a version whose rollout was aborted', () =>
  simulate(async (app) => {
    const config = new ConfigService(app)
    await config.set('shop', { beta: 'off' }, by)
    await config.set('shop', { beta: true }, { ...by, release: { share: 1 } })
    await config.abort('shop', by)
    await expect(config.open('shop', { schema }).ready).rejects.toMatchObject({ code: 'corrupt' })
  }))

test('without a valid version that it may read, ready fails with the reason, and the reader keeps following', () =>
  simulate(async (app) => {
    const config = new ConfigService(app)
    await config.set('shop', { beta: true }, by)
    await config.set('shop', { beta: 'off' }, by)
    const store = overriding(app.store, {
      range: (range, call) =>
        range.key.includes('/history/')
          ? Promise.reject(refusal('permission-denied', 'no'))
          : app.store.range(range, call),
    })
    const reader = new ConfigService({ ...app, store }).open('shop', { schema })
    await expect(reader.ready).rejects.toThrow(/shop has no version.*beta/)
    await sleep(app.world, 5_000)
    expect(reader.current).toBeUndefined()
    await config.set('shop', { beta: false }, by)
    await eventually(app.world, () => expect(reader.get('beta')).toBe(false))
  }))
