import { AsyncLocalStorage } from 'node:async_hooks'
import { request } from 'node:http'
import { type Althing, open } from 'althing'
import {
  type ConsolePermission,
  expressConsole,
  fetchConsole,
  honoConsole,
  serveConsole,
} from 'althing/console'
import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { openedStoreOf, startConsole } from '../../src/programs/console/store-console.ts'
import type { Route } from '../../src/server/http/route.ts'
import { type MountedApp, mountedApps } from './mounted-apps.ts'

type Headers = Readonly<Record<string, string>>
type Place = Pick<Route, 'method' | 'path'>

const token = 'a-token-for-the-tests'
const ownPage = { 'x-althing-console': '1' }
const admin = { ...ownPage, cookie: 'role=admin' }
const json = { 'content-type': 'application/json' }
const pages = ['/', '/icon.svg', '/docs', '/openapi.json', '/nothing'].map(
  (path): Place => ({ method: 'get', path }),
)
let althing: Althing
let routes: readonly Route[]
let changes: readonly Route[]

beforeAll(async () => {
  althing = await open('memory:')
  const access = { isOpen: true, identify: () => expect.unreachable() }
  const table = await startConsole(openedStoreOf({ althing }, []), { mode: 'mounted', access, alerts: false })
  await table.close()
  routes = table.routes
  changes = routes.filter(({ method, isRead }) => method !== 'get' && isRead !== true)
  expect(Math.min(changes.length, routes.length - changes.length)).toBeGreaterThan(50)
})
afterAll(() => althing.close())

/** Unlike `fetch`, it sends any header. */
function statusOf(url: string, { method, path }: Place, headers: Headers): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(url + path.slice(1).replaceAll(/\{\w+\}/g, '1'), { method, headers }, (reply) =>
      resolve(reply.resume().on('error', () => {}).statusCode),
    )
      .on('error', reject)
      .end()
  })
}

/** The places that answer with another status. */
async function exceptions(
  url: string,
  places: readonly Place[],
  headers: Headers,
  status = 403,
): Promise<string[]> {
  const found: string[] = []
  for (const place of places)
    if ((await statusOf(url, place, headers)) !== status) found.push(`${place.method} ${place.path}`)
  return found
}

describe.each(Object.entries(mountedApps))('mounted in %s', (name, start) => {
  let app: MountedApp
  beforeAll(async () => {
    app = await start({ althing, alerts: false })
  })
  afterAll(() => app[Symbol.asyncDispose]())
  const call = (method: string, path: string, body?: string | Uint8Array, headers: Headers = {}) =>
    fetch(`${app.url}api/v1/${path}`, { method, body, headers: { ...admin, ...headers } })

  test('every route and page refuses a caller without permission', async () => {
    expect(await exceptions(app.url, [...routes, ...pages], ownPage)).toEqual([])
    expect(await exceptions(app.url, pages, { cookie: 'role=customer' })).toEqual([])
    expect(await exceptions(app.url, pages, { cookie: 'role=broken' }, 500)).toEqual([])
  })

  test('a read-only caller can read, and is refused every change', async () => {
    const viewer = { ...ownPage, cookie: 'role=viewer' }
    expect(await exceptions(app.url, changes, viewer)).toEqual([])
    expect(await (await call('GET', 'snapshot', undefined, viewer)).json()).toMatchObject({
      user: 'ada',
      isReadOnly: true,
    })
  })

  test("another site's page cannot use the cookie", async () => {
    expect(await exceptions(app.url, changes, { cookie: admin.cookie })).toEqual([])
    const some = routes.filter(({ path }) => ['/api/v1/kv/{key}', '/metrics'].includes(path))
    const foreign: Headers[] = [
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site' },
      { origin: 'http://127.0.0.1:1' },
      { origin: 'null' },
    ]
    for (const headers of foreign)
      expect(await exceptions(app.url, some, { ...admin, ...headers })).toEqual([])
    const behindProxy = { ...admin, origin: 'https://shop.test', 'sec-fetch-site': 'same-origin' }
    expect(await statusOf(app.url, { method: 'put', path: '/api/v1/kv/1' }, behindProxy)).toBe(200)
  })

  test("bodies arrive intact after the application's parsers, or are refused", async () => {
    const added = await call('POST', `queues/a%2Fb/jobs`, JSON.stringify({ data: '"é"', id: name }), json)
    expect(added.status, await added.text()).toBe(200)
    expect(await (await call('GET', `queues/a%2Fb/jobs/${name}`)).text()).toContain('é')
    await call('PUT', 'kv/text', `é ${name}`)
    expect(await (await call('GET', 'kv/text?raw=true')).text()).toBe(`é ${name}`)
    const { status } = await call('PUT', `kv/${name}`, '{ "a": 1.0 }', json)
    if (name === 'Express') expect(status).toBe(400)
    else expect(await (await call('GET', `kv/${name}?raw=true`)).text()).toBe('{ "a": 1.0 }')
    const bytes = Buffer.alloc(2_000_000, `\xff${name}`, 'latin1')
    await call('PUT', 'files/content/big', bytes, { 'content-type': 'application/octet-stream' })
    expect(bytes.equals(Buffer.from(await (await call('GET', 'files/content/big')).arrayBuffer()))).toBe(true)
  })

  test('the path without its slash leads to the page, and events stream', async () => {
    const reply = await fetch(`${app.url.slice(0, -1)}?a=1`, { headers: admin })
    expect(reply.url).toBe(`${name === 'a fetch handler' ? app.url.slice(0, -1) : app.url}?a=1`)
    const reader = (await call('GET', 'watch?key=a')).body?.getReader()
    expect(Buffer.from((await reader?.read())?.value).toString()).toContain('event: created')
    await reader?.cancel()
  })
})

test('readOnly overrides authorize, and no route that it allows writes', async () => {
  await using fresh = await open('memory:')
  await using app = await mountedApps.Express({ althing: fresh, readOnly: true, alerts: false })
  const revision = async () => (await fresh.raw.range({ key: 'a' })).revision
  const before = await revision()
  expect(await exceptions(app.url, changes, admin)).toEqual([])
  for (const route of routes.filter((each) => !changes.includes(each)))
    expect([401, 403, 500], route.path).not.toContain(await statusOf(app.url, route, admin))
  expect(await revision()).toBe(before)
})

test('Hono serves files without a Node.js server', async () => {
  const app = new Hono().use(honoConsole({ althing, alerts: false, authorize: () => true }))
  await app.request('/api/v1/files/content/plain', { method: 'PUT', body: 'text', headers: ownPage })
  expect(await (await app.request('/api/v1/files/content/plain')).text()).toBe('text')
})

test('fetch handlers share a console, but not their authorization', async () => {
  await using fresh = await open('memory:')
  const { attached } = openedStoreOf({ althing: fresh }, [])
  const before = attached.size
  const ask = async (isAllowed: boolean, place: string) => {
    const handle = fetchConsole({ althing: fresh, path: '/admin/', authorize: () => isAllowed })
    return (await handle(new Request(`http://localhost${place}/health`))).status
  }
  expect([await ask(true, '/admin'), await ask(false, '/admin'), await ask(true, '/admins')]).toEqual([
    200, 403, 404,
  ])
  expect(attached.size).toBe(before + 1)
  expect(() => fetchConsole({ althing: fresh, path: '/admin' } as never)).toThrow('authorize')
  expect(() => fetchConsole({ althing: fresh, path: '/admin/*', authorize: () => true })).toThrow('path')
})

/** Ends the waits between the checks of event streams at once. */
function hurryChecks(): Disposable {
  const { timers } = althing.world
  const after = timers.after.bind(timers)
  return vi.spyOn(timers, 'after').mockImplementation((ms, ...rest) => after(ms === 30_000 ? 5 : ms, ...rest))
}

test.for<[string, () => ConsolePermission]>([
  ['refuses', () => false],
  ['allows only masked reads', () => 'read-only'],
  ['throws', () => expect.unreachable()],
])('an event stream ends once authorize %s', async ([, later]) => {
  using _ = hurryChecks()
  const session = new AsyncLocalStorage<string>()
  let calls = 0
  const authorize = () => (++calls <= 3 ? session.getStore() === 'ada' : later())
  const handle = fetchConsole({ althing, path: '/', alerts: false, authorize })
  const reply = await session.run('ada', () => handle(new Request('http://localhost/api/v1/watch?prefix=a')))
  expect(await reply.text()).toContain('no longer authorized')
  expect(calls).toBe(4)
})

test('no console is open by default', async () => {
  expect(() => expressConsole({ althing } as never)).toThrow('authorize')
  expect(() => expressConsole({ althing, authorize: () => true, readonly: true } as never)).toThrow(
    'readOnly',
  )
  for (const options of [{ listen: '0.0.0.0:0' }, { listen: '127.0.0.1:0', token: '' }])
    await expect(serveConsole({ althing, ...options })).rejects.toMatchObject({ details: { field: 'token' } })
})

describe('on its own port', () => {
  const listen = '127.0.0.1:0'

  test('every route but the probe needs the token', async () => {
    await using server = await serveConsole({ althing, listen, token })
    const all: Place[] = [
      ...routes,
      { method: 'get', path: '/api/v1/login' },
      { method: 'post', path: '/api/v1/login' },
    ]
    for (const headers of [ownPage, { authorization: `Bearer ${token}x` }])
      expect(await exceptions(server.url, all, headers, 401)).toEqual(['get /health'])
    const login = await fetch(`${server.url}api/v1/login`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
    })
    const cookie = login.headers.get('set-cookie')?.split(';')[0] ?? ''
    expect(await exceptions(server.url, changes, { cookie })).toEqual([])
    expect(await statusOf(server.url, { method: 'put', path: '/api/v1/kv/1' }, { cookie, ...ownPage })).toBe(
      200,
    )
  })

  test('behind a TLS proxy the cookie is Secure, and signing out ends its streams', async () => {
    using _ = hurryChecks()
    await using server = await serveConsole({ althing, listen, token })
    const origin = new URL(server.url).origin.replace('http', 'https')
    const headers = { authorization: `Bearer ${token}`, origin }
    const login = await fetch(`${server.url}api/v1/login`, { method: 'POST', headers })
    const [cookie = '', ...attributes] = login.headers.get('set-cookie')?.split('; ') ?? []
    expect(attributes).toContain('Secure')
    const stream = await fetch(`${server.url}api/v1/watch?prefix=a`, { headers: { cookie } })
    await fetch(`${server.url}api/v1/login`, { method: 'DELETE', headers: { cookie, ...ownPage } })
    expect(await stream.text()).toContain('no longer authorized')
  })

  test('read-only allows signing in, and no change', async () => {
    await using server = await serveConsole({ althing, listen, token, readOnly: true })
    const all: Place[] = [...changes, { method: 'post', path: '/api/v1/login' }]
    expect(await exceptions(server.url, all, { authorization: `Bearer ${token}` })).toEqual([
      'post /api/v1/login',
    ])
  })

  test('without a token, it prints an address with a new one, which only probes and exporters can do without', async () => {
    using printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
    await using server = await serveConsole({ althing, listen })
    await using other = await serveConsole({ althing, listen })
    expect(printed).toHaveBeenCalledWith(`Althing console: ${server.url}\n`)
    const { origin, pathname } = new URL(server.url)
    for (const root of ['/', new URL(other.url).pathname])
      expect(await exceptions(origin + root, routes, ownPage, 401)).toEqual([
        'get /health',
        'get /metrics',
        'post /v1/traces',
        'post /v1/logs',
        'post /v1/metrics',
        'post /api/v1/latency/counts',
        'post /api/v1/traces/chosen',
      ])
    expect((await fetch(`${server.url}api/v1/kv/1`, { method: 'PUT' })).status).toBe(200)
    expect((await fetch(server.url.slice(0, -1))).url).toBe(server.url)
    const bearer = { authorization: `Bearer ${pathname.split('/')[2]}` }
    expect((await fetch(`${origin}/api/v1/kv/1`, { headers: bearer })).status).toBe(200)
  })

  test('a given token is not part of the address, but may be added to it', async () => {
    const odd = 'a/token?with%odd#characters'
    await using server = await serveConsole({ althing, listen, token: odd })
    expect(new URL(server.url).pathname).toBe('/')
    expect((await fetch(`${server.url}t/${encodeURIComponent(odd)}/metrics`)).status).toBe(200)
  })

  test('with a generated token, it refuses other host names and other origins', async () => {
    await using server = await serveConsole({ althing, listen })
    expect(await exceptions(server.url, routes, { host: 'rebound.test' })).toEqual(['get /health'])
    expect(await exceptions(server.url, routes, { origin: 'http://127.0.0.1:1' })).toEqual(['get /health'])
  })
})

test('without a Node.js server, Hono gets compressed scripts, and a fetch handler plain ones', async () => {
  await using fresh = await open('memory:')
  const options = { althing: fresh, authorize: () => true, alerts: false }
  const app = new Hono().use('/admin/*', honoConsole(options))
  const script = /assets\/[^"]+\.js/.exec(await (await app.request('/admin/')).text())?.[0]
  const asked = new Request(`http://localhost/admin/${script}`, { headers: { 'accept-encoding': 'gzip' } })
  const replies = [await app.fetch(asked), await fetchConsole({ ...options, path: '/admin' })(asked)]
  expect(replies.map(({ headers }) => headers.get('content-encoding'))).toEqual(['gzip', null])
})

test('without a Node.js server, Hono redirects to the slash, unless that would loop', async () => {
  await using fresh = await open('memory:')
  const app = new Hono().use(
    '/admin/*',
    honoConsole({ althing: fresh, authorize: () => true, alerts: false }),
  )
  const visit = async (path = '/admin?a=1') => {
    const { status, headers } = await app.request(path)
    return headers.get('location') ?? status
  }
  const slash = './admin/?a=1'
  expect(await Promise.all([visit(), visit(), visit(), visit()])).toEqual([slash, slash, slash, 200])
  expect([await visit('/admin/'), await visit()]).toEqual([200, slash])
  vi.stubEnv('NEXT_RUNTIME', 'nodejs')
  expect(await visit().finally(() => vi.unstubAllEnvs())).toBe(200)
})
