import { describe, onTestFinished } from 'vitest'
import { trustLists } from '../../src/blocks/workflows/adapters/keys/run-lists.test-support.ts'
import { testRunSearch } from '../../src/blocks/workflows/storage/run-search-cases.test-support.ts'
import { open } from '../../src/index.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'

for (const [engine, Server, missing] of [
  ['PostgreSQL', PostgresServer, postgresUnavailable()],
  ['Redis', RedisServer, redisUnavailable()],
] as const)
  describe.skipIf(missing !== undefined)(`the lists on ${engine}`, { tags: 'long' }, () =>
    testRunSearch(async () => {
      const server = await Server.start()
      onTestFinished(() => server.stop())
      const althing = await open(server.url, { timeout: '1m' })
      await trustLists(althing.raw)
      return althing
    }),
  )
