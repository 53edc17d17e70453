import { expect, test } from 'vitest'
import type { OperationContext } from '../../core/block/operation.ts'
import { eventually, withBed } from '../../core/block/test-bed.test-support.ts'
import { operations } from './cache-operations.ts'
import { CacheService } from './cache-service.ts'

test('an operator sees how caches do, and deletes what is outdated', () =>
  withBed(async (app) => {
    const context = { store: app.store, world: app.world } as OperationContext
    const list = () => operations.list.run(context, { quick: false }, {})
    const caches = new CacheService({ ...app, program: 'shop' })
    const users = caches.open<string>('users/eu', { load: (id) => id.toUpperCase() })
    await users.set('ada', 'Ada', { tags: ['staff'] })
    await users.set('bob', 'Bob', { tags: ['staff'] })
    await users.set('eve', 'Eve')
    for (let i = 0; i < 1_600; i++) await users.get('ada')
    await eventually(app.world, async () => {
      const [cache] = await list()
      expect(cache).toMatchObject({ name: 'users/eu', processes: 1, entries: 3, hits: 1_599, sharedHits: 1 })
      expect(cache?.hotKeys.map(({ key }) => key)).toEqual(['ada'])
    })
    const eve = { name: 'users/eu', key: 'eve' }
    expect(await operations.get.run(context, eve, {})).toMatchObject({ value: 'Eve' })
    expect(await operations.delete.run(context, eve, {})).toEqual({ deleted: 1 })
    await expect(operations.get.run(context, eve, {})).rejects.toMatchObject({ code: 'not-found' })
    await eventually(app.world, async () => expect(await users.get('eve')).toBe('EVE'))
    const staff = { name: 'users/eu', tag: 'staff' }
    expect(await operations['invalidate-tag'].run(context, staff, {})).toEqual({ deleted: 2 })
    await caches.close()
    expect(await list()).toMatchObject([{ name: 'users/eu', processes: 0, entries: 1, hits: 0 }])
    expect(await operations.clear.run(context, { name: 'users/eu' }, {})).toEqual({ deleted: 1 })
    expect(await list()).toEqual([])
  }))
