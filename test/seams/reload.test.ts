// A hot reload evaluates a module again on the same Althing.
import { describe, expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'

/** Defines `work`, and resolves with a function that has it run once. */
type Load = (
  althing: Althing,
  run: () => Promise<void>,
  options: object,
) => Promise<(id: string) => Promise<unknown>>

const modules: Record<string, Load> = {
  async workflow({ workflows }, run, options) {
    const saga = workflows.open('work', (saga) => saga.step('only', run), options)
    return (id) => saga.start(null, { id })
  },
  async choreography({ workflows }, run, options) {
    const saga = workflows.choreography('work', ['only'], { only: { run } }, options)
    return (id) => saga.start(null, { id })
  },
  async coordinator({ transactions }, commit, options) {
    const party = transactions.storeParticipant({ prepare() {}, commit })
    const coordinator = transactions.coordinator('work', { party }, options)
    return (id) => coordinator.start({ party: 1 }, { id })
  },
  async worker({ queues }, run, options) {
    const queue = queues.open('work')
    queue.process(run, options)
    return (id) => queue.add(id)
  },
  async 'actor type'({ actors }, run, options) {
    const type = actors.open('work', { state: {}, partitions: 4, methods: { run } })
    await type.host(options)
    return (id) => type.tell(id, 'run')
  },
  async schedule({ cron }, run, options) {
    await cron.schedule({ name: 'work', every: '365d', overlap: 'queue', run, ...options })
    return () => cron.runNow('work')
  },
}

const replace = { replace: true }
const scene = (run: (althing: Althing, wait: (ms: number) => Promise<unknown>) => Promise<void>) => () =>
  simulate(({ store, world }) => run(new Althing(store, world), (ms) => sleep(world, ms)))

describe.each(Object.entries(modules))('a replaced %s', (kind, load) => {
  test(
    'finishes its running work once, and its handle then reaches only the newest code',
    scene(async (althing, wait) => {
      const ran: string[] = []
      const code = (version: string) => async () => void (ran.push(version) && (await wait(3_000)))
      const trigger = await load(althing, code('old'), replace)
      await expect(load(althing, code('refused'), { replace: 'yes' })).rejects.toThrow('true or false')
      const invalid = { ...replace, [/actor|schedule/.test(kind) ? 'ttl' : 'concurrency']: -1 }
      await expect(load(althing, code('refused'), invalid)).rejects.toMatchObject({
        code: 'invalid-argument',
      })
      await trigger('first')
      while (ran.length === 0) await wait(100)
      await Promise.all(['page', 'route', 'new'].map((version) => load(althing, code(version), replace)))
      await wait(5_000)
      for (const id of 'abcdefgh') await trigger(id)
      await wait(60_000)
      expect(ran).toEqual(['old', ...Array(8).fill('new')])
    }),
  )
})

test(
  'a waiting workflow resumes with the new code, even if its run is cached',
  scene(async ({ workflows }, wait) => {
    const load = (version: string) =>
      workflows.open(
        'long',
        async (saga) => {
          for (let i = 0; i < 60; i++) await saga.step(`step ${i}`, () => i)
          return await saga.waitFor('go').then(() => version)
        },
        replace,
      )
    const old = load('old')
    await old.start(null, { id: '1' })
    await wait(20_000)
    load('new')
    await old.close()
    await old.signal('1', 'go')
    expect(await old.result('1')).toBe('new')
  }),
)

test(
  'a closed workflow finishes its step, takes no more work, and frees its name',
  scene(async ({ workflows }, wait) => {
    const ran: string[] = []
    const load = (version: string) =>
      workflows.open('work', (saga) => saga.step('only', () => wait(3_000).then(() => ran.push(version))))
    const old = load('old')
    await workflows.open('work').close()
    expect(() => load('refused')).toThrow('already defined')
    await old.start(null)
    await wait(2_000)
    await old.close()
    expect(ran).toEqual(['old'])
    const { id } = await old.start(null)
    await wait(10_000)
    await load('new').result(id)
    expect(ran).toEqual(['old', 'new'])
  }),
)

test(
  'a replaced policy or service client has the new rules',
  scene(async ({ resilience, calls }, wait) => {
    const old = resilience.policy('pay', { timeout: '1m' })
    resilience.policy('pay', { timeout: '1s' }, replace)
    expect(() => resilience.policy('pay', { timeout: 'soon' }, replace)).toThrow('timeout')
    await expect(old.run(() => wait(2_000))).rejects.toMatchObject({ code: 'timeout' })
    calls.to('orders')
    const rules = { timeout: '1s' }
    expect(calls.to('orders', { rules, ...replace })).toBe(calls.to('orders', { rules }))
  }),
)
