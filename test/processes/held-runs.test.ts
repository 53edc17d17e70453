import { open } from 'althing'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'

afterAll(killAllChildren)

test.skipIf(postgresUnavailable() !== undefined).each([undefined, 'ada'])(
  'a run without a job goes to another worker after SIGKILL, and not before (key: %s)',
  async (key) => {
    const server = await PostgresServer.start()
    onTestFinished(() => server.stop())
    const starter = Child.script(fixture('holding-worker'), [server.url, ...(key === undefined ? [] : [key])])
    const line = await eventually('the second step', () =>
      starter.lines.find((each) => each.includes('holding')),
    )
    expect(await server.query('select id, key from althing.runs where owner is not null')).toEqual([
      { id: 'held', key: key ?? null },
    ])
    await using althing = await open(server.url, { timeout: '1m' })
    let isKilled = false
    const flow = althing.workflows.open('flow', async (workflow, isProbe) => {
      if (isProbe) return undefined
      const first = await workflow.step('first', () => 'repeated')
      return await workflow.step('second', ({ attempt, token }) => [
        first,
        attempt,
        isKilled,
        token > JSON.parse(line).token,
      ])
    })
    await flow.signal('held', 'unrelated')
    await flow.run(true)
    isKilled = true
    await starter.kill()
    expect(await flow.result('held')).toEqual(['before', 2, true, true])
  },
)
