import { expect, test } from 'vitest'
import { createHttpCache } from '../../src/blocks/cache/http/http-cache.ts'
import { retryAfter } from '../../src/blocks/queues/job-errors.ts'
import { waitFor } from '../levels/wait-for.ts'
import { callbacks, openWith } from './callbacks.ts'

function buggy(): never {
  throw new Error('no order', { cause: new TypeError('no id') })
}

async function openLogged() {
  const lines: Record<string, unknown>[] = []
  const althing = await openWith(() => ({
    logger: {
      log: (level, _, fields) =>
        void (level !== 'debug' && fields?.['error'] && lines.push({ level, ...fields })),
    },
  }))
  const bug = () =>
    waitFor(() => {
      const { stack, ...line } = lines.find((each) => String(each['stack']).includes('buggy')) ?? {}
      expect(stack).toBeDefined()
      return line
    })
  return { althing, lines, bug }
}

test.each(Object.entries(callbacks))('an error in %s keeps its stack and subject', async (_, callback) => {
  const { althing, lines, bug } = await openLogged()
  const trigger = await callback.start(althing, 'orders', buggy)
  const result = await Promise.resolve(trigger('ines')).catch((error: unknown) => error)
  if (callback.isRethrown) {
    expect((result as Error).stack).toContain('buggy')
    expect(lines).toEqual([])
  } else expect(JSON.stringify(await bug())).toContain('orders')
})

test('a failed attempt is a warning, a dead job an error, and a job that is put off neither', async () => {
  const { althing, lines } = await openLogged()
  const queue = althing.queues.open('mails', { attempts: 2, backoff: { first: 1, max: 1 } })
  let runs = 0
  queue.process(() => (runs++ === 0 ? Promise.reject(retryAfter(0, 'later', { counts: false })) : buggy()))
  await expect((await queue.add(1, { id: 'm1' })).result()).rejects.toThrow('no order')
  expect(lines).toMatchObject([
    { level: 'warn', queue: 'mails', job: 'm1', attempt: 1 },
    { level: 'error', queue: 'mails', job: 'm1', attempt: 2 },
  ])
  expect(lines[1]?.['stack']).toContain('caused by: TypeError: no id')
})

test("a loader's error is logged when an old value hides it", async () => {
  const { althing, lines, bug } = await openLogged()
  const cache = althing.caches.open<number>('prices', { ttl: 20, graceFor: '1h', maxStale: '1m' })
  await cache.set('lamp', 7)
  await waitFor(async () =>
    expect([await cache.getOrLoad('lamp', buggy), lines.length > 0]).toEqual([7, true]),
  )
  expect(await bug()).toMatchObject({ cache: 'prices', key: 'lamp' })
})

test.each(['stale-if-error', 'stale-while-revalidate'])(
  "a handler's error is logged when %s hides it",
  async (rule) => {
    const { althing, lines, bug } = await openLogged()
    const headers = { 'cache-control': `max-age=1, ${rule}=600`, age: '2' }
    let calls = 0
    const serve = createHttpCache({ world: althing.world }).fetch(() =>
      calls++ === 0 ? new Response('page', { headers }) : buggy(),
    )
    const url = 'http://127.0.0.1/page'
    await waitFor(async () =>
      expect([await (await serve(new Request(url))).text(), lines.length > 0]).toEqual(['page', true]),
    )
    expect(await bug()).toMatchObject({ url })
  },
)
