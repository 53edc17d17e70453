// LangGraph's own validation suite for checkpointers. On the servers, CI leaves its 650 cases of `list` to the long tests.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { deltaChannelHistoryTests, specTest } from '@langchain/langgraph-checkpoint-validation'
import { type Althing, open } from 'althing'
import { AlthingSaver } from 'althing/langgraph'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { RedisServer } from '../engines/servers/redis-server.ts'
import { effort, testTimeoutMs } from '../levels/level.ts'

const engines: Record<string, () => Promise<{ url: string; stop(): unknown }>> = {
  async file() {
    const folder = mkdtempSync(join(tmpdir(), 'althing-langgraph-'))
    return { url: `file:${folder}`, stop: () => rmSync(folder, { recursive: true }) }
  },
  PostgreSQL: () => PostgresServer.start(),
  Redis: () => RedisServer.start(),
}

// The suite expects Vitest's globals.
const globals = { describe, it, expect, beforeAll, afterAll, beforeEach, afterEach }
for (const [name, value] of Object.entries(globals)) vi.stubGlobal(name, value)

describe.each(Object.entries(engines))('on %s', (engine, start) => {
  let server: Awaited<ReturnType<typeof start>>
  let althing: Althing
  let count = 0
  const initializer = {
    checkpointerName: 'AlthingSaver',
    beforeAllTimeout: testTimeoutMs,
    async beforeAll() {
      server = await start()
      althing = await open(server.url, { timeout: '1m' })
    },
    async afterAll() {
      await althing?.close()
      await server?.stop()
    },
    createCheckpointer: () => new AlthingSaver(althing, { name: `test ${count++}` }),
  }
  const isWhole = engine === 'file' || effort(0, 1) === 1
  specTest(initializer, isWhole ? undefined : ['put', 'putWrites', 'getTuple', 'deleteThread'])
  deltaChannelHistoryTests(initializer)
})
