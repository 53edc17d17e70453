import { open, type OpenOptions, textCodec } from 'althing'
import { serveConsole } from 'althing/console'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { runCommand } from '../../src/programs/command/command-run.test-support.ts'
import type { Finding } from '../../src/server/diagnosis/finding.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'

const accept = ['linearizable', 'durable', 'lease-survives-failover', 'fencing'] as const

describe.skipIf(redisUnavailable() !== undefined)('a Redis with default settings', () => {
  let server: RedisServer
  beforeAll(async () => void (server = await RedisServer.start({})))
  afterAll(() => server.stop())
  afterEach(() => void vi.unstubAllEnvs())
  const run = (line: string) => runCommand([...line.split(' '), '--url', server.url])

  test('names all that it lacks in the first refusal', async () => {
    vi.stubEnv('ALTHING_ACCEPT', accept.join())
    await using strict = await open(server.url, { accept: [] })
    expect(() => strict.config).toThrow(`accept: ['${accept.join("', '")}']`)
    await using lenient = await open(server.url)
    expect(() => [lenient.config, lenient.locks, lenient.ids]).not.toThrow()
  })

  test('takes keys and jobs only with accept, and caches and limits without', async () => {
    await using althing = await open(server.url)
    const missing = { code: 'missing-guarantee' }
    await expect(althing.store.put('a', 1)).rejects.toMatchObject(missing)
    await expect(althing.store.as(textCodec).update('a', () => 'b')).rejects.toMatchObject(missing)
    expect(() => althing.store.transaction().thenPut('a', 1)).toThrow('appendonly')
    expect(() => althing.queues).toThrow('appendonly')
    expect(await althing.store.get('a')).toBeUndefined()
    expect(await althing.caches.open('prices', { load: () => 3 }).get('tea')).toBe(3)
    const limit = althing.resilience.limit('api', { calls: 1, every: '1d', shared: true })
    expect(await limit.take('ada')).toMatchObject({ waitMs: 0 })
  })

  test.for([false, true])('takes a key through the console only with accept: %s', async (accepts) => {
    await using althing = await open(server.url, { accept: accepts ? accept : [] })
    await using served = await serveConsole({ althing, listen: '127.0.0.1:0', alerts: false })
    const send = async (method: string, path: string, body: object) => {
      const headers = { 'content-type': 'application/json' }
      const answer = await fetch(`${served.url}api/v1/${path}`, {
        method,
        headers,
        body: JSON.stringify(body),
      })
      return ((await answer.json()) as { error?: { code: string } }).error?.code
    }
    const refusal = accepts ? undefined : 'missing-guarantee'
    expect([
      await send('PUT', 'kv/b', {}),
      await send('POST', 'txn', { else: [{ op: 'put', key: 'b', value: '1' }] }),
      await send('POST', 'txn', { then: [{ op: 'delete', key: 'b' }] }),
    ]).toEqual([refusal, refusal, undefined])
  })

  test("takes a durable store's topics only with accept", async () => {
    const folder = temporaryFolder('weak-log')
    onTestFinished(folder.remove)
    const publish = async (options: OpenOptions) => {
      await using althing = await open(`file:${folder.path}`, { log: server.url, ...options })
      return await althing.topics.open('orders').publish(1)
    }
    await expect(publish({})).rejects.toMatchObject({ code: 'missing-guarantee' })
    expect(await publish({ accept: ['durable'] })).toMatchObject({ offset: 0 })
  })

  test.for([
    'put a 1',
    'txn {"then":[{"op":"put","key":"a","value":"1"}]}',
    'files ls / --blobs memory:',
    'files collect --blobs memory:',
    'id new',
  ])('runs `%s` with --accept or ALTHING_ACCEPT', async (line) => {
    expect((await run(line)).err).toContain(`ALTHING_ACCEPT=${accept.join()}`)
    expect(await run(`${line} --accept ${accept.join()}`)).toMatchObject({ code: 0 })
    expect((await run(`${line} --accept durabel`)).err).toMatch(/durabel.*one of linearizable/)
    vi.stubEnv('ALTHING_ACCEPT', accept.join())
    expect(await run(line)).toMatchObject({ code: 0 })
  })

  test('gets one warning from doctor for each setting, and one for their effect', async () => {
    await using althing = await open(server.url, { accept })
    await althing.locks.with('a', () => althing.queues.open('b').add(1))
    const { findings } = JSON.parse((await run('doctor --json')).out) as { findings: Finding[] }
    expect(findings.filter(({ severity }) => severity !== 'ok').map(({ advice }) => advice)).toEqual(
      ['appendonly', 'appendfsync', 'maxmemory', accept.join()].map((text) => expect.stringContaining(text)),
    )
  })
})
