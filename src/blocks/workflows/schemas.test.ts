import { expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { effort } from '../../../test/levels/level.ts'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'

const schema = z.object({ text: z.string(), words: z.string().transform(Number).default(5) })
const signals = { rated: z.object({ stars: z.number().max(5).default(3) }), stop: z.undefined() }
const refusalOf = (field: string) => ({ code: 'invalid-argument', details: { field } })

test('every way to start refuses a bad input and stores nothing, and the run gets what the schema returns', () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    const turns = workflows.open(
      'turn',
      async (workflow, input) => {
        expectTypeOf(input).toEqualTypeOf<{ text: string; words: number }>()
        await workflow.sleep('replay', '1s')
        return input
      },
      { schema, perKey: { concurrency: 1 } },
    )
    expectTypeOf(turns.run).parameter(0).toEqualTypeOf<{ text: string; words?: string | undefined }>()
    const bad = { message: 'owls' } as never
    for (const start of [
      () => turns.start(bad, { key: 'ada' }),
      () => turns.run(bad),
      () => turns.repeat('daily', bad, { every: '1d' }),
      () => turns.signalWithStart('1', 'go', null, { input: bad }),
      () => workflows.open('turn', undefined, { schema }).start(bad),
    ])
      await expect(start()).rejects.toMatchObject(refusalOf('text'))
    await expect(turns.start(7 as never)).rejects.toMatchObject(refusalOf('input'))
    expect([(await workflows.search()).runs, await turns.repeats()]).toEqual([[], []])
    expect(await turns.run({ text: 'owls', words: '7' }, { key: 'ada' })).toEqual({ text: 'owls', words: 7 })
  }))

test("a child's input is checked, also by an asynchronous schema, and a bad one starts no child", () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const slow = z.string().refine((text) => sleep(app.world, 100).then(() => text !== ''), 'is empty')
    const child = service.open('child', async (_, text) => text, {
      schema: slow.transform((text) => `${text}!`),
    })
    const parent = service.open('parent', (workflow, text: string) => workflow.child('ask', child, text))
    const hasty = service.open('hasty', async (workflow) => {
      const first = await workflow.race({ a: workflow.child('ask', child, 'a'), b: workflow.sleep('b', 10) })
      return first.name
    })
    await parent.start('', { id: 'bad' })
    expect([await hasty.run(null), await parent.run('owls')]).toEqual(['b', 'owls!'])
    await sleep(app.world, 5_000)
    expect((await parent.status('bad')).parked).toContain('input: is empty')
    expect((await service.search({ name: 'child' })).runs).toHaveLength(1)
  }))

test('signals and updates are checked before they are stored, and a refusal leaves the key unused', () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    const reviews = workflows.open(
      'review',
      async (workflow, title: string) => {
        const rating = await workflow.waitFor('rated')
        expectTypeOf(rating).toEqualTypeOf<{ stars: number }>()
        await workflow.waitFor('stop')
        return `${title}: ${rating.stars}`
      },
      { signals },
    )
    await reviews.start('owls', { id: '1' })
    const [bad, key] = [{ stars: 6 }, 'once']
    for (const send of [
      () => reviews.signal('1', 'rated', bad, { key }),
      () => reviews.sendSignal('1', 'rated', bad, { key }),
      () => reviews.signalWithStart('1', 'rated', bad, { key }),
      () => reviews.update('1', 'rated', bad, { key }),
    ])
      await expect(send()).rejects.toMatchObject(refusalOf('stars'))
    // @ts-expect-error The name is misspelt.
    await expect(reviews.signal('1', 'ratd', {})).rejects.toThrow('one of rated, stop')
    // @ts-expect-error The payload has another type.
    await expect(reviews.signal('1', 'rated', 4)).rejects.toMatchObject(refusalOf('value'))
    expect(await reviews.sendSignal('1', 'rated', {}, { key })).toBe('accepted')
    await reviews.signal('1', 'stop')
    expect(await reviews.result('1')).toBe('owls: 3')
  }))

test('both options type one definition, and anything but a schema is refused before a worker starts', () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    for (const [options, field] of [
      [{ schema: { type: 'object' } }, 'schema'],
      [{ signals: schema }, 'signals'],
      [{ signals: { rated: 5 } }, 'signals.rated'],
    ] as const)
      expect(() => workflows.open('both', async () => {}, options as object)).toThrow(`${field} is`)
    const both = workflows.open(
      'both',
      async (workflow, { words }) => words + (await workflow.waitFor('rated')).stars,
      { schema, signals },
    )
    await both.signalWithStart('1', 'rated', { stars: 1 }, { input: { text: '' } })
    expectTypeOf(both.result).returns.resolves.toEqualTypeOf<number>()
    expect(await both.result('1')).toBe(6)
  }))

test('a worker applies its schemas to the values of a sender without the schemas', () =>
  testWorkflow(
    async ({ althing: { workflows }, sleep: pass }) => {
      const cents = z.string().transform((text) => Number(text) * 100)
      const own = workflows.open(
        'refund',
        async (workflow, amount) => {
          const { approved } = await workflow.waitFor('decided')
          const fees = [await workflow.waitFor('fee'), await workflow.waitFor('fee')]
          const update = await workflow.waitForUpdate('fee')
          await update.reply(update.value)
          return { amount, approved, fees }
        },
        { schema: cents, signals: { decided: z.object({ approved: z.boolean() }), fee: cents } },
      )
      const plain = workflows.open('refund')
      await plain.start('5', { id: '1' })
      for (const approved of ['false', false]) await plain.signal('1', 'decided', { approved })
      await plain.signal('1', 'fee', '1')
      await own.signal('1', 'fee', '2')
      await pass('1m')
      expect((await plain.status('1')).parked).toContain('the schema refuses the signal "decided": approved')
      expect(await plain.skip('1', { dryRun: true })).toMatchObject({ skips: ['decided'] })
      await plain.skip('1')
      await pass('1m')
      await expect(plain.update('1', 'fee', 3, { timeout: '1h' })).rejects.toMatchObject({
        code: 'failed',
        cause: refusalOf('value'),
      })
      expect(await plain.update('1', 'fee', '3', { timeout: '1h' })).toBe(300)
      expect(await plain.result('1')).toEqual({ amount: 500, approved: false, fees: [100, 200] })
    },
    { crashes: effort(false, true) },
  ))

test('a refused signal holds its timeout back, and arrives once the schema accepts it', () =>
  testWorkflow(async ({ althing: { workflows }, sleep: pass }) => {
    const define = (rated: z.ZodNumber) =>
      workflows.open('review', (workflow) => workflow.waitFor('rated', { timeout: '1m' }), {
        signals: { rated },
        replace: true,
      })
    define(z.number().max(5))
    await workflows.open('review').signalWithStart('1', 'rated', 10)
    await pass('3m')
    const reviews = define(z.number().max(10))
    await pass('2m')
    expect(await reviews.result('1')).toBe(10)
  }))

test('an asynchronous schema checks the input of a starter without it', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const schema = z.string().refine(async (text) => text !== '', 'is empty')
    service.open('greet', async (_, text) => text, { schema })
    const plain = service.open('greet')
    await plain.start('', { id: 'bad' })
    expect(await plain.run('owls')).toBe('owls')
    expect((await plain.status('bad')).parked).toContain('input: is empty')
  }))

test('a signal that its schema has accepted is not judged again when the run takes it', () =>
  testWorkflow(async ({ althing: { workflows, world } }) => {
    const due = z.number().refine((ms) => ms > world.clock.wallMs())
    const runs = workflows.open(
      'reminder',
      async (workflow) => {
        await workflow.sleep('busy', '5m')
        return await workflow.waitFor('due')
      },
      { signals: { due } },
    )
    const dueMs = world.clock.wallMs() + 60_000
    await runs.start(null, { id: '1' })
    await runs.signal('1', 'due', dueMs)
    expect(await runs.result('1')).toBe(dueMs)
  }))
