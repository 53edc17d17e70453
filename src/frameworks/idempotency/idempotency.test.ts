import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { refusal } from '../../core/contracts/errors.ts'
import { open } from '../../blocks/althing.ts'
import { frameworks } from '../web-servers.test-support.ts'

describe.each(Object.entries(frameworks))('Idempotency-Key in %s', (_, start) => {
  async function served(answer: (run: number) => unknown = (run) => ({ run }), required = false) {
    const althing = await open('memory:', { accept: ['durable'] })
    const state = { runs: 0, caller: 'ada' as string | undefined }
    const handler = () => answer(++state.runs)
    const server = await start(
      { althing, idempotency: { althing, required, caller: () => state.caller } },
      { get: handler, post: handler },
    )
    onTestFinished(() => server.close().then(() => althing.close()))
    const post = (key?: string, { query = '', ...init }: RequestInit & { query?: string } = {}) =>
      fetch(`${server.url}/route${query}`, {
        method: 'POST',
        body: '{"a":1,"b":2}',
        headers: {
          'content-type': 'application/json',
          ...(key === undefined ? {} : { 'idempotency-key': key }),
        },
        ...init,
      })
    return { althing, state, post }
  }

  test('replays the first answer, but only to its caller and for its request', async () => {
    const { post, state } = await served()
    const seen = async (reply: Response) => [
      reply.status,
      reply.headers.get('content-type'),
      await reply.text(),
    ]
    const first = await seen(await post('k'))
    const again = await post('"k"', { body: '{ "b": 2, "a": 1 }' })
    expect([await seen(again), again.headers.get('idempotent-replayed')]).toEqual([first, 'true'])
    expect([
      (await post('k', { body: '{}' })).status,
      (await post('k', { query: '?to=bob' })).status,
    ]).toEqual([422, 422])
    state.caller = 'bob'
    expect([await (await post('k')).json(), await (await post()).json()]).toEqual([{ run: 2 }, { run: 3 }])
  })

  test('answers 409 while the first runs, and keeps its answer though its client has left', async () => {
    const gate = Promise.withResolvers<object>()
    const { post, state } = await served(() => gate.promise)
    const leaving = new AbortController()
    const first = post('k', { signal: leaving.signal })
    await expect.poll(() => state.runs).toBe(1)
    leaving.abort()
    await expect(first).rejects.toThrow()
    expect((await post('k')).status).toBe(409)
    gate.resolve({ paid: true })
    await expect.poll(async () => (await post('k')).json()).toEqual({ paid: true })
    expect(state.runs).toBe(1)
  })

  const hurried = {
    headers: { 'content-type': 'application/json', 'idempotency-key': 'k', 'althing-deadline-ms': '100' },
  }

  test.each(['succeeds', 'fails'])('holds the key after a 504 until the handler %s', async (end) => {
    const gate = Promise.withResolvers<object>()
    const { post, state } = await served((run) => (run === 1 ? gate.promise : { run }))
    // On a slow machine the deadline may come before the handler.
    let first = await post('k', hurried)
    for (let tries = 0; state.runs === 0 && tries < 100; tries++) first = await post('k', hurried)
    expect([first.status, await first.json()]).toMatchObject([504, { error: { outcome: 'unknown' } }])
    expect((await post('k')).status).toBe(409)
    if (end === 'fails') gate.reject(new Error('no bank'))
    else gate.resolve({ run: 1 })
    await expect.poll(async () => (await post('k')).json()).toEqual({ run: end === 'fails' ? 2 : 1 })
    const { ok, headers } = await post('k')
    expect([ok, headers.get('cache-control')]).toEqual([true, null])
    expect(headers.get('content-type')).toContain('json')
  })

  test('runs no handler if the 504 comes before the key is taken', async () => {
    const { althing, post, state } = await served()
    const gate = Promise.withResolvers<void>()
    const once = althing.transactions.once.bind(althing.transactions)
    vi.spyOn(althing.transactions, 'once').mockImplementation((...given) =>
      gate.promise.then(() => once(...given)),
    )
    expect((await post('k', hurried)).status).toBe(504)
    gate.resolve()
    await expect.poll(async () => (await post('k')).json()).toEqual({ run: 1 })
    expect(state.runs).toBe(1)
  })

  test('does not store a failure, and does not repeat work whose answer is too large', async () => {
    const { post, state } = await served((run) =>
      run === 1 ? Promise.reject(new Error('no bank')) : ['x'.repeat(300_000)],
    )
    expect((await post('k')).status).toBe(500)
    expect(await (await post('k')).text()).toHaveLength(300_004)
    expect([(await post('k')).status, state.runs]).toEqual([410, 2])
  })

  test('reports a right that the server lacks as such, and invites no retry', async () => {
    const { althing, post, state } = await served()
    vi.spyOn(althing.transactions, 'once').mockRejectedValue(
      refusal('permission-denied', 'no write on keys/'),
    )
    const reply = await post('k')
    expect([reply.status, reply.headers.get('retry-after'), state.runs]).toEqual([500, null, 0])
    const text = await reply.text()
    expect(text).toContain('permission-denied')
    expect(text).not.toContain('keys/')
  })

  test('runs no handler without a key, a caller, a body that it can compare, or the store', async () => {
    const { althing, post, state } = await served(undefined, true)
    const replies = [
      await post(),
      await post('x'.repeat(256)),
      await post('k', { body: new FormData(), headers: { 'idempotency-key': 'k' } }),
    ]
    await althing.transactions.close()
    replies.push(await post('k'))
    state.caller = undefined
    replies.push(await post('k'))
    expect([replies.map(({ status }) => status), state.runs]).toEqual([[400, 400, 415, 503, 401], 0])
  })
})
