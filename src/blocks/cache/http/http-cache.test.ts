import {
  createServer,
  type IncomingMessage,
  request as httpRequest,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { waitFor } from '../../../../test/levels/wait-for.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { createHttpCache, type HttpCache, type HttpCacheOptions } from './http-cache.ts'

type Handler = (request: Request) => Response | Promise<Response>
/** Sends a request through the cache; `url` is the path. */
type Ask = (url: string, init?: RequestInit) => Promise<Response>

const real = createNodeWorld({ dataFolder: '/nowhere' })
let aheadMs = 0
const world = {
  ...real,
  clock: { monotonicMs: () => real.clock.monotonicMs(), wallMs: () => real.clock.wallMs() + aheadMs },
}
const pass = (seconds: number): void => {
  aheadMs += seconds * 1_000
}

const servers: Server[] = []
afterEach(async () => {
  aheadMs = 0
  await Promise.all(
    servers.splice(0).map((server) => {
      server.closeAllConnections()
      return new Promise((resolve) => server.close(resolve))
    }),
  )
})

/** A server of Node.js with the middleware, before a handler that answers as `handler` does. */
async function throughNode(cache: HttpCache, handler: Handler): Promise<Ask> {
  const server = createServer((request, response) => {
    cache.middleware(request, response, () => {
      const headers = Object.entries(request.headers).map(([name, value]): [string, string] => [
        name,
        String(value),
      ])
      const asked = new Request(`http://${request.headers.host}${request.url}`, {
        method: request.method ?? 'GET',
        headers,
      })
      Promise.resolve(asked)
        .then(handler)
        .then(async (answer) => {
          response.writeHead(answer.status, [...answer.headers].flat())
          for await (const chunk of answer.body ?? []) response.write(chunk)
          response.end()
        })
        .catch(() => {
          response.statusCode = 500
          response.end('an error')
        })
    })
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  return (url, init) => fetch(`http://127.0.0.1:${port}${url}`, { redirect: 'manual', ...init })
}

async function throughFetch(cache: HttpCache, handler: Handler): Promise<Ask> {
  const cached = cache.fetch(handler)
  return (url, init) => cached(new Request(`http://127.0.0.1${url}`, init))
}

describe.each([
  ['Node.js', throughNode],
  ['fetch', throughFetch],
])('a handler in the style of %s', (_, through) => {
  const start = async (handler: Handler, options: Partial<HttpCacheOptions> = {}) => {
    const cache = createHttpCache({ world, ...options })
    const called = vi.fn(handler)
    return { cache, called, ask: await through(cache, called) }
  }
  const textOf = async (answer: Promise<Response>): Promise<string> => (await answer).text()
  /** Answers with the number of the call. */
  const counting = (headers: Record<string, string>): Handler => {
    let calls = 0
    return () => new Response(String(++calls), { headers })
  }

  test('is asked again only when its response is no longer fresh', async () => {
    const { ask, cache } = await start(counting({ 'cache-control': 'max-age=60' }))
    expect(await textOf(ask('/'))).toBe('1')
    pass(59)
    const second = await ask('/')
    expect(await second.text()).toBe('1')
    expect(second.headers.get('age')).toBe('59')
    expect(second.headers.get('cache-status')).toBe('althing; hit')
    pass(1)
    expect(await textOf(ask('/'))).toBe('2')
    expect(cache.statistics).toMatchObject({ hits: 1, loads: 2 })
  })

  test('is asked once for many requests at a time', async () => {
    const go = Promise.withResolvers<void>()
    const { ask, called } = await start(async () => {
      await go.promise
      return new Response('page', { headers: { 'cache-control': 'max-age=60' } })
    })
    const answers = Array.from({ length: 100 }, () => textOf(ask('/')))
    await waitFor(() => expect(called).toHaveBeenCalled())
    go.resolve()
    expect(new Set(await Promise.all(answers))).toEqual(new Set(['page']))
    expect(called).toHaveBeenCalledTimes(1)
  })

  test.each([
    ['is private', { 'cache-control': 'private, max-age=60' }, {}],
    ['is not to be stored', { 'cache-control': 'No-Store, max-age=60' }, {}],
    ['sets a cookie', { 'cache-control': 'max-age=60', 'set-cookie': 'session=1' }, {}],
    [
      'answers a request with Authorization',
      { 'cache-control': 'max-age=60' },
      { authorization: 'Bearer 1' },
    ],
    ['is public and sets a cookie', { 'cache-control': 'public, max-age=60', 'set-cookie': 'session=1' }, {}],
    ['answers a request with a cookie', { 'cache-control': 'max-age=60' }, { cookie: 'session=1' }],
    ['answers a request with an API key', { 'cache-control': 'max-age=60' }, { 'x-api-key': '1' }],
    [
      'answers a request with Authorization, and must be revalidated',
      { 'cache-control': 'max-age=60, must-revalidate' },
      { authorization: 'Bearer 1' },
    ],
    ['is for a forwarded host', { 'cache-control': 'max-age=60' }, { 'x-forwarded-host': 'ada.example' }],
    ['says nothing of caching', { etag: '"1"' }, {}],
    ['differs with everything', { 'cache-control': 'max-age=60', vary: '*' }, {}],
  ])('keeps a response to its client that %s', async (_case, headers, asked) => {
    const { ask } = await start(counting(headers as Record<string, string>))
    expect(await textOf(ask('/', { headers: asked as Record<string, string> }))).toBe('1')
    expect(await textOf(ask('/'))).toBe('2')
  })

  test.each(['authorization', 'cookie', 'x-user-id'])(
    'does not answer a request with %s from what visitors got',
    async (name) => {
      const { ask } = await start(counting({ 'cache-control': 'max-age=60' }))
      expect(await textOf(ask('/'))).toBe('1')
      expect(await textOf(ask('/', { headers: { [name]: 'ada' } }))).toBe('2')
      expect(await textOf(ask('/'))).toBe('1')
    },
  )

  test.each([
    [{ 'cache-control': 'public, max-age=60' }, '1 1 1'],
    [{ 'cache-control': 's-maxage=60' }, '1 1 1'],
    [{ 'cache-control': 'max-age=60', vary: 'Cookie' }, '1 2 1'],
  ])('with %j, answers Ada, Bob and Ada with %s', async (headers, expected) => {
    const { ask } = await start(counting(headers as Record<string, string>))
    const as = (user: string) => textOf(ask('/', { headers: { cookie: `user=${user}` } }))
    expect([await as('ada'), await as('bob'), await as('ada')].join(' ')).toBe(expected)
  })

  test('answers several at once where responses are not for all', async () => {
    const both = Promise.withResolvers<void>()
    let here = 0
    const { ask } = await start(async () => {
      if (here > 0 && ++here === 3) both.resolve()
      if (here > 0) await both.promise
      here ||= 1
      return new Response('mine', { headers: { 'cache-control': 'private' } })
    })
    await textOf(ask('/'))
    expect(await Promise.all([textOf(ask('/')), textOf(ask('/'))])).toEqual(['mine', 'mine'])
  })

  test('is asked for each value of the headers that Vary names', async () => {
    const { ask, called } = await start(
      ({ headers }) =>
        new Response(headers.get('accept-language'), {
          headers: { 'cache-control': 'max-age=60', vary: 'Accept-Language' },
        }),
    )
    const inLanguage = (language: string) => textOf(ask('/', { headers: { 'accept-language': language } }))
    expect([await inLanguage('en'), await inLanguage('zh')]).toEqual(['en', 'zh'])
    expect([await inLanguage('en'), await inLanguage('zh')]).toEqual(['en', 'zh'])
    expect(called).toHaveBeenCalledTimes(2)
  })

  test('confirms a response with a 304, which renews its headers and not its body', async () => {
    const { ask, called } = await start(({ headers }) => {
      const isKnown = headers.get('if-none-match') === '"a"'
      const own = {
        'cache-control': 'max-age=60',
        etag: '"a"',
        'x-round': isKnown ? '2' : '1',
      }
      return new Response(isKnown ? null : 'body', {
        status: isKnown ? 304 : 200,
        headers: isKnown ? { ...own, 'set-cookie': 'id=7' } : own,
      })
    })
    await textOf(ask('/'))
    pass(61)
    const confirmed = await ask('/')
    expect([confirmed.status, await confirmed.text(), confirmed.headers.get('x-round')]).toEqual([
      200,
      'body',
      '2',
    ])
    const cookies = [confirmed, await ask('/')].map(({ headers }) => headers.get('set-cookie'))
    expect(cookies).toEqual(['id=7', null])
    expect(called).toHaveBeenCalledTimes(2)
  })

  test('is asked in the background while stale-while-revalidate lasts', async () => {
    const { ask, called } = await start(
      counting({ 'cache-control': 'max-age=10, stale-while-revalidate=30' }),
    )
    await textOf(ask('/?a=1'))
    pass(11)
    expect(await textOf(ask('/?a=1'))).toBe('1')
    await waitFor(async () => expect(await textOf(ask('/?a=1'))).toBe('2'))
    expect(called).toHaveBeenCalledTimes(2)
    expect(called.mock.calls[1]?.[0].url).toMatch(/\/\?a=1$/)
    pass(41)
    expect(await textOf(ask('/?a=1'))).toBe('3')
  })

  test.each(['503', 'thrown'])(
    'has its last response in place of an error (%s) while stale-if-error lasts',
    async (kind) => {
      let isDown = false
      const { ask, called } = await start(() => {
        if (isDown && kind === 'thrown') throw new Error('down')
        return isDown
          ? new Response('down', { status: 503 })
          : new Response('page', { headers: { 'cache-control': 'max-age=10, stale-if-error=60' } })
      })
      await textOf(ask('/'))
      isDown = true
      pass(11)
      expect(await textOf(ask('/'))).toBe('page')
      expect(await textOf(ask('/'))).toBe('page')
      expect(called).toHaveBeenCalledTimes(2)
      pass(60)
      const answer = await ask('/').catch(() => undefined)
      expect(answer?.status ?? 500).toBeGreaterThanOrEqual(500)
    },
  )

  test('loses what it had answered, and what it is answering, when a page is changed', async () => {
    const slow = Promise.withResolvers<void>()
    let text = 'old'
    const { ask, called } = await start(async ({ method }) => {
      if (method === 'PUT') text = 'new'
      const answer = new Response(text, { headers: { 'cache-control': 'max-age=60' } })
      if (method === 'GET' && text === 'old') await slow.promise
      return answer
    })
    const before = textOf(ask('/'))
    await waitFor(() => expect(called).toHaveBeenCalled())
    await textOf(ask('/', { method: 'PUT' }))
    slow.resolve()
    expect(await before).toBe('old')
    expect(await textOf(ask('/'))).toBe('new')
    expect(await textOf(ask('/'))).toBe('new')
    expect(called).toHaveBeenCalledTimes(3)
  })

  test('does not bring a deleted page back in place of the load that it has ended', async () => {
    const slow = Promise.withResolvers<void>()
    const headers = { 'cache-control': 'max-age=60, stale-if-error=600' }
    let calls = 0
    const { ask, called } = await start(async () => {
      const call = ++calls
      if (call === 2) await slow.promise
      return new Response(String(call), { headers })
    })
    await textOf(ask('/'))
    pass(61)
    const renewing = textOf(ask('/'))
    await waitFor(() => expect(called).toHaveBeenCalledTimes(2))
    await textOf(ask('/', { method: 'PUT' }))
    expect(await textOf(ask('/'))).toBe('4')
    slow.resolve()
    await renewing
  })

  test('loses a page with each of two changes that overlap', async () => {
    const slow = Promise.withResolvers<void>()
    let text = 'old'
    const { ask, called } = await start(async ({ method }) => {
      if (method === 'POST') await slow.promise
      if (method !== 'GET') text = method
      return new Response(text, { headers: { 'cache-control': 'max-age=60' } })
    })
    const posting = textOf(ask('/', { method: 'POST' }))
    await waitFor(() => expect(called).toHaveBeenCalled())
    await textOf(ask('/', { method: 'PUT' }))
    expect(await textOf(ask('/'))).toBe('PUT')
    slow.resolve()
    await posting
    expect(await textOf(ask('/'))).toBe('POST')
  })

  test('keeps 16 responses of one URL', async () => {
    const { ask } = await start(counting({ 'cache-control': 'max-age=60', vary: 'x-kind' }))
    const of = (kind: number) => textOf(ask('/', { headers: { 'x-kind': String(kind) } }))
    for (let kind = 1; kind <= 17; kind++) await of(kind)
    expect([await of(2), await of(1)]).toEqual(['2', '18'])
  })

  test('leaves the cache in peace where a change fails', async () => {
    let calls = 0
    const { ask } = await start(
      ({ method }) =>
        new Response(String(++calls), {
          status: method === 'POST' ? 400 : 200,
          headers: { 'cache-control': 'max-age=60' },
        }),
    )
    await textOf(ask('/'))
    await textOf(ask('/', { method: 'POST' }))
    expect(await textOf(ask('/'))).toBe('1')
  })

  test('serves HEAD, ranges and conditions from a stored response', async () => {
    const { ask, called } = await start(
      () => new Response('0123456789', { headers: { 'cache-control': 'max-age=60', etag: '"a"' } }),
    )
    await textOf(ask('/'))
    const head = await ask('/', { method: 'HEAD' })
    expect([head.headers.get('content-length'), await head.text()]).toEqual(['10', ''])
    const part = await ask('/', { headers: { range: 'bytes=2-4' } })
    expect([part.status, part.headers.get('content-range'), await part.text()]).toEqual([
      206,
      'bytes 2-4/10',
      '234',
    ])
    expect(await textOf(ask('/', { headers: { range: 'bytes=-3' } }))).toBe('789')
    expect((await ask('/', { headers: { range: 'bytes=10-' } })).status).toBe(416)
    expect(await textOf(ask('/', { headers: { range: 'bytes=2-4', 'if-range': '"b"' } }))).toBe('0123456789')
    expect((await ask('/', { headers: { 'if-none-match': 'W/"a"' } })).status).toBe(304)
    expect(called).toHaveBeenCalledTimes(1)
  })

  test('answers ranges itself where nothing is stored, and these are not taken for the whole', async () => {
    const { ask } = await start(({ headers }) =>
      headers.has('range')
        ? new Response('23', {
            status: 206,
            headers: { 'cache-control': 'max-age=60', 'content-range': 'bytes 2-3/10' },
          })
        : new Response('0123456789', { headers: { 'cache-control': 'max-age=60' } }),
    )
    const part = await ask('/', { headers: { range: 'bytes=2-3' } })
    expect([part.status, await part.text()]).toEqual([206, '23'])
    expect(await textOf(ask('/'))).toBe('0123456789')
  })

  test('sends a long response whole, which is not kept', async () => {
    const { ask, called } = await start(
      () => new Response('x'.repeat(100_000), { headers: { 'cache-control': 'max-age=60' } }),
      { maxBodyBytes: 99_999 },
    )
    for (const _ of [1, 2]) expect(await textOf(ask('/'))).toHaveLength(100_000)
    expect(called).toHaveBeenCalledTimes(2)
  })

  test('is asked anew when a page is deleted', async () => {
    const { ask, cache } = await start(counting({ 'cache-control': 'max-age=60' }))
    const answer = await ask('/')
    await answer.text()
    await cache.delete(answer.url || 'http://127.0.0.1/')
    expect(await textOf(ask('/'))).toBe('2')
  })
})

test('a client that leaves does not keep the others waiting', async () => {
  const cache = createHttpCache({ world })
  let calls = 0
  const ask = await throughNode(cache, () =>
    ++calls === 1
      ? new Promise<Response>(() => {})
      : new Response('page', { headers: { 'cache-control': 'max-age=60' } }),
  )
  const leaving = new AbortController()
  const left = ask('/', { signal: leaving.signal }).catch(() => 'left')
  await waitFor(() => expect(calls).toBe(1))
  const other = ask('/')
  leaving.abort()
  expect(await left).toBe('left')
  expect(await (await other).text()).toBe('page')
})

/** A server of Node.js whose handler has the response itself. */
async function answering(
  handler: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<Ask> {
  const { middleware } = createHttpCache({ world })
  const server = createServer((request, response) =>
    middleware(request, response, () => handler(request, response)),
  )
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  return (url, init) => fetch(`http://127.0.0.1:${port}${url}`, init)
}

test('a handler may send the head of a 304 ahead', async () => {
  const ask = await answering((request, response) => {
    const isKnown = request.headers['if-none-match'] === '"a"'
    response.writeHead(isKnown ? 304 : 200, { 'Cache-Control': 'max-age=60', ETag: '"a"' })
    response.flushHeaders()
    response.end(isKnown ? undefined : 'page')
  })
  for (const _ of [1, 2]) {
    const answer = await ask('/')
    expect([answer.status, await answer.text()]).toEqual([200, 'page'])
    pass(61)
  }
})

test('a cookie that is added at the last moment keeps a response to its client', async () => {
  let visitors = 0
  const ask = await answering((_request, response) => {
    // As middleware for sessions does it.
    const { writeHead } = response
    response.writeHead = (...given: unknown[]) => {
      response.setHeader('set-cookie', `visitor=${++visitors}`)
      return Reflect.apply(writeHead, response, given)
    }
    response.setHeader('cache-control', 'max-age=60')
    response.end('page')
  })
  const cookies = [await ask('/'), await ask('/')].map(({ headers }) => headers.get('set-cookie'))
  expect(cookies).toEqual(['visitor=1', 'visitor=2'])
})

test('headers that were set before the cache are those of each request', async () => {
  const { middleware } = createHttpCache({ world })
  let requests = 0
  const server = createServer((request, response) => {
    response.setHeader('x-request', ++requests)
    middleware(request, response, () => {
      response.setHeader('cache-control', 'max-age=60')
      response.end('page')
    })
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const answers = [await fetch(url), await fetch(url)]
  expect(answers.map(({ headers }) => headers.get('x-request'))).toEqual(['1', '2'])
  expect(answers[1]?.headers.get('cache-status')).toBe('althing; hit')
})

test('a host that would pass for another page is not cached', async () => {
  const cache = createHttpCache({ world })
  const ask = await throughNode(
    cache,
    () => new Response('page', { headers: { 'cache-control': 'max-age=60' } }),
  )
  const { port } = new URL((await ask('/')).url)
  const status = await new Promise((resolve) => {
    httpRequest({ port, host: '127.0.0.1', path: '/b', headers: { host: 'example.com/a' } }, (answer) =>
      resolve(answer.resume().headers['cache-control']),
    ).end()
  })
  expect(status).toBe('max-age=60')
  expect(cache.statistics.loads).toBe(1)
})

test('options that cannot be are refused', () => {
  expect(() => createHttpCache({ world, maxBytes: 0 })).toThrow(/maxBytes.*0/)
  expect(() => createHttpCache({ world, loadWait: 'soon' })).toThrow(/loadWait.*soon/)
})

describe('a handler that takes a Request', () => {
  const broken = (init: ResponseInit) =>
    new Response(new ReadableStream({ pull: (stream) => stream.error(new Error('broke off')) }), init)
  const page = (text: string, control: string) =>
    new Response(text, { headers: { 'cache-control': control } })
  const askOf = (
    answers: (() => Response | Promise<Response>)[],
    options: Partial<HttpCacheOptions> = {},
  ) => {
    const cached = createHttpCache({ world, ...options }).fetch(() => (answers.shift() as () => Response)())
    return async () => (await cached(new Request('http://127.0.0.1/'))).text()
  }

  test('whose body breaks off in the background ends no process', async () => {
    const control = 'max-age=60, stale-while-revalidate=600'
    const ask = askOf([() => page('old', control), () => broken({}), () => page('new', control)])
    await ask()
    pass(61)
    await waitFor(async () => expect(await ask()).toBe('new'))
  })

  test('whose error breaks off keeps nobody waiting', async () => {
    const control = 'max-age=60, stale-if-error=600'
    const ask = askOf(
      [() => page('old', control), () => broken({ status: 500 }), () => page('new', control)],
      { loadWait: '1h' },
    )
    await ask()
    pass(61)
    await expect(ask()).rejects.toThrow('broke off')
    expect(await ask()).toBe('new')
  })

  test('that never answers does not stop the page from being renewed', async () => {
    const control = 'max-age=60, stale-while-revalidate=600'
    const ask = askOf([() => new Promise(() => {}), () => page('old', control), () => page('new', control)], {
      loadWait: 1,
    })
    void ask()
    expect(await ask()).toBe('old')
    pass(61)
    await waitFor(async () => expect(await ask()).toBe('new'))
  })
})
