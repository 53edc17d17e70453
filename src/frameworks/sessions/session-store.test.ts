import { expect, test, vi } from 'vitest'
import {
  type App,
  overriding,
  sleep,
  testInSimulator,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { createSessionStore, type SessionStoreOptions } from './session-store.ts'

type Session = Readonly<Record<string, unknown>>

/** The store with promises for its callbacks. */
function opened({ store, world }: App, options: Omit<SessionStoreOptions, 'althing'> = {}) {
  const sessions = createSessionStore({ althing: { raw: store, world }, ...options })
  const result = <T>(call: (callback: (error: unknown, value?: T) => void) => void): Promise<T | undefined> =>
    new Promise((resolve, reject) =>
      call((error, value) => (error === null ? resolve(value) : reject(error as Error))),
    )
  return {
    get: (id: string) => result<Session>((done) => sessions.get(id, done)),
    set: (id: string, session: Session) => result((done) => sessions.set(id, session, done)),
    touch: (id: string, session: Session) => result((done) => sessions.touch(id, session, done)),
    destroy: (id: string) => result((done) => sessions.destroy(id, done)),
    all: () => result<Session[]>((done) => sessions.all(done)),
    length: () => result<number>((done) => sessions.length(done)),
    clear: () => result((done) => sessions.clear(done)),
  }
}

type Sessions = ReturnType<typeof opened>

/** A cookie that ends `ms` after the request, as frameworks keep it. */
function cookie({ world }: App, ms: number): Session {
  return { originalMaxAge: ms, expires: new Date(world.clock.wallMs() + ms).toISOString(), path: '/' }
}

/** What programs know of other stores for `express-session`. */
const behaviours: Readonly<Record<string, (sessions: Sessions, app: App) => Promise<void>>> = {
  async 'an unknown id has no session'(sessions) {
    expect(await sessions.get('nobody')).toBeUndefined()
  },
  async 'a read sees the writes that its process began before it'(sessions) {
    const after = async <T>(write: Promise<unknown>, read: Promise<T>) =>
      (await Promise.all([write, read]))[1]
    expect(await after(sessions.set('a', { user: 'ines' }), sessions.get('a'))).toEqual({ user: 'ines' })
    expect(await after(sessions.set('b', { user: 'ada' }), sessions.length())).toBe(2)
    expect(await after(sessions.destroy('a'), sessions.get('a'))).toBeUndefined()
    const refused = expect(sessions.set('b', { user: 'x'.repeat(70_000) })).rejects.toThrow('bytes')
    expect(await after(refused, sessions.get('b'))).toEqual({ user: 'ada' })
    expect(await after(sessions.clear(), sessions.get('b'))).toBeUndefined()
  },
  async 'a session comes back as it was, with its cookie'(sessions, app) {
    const session = {
      cookie: cookie(app, 60_000),
      user: { name: 'Ada 🙂' },
      cart: [1, null, 'x'],
    }
    await sessions.set('a', session)
    expect(await sessions.get('a')).toEqual({
      ...session,
      cookie: { ...session.cookie, expires: expect.any(String) },
    })
  },
  async 'a later session replaces the whole earlier one'(sessions) {
    await sessions.set('a', { one: 1 })
    await sessions.set('a', { two: 2 })
    expect(await sessions.get('a')).toEqual({ two: 2 })
  },
  async 'a session that is ended is gone, and ending it again is no error'(sessions) {
    await sessions.set('a', { one: 1 })
    for (const _ of [1, 2]) await sessions.destroy('a')
    expect(await sessions.get('a')).toBeUndefined()
  },
  async 'all, length and clear'(sessions) {
    expect([await sessions.all(), await sessions.length()]).toEqual([[], 0])
    for (const id of ['a', 'b', 'c']) await sessions.set(id, { is: id })
    await sessions.destroy('b')
    expect((await sessions.all())?.map(({ is }) => is).toSorted()).toEqual(['a', 'c'])
    expect(await sessions.length()).toBe(2)
    await sessions.clear()
    expect([await sessions.length(), await sessions.get('a')]).toEqual([0, undefined])
  },
  async 'a session from the list can be ended'(sessions) {
    for (const [id, user] of ['ada', 'bob', 'ada'].entries()) await sessions.set(`id ${id}`, { user })
    for (const { id, user } of (await sessions.all()) ?? [])
      if (user === 'ada') await sessions.destroy(String(id))
    expect(await sessions.all()).toMatchObject([{ user: 'bob' }])
  },
  async 'a session ends with its cookie'(sessions, app) {
    await sessions.set('a', { cookie: cookie(app, 1_000) })
    await sessions.set('b', { cookie: { expires: cookie(app, 1_000)['expires'], originalMaxAge: null } })
    await sessions.set('c', { cookie: cookie(app, 60_000) })
    await sleep(app.world, 1_200)
    expect([await sessions.get('a'), await sessions.get('b'), await sessions.length()]).toEqual([
      undefined,
      undefined,
      1,
    ])
  },
  // connect-redis#321
  async 'a session whose cookie has ended already is deleted'(sessions, app) {
    await sessions.set('a', { one: 1 })
    await sessions.set('a', { one: 1, cookie: cookie(app, -1) })
    expect(await sessions.length()).toBe(0)
  },
  async 'touch puts the end off and leaves the data alone'(sessions, app) {
    await sessions.set('a', { data: 'new', cookie: cookie(app, 3_000) })
    for (const _ of [1, 2, 3, 4]) {
      await sleep(app.world, 1_000)
      await sessions.touch('a', { data: 'old', cookie: cookie(app, 3_000) })
    }
    expect(await sessions.get('a')).toMatchObject({ data: 'new' })
  },
  async 'touch of no session is no error and makes none'(sessions, app) {
    await sessions.touch('a', { cookie: cookie(app, 2_000) })
    expect(await sessions.length()).toBe(0)
  },
  // connect-redis#328
  async 'a request that began before does not bring back a session that was ended'(sessions, app) {
    const session = { user: 'ada', cookie: cookie(app, 60_000) }
    await sessions.set('a', session)
    await opened(app, { name: 'shop' }).destroy('a')
    await sessions.set('a', session)
    await sessions.touch('a', session)
    expect(await sessions.get('a')).toBeUndefined()
  },
  async 'a request that changed nothing does not bring back a session after clear'(sessions) {
    await sessions.set('a', { user: 'ada' })
    const read = await sessions.get('a')
    await sessions.clear()
    await sessions.set('a', { ...read, isModified: () => false })
    expect(await sessions.length()).toBe(0)
  },
  async 'what cannot be kept is refused, and the old session stays'(sessions) {
    await sessions.set('a', { one: 1 })
    const circle: Record<string, unknown> = {}
    circle['self'] = circle
    await expect(sessions.set('a', circle)).rejects.toMatchObject({ code: 'invalid-argument' })
    await expect(sessions.set('a', { text: 'x'.repeat(70_000) })).rejects.toMatchObject({
      code: 'too-large',
      details: { bytesMax: 65_536 },
    })
    expect(await sessions.get('a')).toEqual({ one: 1 })
  },
}

test.each(Object.entries(behaviours))('%s', (_, check) =>
  withBed(async (app) => await check(opened(app, { name: 'shop' }), app)),
)

test('sessions of another name are others', () =>
  withBed(async (app) => {
    await opened(app, { name: 'a' }).set('id', { one: 1 })
    expect(await opened(app, { name: 'b' }).get('id')).toBeUndefined()
    await opened(app, { name: 'b' }).clear()
    expect(await opened(app, { name: 'a' }).length()).toBe(1)
  }))

testInSimulator(
  'it counts calls over a time',
  'a session in use is written about eight times in its length of life, and read once a request',
  () =>
    withBed(async (app) => {
      const txn = vi.fn(app.store.txn.bind(app.store))
      const range = vi.fn(app.store.range.bind(app.store))
      const sessions = opened({ ...app, store: overriding(app.store, { txn, range }) })
      await sessions.set('a', { cookie: cookie(app, 4_000) })
      txn.mockClear()
      for (let request = 0; request < 100; request++) {
        await sessions.get('a')
        await sessions.touch('a', { cookie: cookie(app, 4_000) })
        await sleep(app.world, 40)
      }
      expect(txn.mock.calls.length).toBeGreaterThan(1)
      expect(txn.mock.calls.length).toBeLessThanOrEqual(9)
      expect(range.mock.calls.length).toBeLessThanOrEqual(109)
      expect(await sessions.get('a')).toBeDefined()
    }),
)

test('the store has no id of any session', () =>
  withBed(async (app) => {
    const sessions = opened(app)
    for (const id of ['secret-1', 'secret-2']) await sessions.set(id, { cookie: cookie(app, 9_000) })
    await sessions.destroy('secret-2')
    const kvs: { key: string; value: Uint8Array | string }[] = [
      ...(await app.store.range({ key: '/', end: '0' })).kvs,
    ]
    const { plainKeys } = app.store
    for await (const { partition, keys } of plainKeys?.scan('') ?? [])
      for (const key of keys) kvs.push({ key, value: (await plainKeys?.get(partition, key))?.value ?? '' })
    expect(kvs.length).toBeGreaterThanOrEqual(2)
    for (const { key, value } of kvs) expect(key + Buffer.from(value).toString()).not.toContain('secret')
    expect(JSON.stringify(await sessions.all())).not.toContain('secret')
    expect(kvs.filter(({ key }) => key.includes('ended/web/'))).toHaveLength(1)
  }))

test('options that are not allowed are refused', () =>
  withBed(async (app) => {
    for (const options of [{ name: '' }, { idle: '10ms' }, { maxBytes: 0 }, { maxBytes: 2 ** 40 }] as const)
      expect(() => opened(app, options)).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
  }))
