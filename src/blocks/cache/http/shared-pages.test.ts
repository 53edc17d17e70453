import { open } from 'althing'
import { expect, test, vi } from 'vitest'
import { waitFor } from '../../../../test/levels/wait-for.ts'
import { createHttpCache, type HttpCache } from './http-cache.ts'
import type { SharedPage } from './page-storage.ts'

test('a page that one process has loaded is served by another, with all its bytes', async () => {
  await using althing = await open('memory:')
  // Without a level in the process, each page comes from the store, as in another process.
  const cache = althing.caches.open<SharedPage>('pages', { memory: false })
  const bytes = Uint8Array.from({ length: 256 }, (_, index) => index)
  let calls = 0
  const processes = [1, 2].map(() =>
    createHttpCache({ world: althing.world, cache }).fetch(() => {
      calls++
      return new Response(bytes, { headers: { 'cache-control': 'max-age=60', 'content-type': 'image/png' } })
    }),
  )
  for (const ask of processes) {
    const answer = await ask(new Request('http://localhost/logo.png'))
    expect(new Uint8Array(await answer.arrayBuffer())).toEqual(bytes)
    expect(answer.headers.get('content-type')).toBe('image/png')
    await waitFor(async () => expect(await cache.get('http://localhost/logo.png')).toBeDefined())
  }
  expect(calls).toBe(1)
})

test('a response that was begun before another process deleted the page is not kept', async () => {
  await using althing = await open('memory:')
  const [loader, writer] = [1, 2].map(() =>
    createHttpCache({ world: althing.world, cache: althing.caches.open('pages') }),
  ) as [HttpCache, HttpCache]
  const url = 'http://localhost/'
  let [version, calls] = [1, 0]
  const ask = loader.fetch(async () => {
    const response = new Response(String(version), { headers: { 'cache-control': 'max-age=60' } })
    // The second deletion must be told from the first.
    if (++calls <= 2) {
      version++
      await writer.delete(url)
    }
    return response
  })
  const text = async () => await (await ask(new Request(url))).text()
  await waitFor(async () => expect(await text()).toBe('3'))
  await waitFor(async () => {
    await text()
    const { hits } = loader.statistics
    expect([await text(), loader.statistics.hits]).toEqual(['3', hits + 1])
  })
})

test('a response that a store cannot hold is sent and not kept', async () => {
  await using althing = await open('memory:')
  const log = vi.spyOn(althing.world.logger, 'log')
  const pages = createHttpCache({ world: althing.world, cache: althing.caches.open('pages') })
  let calls = 0
  const ask = pages.fetch(() => {
    calls++
    return new Response('x'.repeat(1_000_000), { headers: { 'cache-control': 'max-age=60' } })
  })
  for (const _ of [1, 2])
    expect(await (await ask(new Request('http://localhost/'))).text()).toHaveLength(1_000_000)
  expect(calls).toBe(2)
  expect(log).not.toHaveBeenCalled()
})

test('the shared cache does not hold the cookie by which a page varies', async () => {
  await using althing = await open('memory:')
  const cache = althing.caches.open<SharedPage>('pages')
  const headers = { 'cache-control': 'max-age=60', vary: 'Cookie' }
  const ask = createHttpCache({ world: althing.world, cache }).fetch(() => new Response('page', { headers }))
  await (await ask(new Request('http://localhost/', { headers: { cookie: 'session=hunter2' } }))).text()
  await waitFor(async () => expect(await cache.get('http://localhost/')).toHaveLength(1))
  expect(JSON.stringify(await cache.get('http://localhost/'))).not.toContain('hunter2')
})

test.each([
  [{ 'cache-control': 'public, max-age=60' }, 'stored'],
  [{ 'cache-control': 'public, max-age=60', 'set-cookie': ['session=ada'] }, 'new'],
  [{ 'cache-control': 'max-age=60' }, 'new'],
])(
  'a page with %j, stored without a record of its cookie, gives a visitor the %s one',
  async (headers, expected) => {
    await using althing = await open('memory:')
    const cache = althing.caches.open<SharedPage>('pages')
    const times = {
      bornAtMs: althing.world.clock.wallMs(),
      freshMs: 600_000,
      staleWhileRevalidateMs: 0,
      staleIfErrorMs: 0,
    }
    await cache.set('http://localhost/', [
      { status: 200, headers, body: btoa('stored'), selectedBy: {}, ...times },
    ])
    const ask = createHttpCache({ world: althing.world, cache }).fetch(() => new Response('new'))
    expect(await (await ask(new Request('http://localhost/'))).text()).toBe(expected)
  },
)

test.each([
  [{ cookie: 'session=ada' }, { cookie: 'NGCuwHNCggl4MBpo0YaXXqc6ugit6Uc5Bb0vpQJDwJo' }],
  [
    { 'client-cert': ':YWRh:' },
    { cookie: '', ':certificate': 'ML5zU4JbKePRCZdMF5J-jOkZ8DDoRRaVEl0rXQyjKdU' },
  ],
])('a stored page answers only the request with %j, whose hash it has', async (own, selectedBy) => {
  await using althing = await open('memory:')
  const cache = althing.caches.open<SharedPage>('pages')
  const headers = { 'cache-control': 'max-age=60', vary: 'Cookie' }
  const times = { bornAtMs: 1, freshMs: 9e12, staleWhileRevalidateMs: 0, staleIfErrorMs: 0 }
  await cache.set('http://localhost/', [{ status: 200, headers, body: 'c3RvcmVk', selectedBy, ...times }])
  const ask = createHttpCache({ world: althing.world, cache }).fetch(() => new Response('new'))
  const textFor = async (init: RequestInit) =>
    await (await ask(new Request('http://localhost/', init))).text()
  expect([await textFor({ headers: own }), await textFor({})]).toEqual(['stored', 'new'])
})
