import { open } from 'althing'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { runCommand } from '../../src/cli/command-run.test-support.ts'
import type { Finding } from '../../src/server/diagnosis/finding.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'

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

  test.for(['files ls / --blobs memory:', 'files collect --blobs memory:', 'id new'])(
    'runs `%s` with --accept or ALTHING_ACCEPT',
    async (line) => {
      expect((await run(line)).err).toContain(`ALTHING_ACCEPT=${accept.join()}`)
      expect(await run(`${line} --accept ${accept.join()}`)).toMatchObject({ code: 0 })
      expect((await run(`${line} --accept durabel`)).err).toMatch(/durabel.*one of linearizable/)
      vi.stubEnv('ALTHING_ACCEPT', accept.join())
      expect(await run(line)).toMatchObject({ code: 0 })
    },
  )

  test('gets one warning from doctor for each setting, and one for their effect', async () => {
    await using althing = await open(server.url, { accept })
    await althing.locks.with('a', () => althing.queues.open('b').add(1))
    const { findings } = JSON.parse((await run('doctor --json')).out) as { findings: Finding[] }
    expect(findings.filter(({ severity }) => severity !== 'ok').map(({ advice }) => advice)).toEqual(
      ['appendonly', 'appendfsync', 'maxmemory', accept.join()].map((text) => expect.stringContaining(text)),
    )
  })
})
