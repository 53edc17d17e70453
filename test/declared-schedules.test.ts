// Cron, repeats and scheduled workflows follow the running code.
import { describe, expect, test } from 'vitest'
import { Althing } from '../src/blocks/althing.ts'
import { runCommand } from '../src/programs/command/command-run.test-support.ts'
import { putJson } from '../src/core/block/key-operations.ts'
import { type App, simulate, sleep } from '../src/core/block/test-bed.test-support.ts'
import { open } from '../src/index.ts'
import { workFindings } from '../src/programs/diagnosis/work-findings.ts'
import { scratchFolder } from './processes/support/scratch-folder.ts'

const kinds = {
  cron: {
    remove: 'althing cron remove old',
    declare: (althing: Althing, name: string, every: string) =>
      althing.cron.schedule({ name, every, run() {} }),
    stored: async ({ cron }: Althing) => (await cron.list()).map(({ definition }) => definition.everyMs),
  },
  repeat: {
    remove: 'althing queues stop-repeating q old',
    declare({ queues }: Althing, name: string, every: string) {
      queues.open('q').process(() => {})
      return queues.open('q').repeat(name, 1, { every })
    },
    stored: async ({ queues }: Althing) => (await queues.open('q').repeats()).map(({ everyMs }) => everyMs),
  },
  workflow: {
    remove: 'althing queues stop-repeating transactions/w old',
    declare: ({ workflows }: Althing, name: string, every: string) =>
      workflows.open('w', async () => {}).repeat(name, 1, { every }),
    stored: async ({ workflows }: Althing) =>
      (await workflows.open('w').repeats()).map(({ everyMs }) => everyMs),
  },
}

function fleet({ store, world }: App) {
  const logged: string[] = []
  const logger = { log: (_: string, message: string) => void logged.push(message) }
  const start = () => {
    const shared = new Proxy(store, {
      get: (target, name) =>
        name === 'close'
          ? async () => {}
          : (Reflect.get(target, name)?.bind?.(target) ?? Reflect.get(target, name)),
    })
    return new Althing(shared, { ...world, logger })
  }
  const found = async () =>
    (await workFindings({ store, world })).filter(({ check }) => check === 'stuck-work')
  return { logged, start, found }
}

describe.each(Object.values(kinds).map((kind, i) => [Object.keys(kinds)[i], kind] as const))(
  'a %s',
  (_, { declare, stored, remove }) => {
    test('with two live definitions is reported, and the remaining one wins', () =>
      simulate(async (app) => {
        const { logged, start, found } = fleet(app)
        const [updated, late] = [start(), start()]
        await declare(updated, 'a', '1m')
        await declare(late, 'a', '2m')
        await sleep(app.world, 40_000)
        expect(await stored(updated)).toEqual([120_000])
        expect(await found()).toMatchObject([
          { message: expect.stringMatching(/different times.*in use is every 2m/) },
        ])
        expect(logged.join()).toContain('different times')
        await late.close()
        await sleep(app.world, 20_000)
        expect(await stored(updated)).toEqual([60_000])
        expect(await found()).toEqual([])
      }))

    test('that was renamed is reported with the command that removes it', () =>
      simulate(async (app) => {
        const { logged, start, found } = fleet(app)
        const old = start()
        await declare(old, 'old', '5s')
        await old.close()
        await declare(start(), 'new', '5s')
        await sleep(app.world, 30_000)
        expect(await found()).toMatchObject([{ command: remove }])
        expect(logged.filter((line) => line.includes('no running process declares'))).toEqual([
          expect.stringContaining("'old'"),
        ])
      }))

    test('causes no finding through a rolling deploy', () =>
      simulate(async (app) => {
        const { logged, start, found } = fleet(app)
        const running: Althing[] = []
        for (let round = 0; round < 5; round++) {
          running.push(start())
          await declare(running.at(-1) as Althing, 'a', '10s')
          if (running.length > 2) await running.splice(round % 2, 1)[0]?.close()
          for (const ms of [0, 12_000, 12_000]) expect(await sleep(app.world, ms).then(found)).toEqual([])
        }
        expect(logged.filter((line) => line.includes('running process'))).toEqual([])
      }))
  },
)

test('a cron schedule is left alone while an instance runs that declares none', () =>
  simulate(async (app) => {
    const { start, found } = fleet(app)
    const { declare, stored } = kinds.cron
    const [updated, script] = [start(), start()]
    await declare(updated, 'a', '1m')
    const { lease } = await app.store.grantLease({ ttlMs: 600_000 })
    const clock = { instance: 'silent', wallMs: app.world.clock.wallMs(), greets: true }
    await app.store.txn({ then: [putJson('/althing/cron/clocks/silent', clock, lease)] })
    await declare(script, 'a', '2m')
    await script.close()
    await sleep(app.world, 60_000)
    expect([await stored(updated), await found()]).toEqual([[120_000], []])
  }))

test('a standalone repeat outlives its process, and a removed one stays removed', () =>
  simulate(async (app) => {
    const { start, found } = fleet(app)
    const [service, script] = [start(), start()]
    for (const name of ['a', 'b']) await kinds.repeat.declare(service, name, '1m')
    await script.queues.open('q').repeat('a', 1, { every: '2m', standalone: true })
    await script.queues.open('q').stopRepeating('b')
    await script.close()
    await sleep(app.world, 60_000)
    expect([await kinds.repeat.stored(service), await found()]).toEqual([[120_000], []])
  }))

test('commands list and remove repeats and queues', async () => {
  const url = `file:${scratchFolder('schedules')}`
  const althing = await open(url, { logger: { log() {} } })
  const queue = althing.queues.open('q')
  const worker = queue.process(() => {})
  await (await queue.add(1, { id: 'done' })).result()
  await expect(althing.queues.overview.remove('q', { force: true })).rejects.toThrow('1 worker')
  await worker.close()
  for (const id of ['a', 'b']) await queue.repeat(id, 1, { cron: '0 3 * * *' })
  await queue.addMany([
    { data: 1, id: 'first' },
    { data: 2, delay: '1h' },
    { data: 3, after: ['first'] },
  ])
  await queue.pause()
  await althing.close()
  const run = async (command: string) => {
    const { out, err } = await runCommand([...command.split(' '), '--url', url])
    return out + err
  }
  expect(await run('queues stop-repeating q a')).toContain('no longer repeats')
  expect(await run('queues stop-repeating q a')).toContain('no repeat')
  expect(await run('queues repeats')).toMatch(/NEXT\nq +b +0 3 \* \* \* \(UTC\)/)
  expect(await run('queues remove q')).toContain('3 unfinished or dead jobs')
  expect(await run('queues remove q --force')).toContain('q is removed')
  expect(await run('queues list --json')).toMatch(/^\[\]/)
})
