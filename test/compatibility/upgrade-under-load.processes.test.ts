import { type Althing, open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { testTimeoutMs } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from '../processes/support/child.ts'
import { eventually } from '../processes/support/eventually.ts'
import { althingCommand, connected, levelOf } from './format-level.test-support.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import { recordedSetUps, withServers } from './outside-servers.ts'
import { readStored } from './stored-data.ts'

const name = 'releases/3928da52/postgres-alone'
const setUp = recordedSetUps['postgres-alone'] as (typeof recordedSetUps)[string]
const endedIds = Array.from({ length: 150 }, (_, i) => `${1_000 + i}`)
const callers = 8

afterAll(killAllChildren)

/** Reads all pages, and resolves with the ended runs that they lack. */
async function missedBySearch({ workflows }: Althing, order: 'newest' | undefined): Promise<string[]> {
  const found = new Set<string>()
  for (let cursor: string | undefined, isFirst = true; isFirst || cursor !== undefined; isFirst = false) {
    const page = await workflows.search({ name: 'ended', limit: 20, order, cursor })
    for (const { id } of page.runs) found.add(id)
    cursor = page.cursor
  }
  return endedIds.filter((id) => !found.has(id))
}

test.skipIf(setUp.store.missing !== undefined)(
  "0.5's sample database is upgraded under load, with a kill in the middle",
  { tags: 'long', timeout: 3 * testTimeoutMs },
  () =>
    withServers(setUp, async ({ store: server }, options) => {
      const { url } = server
      await server.load(readStored(`${name}.store.json.gz`))
      await using app = await open(url, options)
      await expectContents(app, name)
      // The dump still lists the workers that wrote it.
      const refused = await althingCommand(url, ['upgrade'])
      expect(refused.err).toContain('(0.5.0)')
      await using sql = await connected(url)
      const ofWorkers = `select distinct lease from keys where encode(value, 'escape') like '%"althing":"0.5%' and lease <> 0`
      for (const { lease } of (await sql.query(ofWorkers)).rows) await app.raw.revokeLease(Number(lease))

      const ended = app.workflows.open('ended', (workflow) => workflow.step('only', () => workflow.id))
      await Promise.all(endedIds.map((id) => ended.run(null, { id })))
      const workers = [1, 2].map(() => Child.script(fixture('upgraded-worker'), [url]))
      for (const worker of workers) await worker.event({ event: 'ready' })

      const load = app.workflows.open('load')
      const state = { started: 0, done: 0, isOver: false, failures: [] as unknown[] }
      const repeat = async (work: () => Promise<void>): Promise<void> => {
        while (!state.isOver) await work().catch((error: unknown) => state.failures.push(error))
      }
      const call = async (): Promise<void> => {
        const n = state.started++
        const id = `${n}`
        await load.start(n, { id, key: `customer ${n % 2}` })
        const converse = async (): Promise<void> => {
          await load.signal(id, 'note', 'a')
          expect(await load.update(id, 'ask', -n - 1, { timeout: '2m' })).toBe(-n - 1)
          await load.signal(id, 'note', 'b')
        }
        const [result] = await Promise.all([load.result(id), converse()])
        expect(result).toEqual([n, n * 2, 'a', 'b'])
        state.done++
      }
      const search = (order?: 'newest') => async () => expect(await missedBySearch(app, order)).toEqual([])
      const work = [...Array.from({ length: callers }, () => call), search(), search('newest')].map(repeat)
      const goesOn = (what: string) => {
        const goal = state.done + 2 * callers
        return eventually(what, () => state.done >= goal || state.failures.length > 0)
      }
      try {
        await goesOn('runs end before the upgrade')
        // The locked row stops the command halfway.
        await sql.query('begin')
        await sql.query(`select from keys where key = '/althing/transactions/ended/ended/1075' for update`)
        const killed = Child.command(['upgrade', '--url', url])
        const isBlocked =
          'select from pg_locks where pg_backend_pid() = any(pg_blocking_pids(pid)) and locktype = $1'
        await eventually(
          'it waits',
          async () => (await sql.query(isBlocked, ['transactionid'])).rowCount !== 0,
        )
        await killed.kill()
        await sql.query('rollback')
        expect(killed.errors).toContain('Moving workflow runs to tables: 0 of')
        await goesOn('runs end in a half-moved store')
        expect(await levelOf(app)).toEqual({ level: 2, isMoving: true })

        const second = JSON.parse((await althingCommand(url, ['upgrade', '--json'])).out)
        expect(second).toMatchObject({ from: 2, to: 2, wasUnfinished: true })
        expect(second.steps[0].count).toBeGreaterThan(0)
        await goesOn('runs end after the upgrade')
      } finally {
        state.isOver = true
      }
      await eventually('the callers end', () => Promise.all(work))
      expect(state.failures).toEqual([])
      expect(await levelOf(app)).toEqual({ level: 2 })

      const steps = Array.from({ length: state.started }, (_, n) =>
        ['first', 'answer', 'book', 'last'].map((step) => `${n} ${step}`),
      )
      const executed = () =>
        workers.flatMap(({ events }) => events.flatMap(({ did }) => (did as string) ?? []))
      await expect.poll(() => executed().sort()).toEqual(steps.flat().sort())
      for (const id of endedIds) expect(await ended.result(id)).toBe(id)
      await expectGoesOn(app)
      await expectWorkResumes(app, name, { more: server.scenarios })
    }),
)
