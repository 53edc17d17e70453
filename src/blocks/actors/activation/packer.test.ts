import { expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { ActorService } from '../actor-service.ts'

/** Four actors fill half of the host, so the next ones are packed. */
async function crowdedHost(app: App, ownItem?: object) {
  const seen = new Set<object>()
  const slept = new Map<string, unknown>()
  const actors = new ActorService(app).open('lists', {
    state: { items: [] as readonly unknown[], untouched: { a: 1 } },
    wake: ({ id }) => (id === 'remembers' ? {} : undefined),
    sleep: ({ id, state }) => void slept.set(id, state),
    methods: {
      async add(self, { item, ms = 0 }: { item: unknown; ms?: number }) {
        await sleep(app.world, ms)
        self.set('items', [...self.state.items, item ?? ownItem])
        seen.add(self.state.items)
      },
      get: (self) => self.state.items,
      wasPacked: ({ state }) => seen.size < seen.add(state.items).size,
      isFrozen: ({ state }) => [state, state.items, ...state.items].every(Object.isFrozen),
    },
  })
  await actors.host({ maxAwake: 8 })
  for (const id of 'wxyz') await actors.call(id, 'get')
  return { actors, slept }
}

test('a packed actor keeps every change, whenever its calls come', async () => {
  await simulate(async (app) => {
    const { actors, slept } = await crowdedHost(app)
    const items: unknown[] = []
    let packs = 0
    for (const pauseMs of [0, 50, 200, 12_000, 4_000, 4_000, 99, 12_000])
      for (const ms of [0, 0, 150]) {
        items.push({ at: items.length, big: 2n ** 70n, text: '\t中\0' })
        await actors.call('a', 'add', { item: items.at(-1), ms })
        await sleep(app.world, pauseMs)
        if (await actors.call('a', 'wasPacked')) packs++
        expect([await actors.call('a', 'get'), await actors.call('a', 'isFrozen')]).toEqual([items, true])
      }
    expect(packs).toBeGreaterThanOrEqual(6)
    await sleep(app.world, 70_000)
    expect(slept.get('a')).toEqual({ items, untouched: { a: 1 } })
  })
})

test('an actor that is busy, large, has memory or woke on an empty host keeps its objects', async () => {
  await simulate(async (app) => {
    const { actors } = await crowdedHost(app)
    const items = { plain: 1, large: 'x'.repeat(20_000), remembers: 1, w: 1 }
    for (const [id, item] of Object.entries(items)) {
      await actors.call(id, 'add', { item })
      for (const wasPacked of [id === 'plain', false, false]) {
        await sleep(app.world, 500)
        expect(await actors.call(id, 'wasPacked'), id).toBe(wasPacked)
      }
    }
  })
})

test('a state that is no longer JSON stays as it is, and the host goes on', async () => {
  await simulate(async (app) => {
    const inner: unknown[] = []
    const { actors } = await crowdedHost(app, Object.freeze({ inner }))
    await actors.call('a', 'add', { item: null })
    await actors.call('b', 'add', { item: 1 })
    inner.push(inner)
    await sleep(app.world, 500)
    expect([await actors.call('a', 'wasPacked'), await actors.call('b', 'wasPacked')]).toEqual([false, true])
  })
})

test('packing reuses the text of a field only while that is unchanged', async () => {
  await simulate(async (app) => {
    const actors = new ActorService(app).open('fields', {
      state: { first: [0], unused: {}, at: new Date(0), last: '' },
      methods: {
        fill(self) {
          self.set('first', [1])
          self.set('at', new Date(1))
          self.set('last', '\0')
        },
        change(self) {
          self.state.at.setTime(self.state.at.getTime() + 1)
          self.set('at', self.state.at)
          self.set('last', `${self.state.last}x`)
        },
        get: (self) => self.state,
      },
    })
    await actors.host({ maxAwake: 1 })
    await actors.call('a', 'fill')
    for (const pauseMs of [5_000, 70_000, 5_000]) {
      await sleep(app.world, pauseMs)
      await actors.call('a', 'change')
    }
    await sleep(app.world, 5_000)
    expect(await actors.call('a', 'get')).toEqual({ first: [1], unused: {}, at: new Date(4), last: '\0xxx' })
  })
})
