import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { effort } from '../../../../test/levels/level.ts'
import { simulate } from '../../block/test-bed.test-support.ts'
import type { OperationContext } from '../../block/operation.ts'
import { QueueService } from '../../../blocks/queues/queue-service.ts'
import { declareType } from './declared-types.ts'
import { commonForm, formOf } from './message-form.ts'
import { messageType } from './message-type.ts'
import { typeOperations } from './type-operations.ts'

const first = messageType('order.placed', { schema: z.object({ total: z.number() }) })
const second = messageType('order.placed', {
  version: 2,
  schema: z.object({ total: z.number(), currency: z.string() }),
  from: { 1: (old) => ({ ...old, currency: 'EUR' }) },
})

describe('a message type', () => {
  test('reads data of older versions in the form of today', async () => {
    expect(await second.decode(await first.encode({ total: 7 }))).toEqual({ total: 7, currency: 'EUR' })
    expect(await second.decode({ data: { total: 7 } })).toEqual({ total: 7, currency: 'EUR' })
    const third = messageType('order.placed', {
      version: 3,
      from: { 1: (old) => ({ ...old, currency: 'EUR' }), 2: (old) => ({ cents: old.total * 100 }) },
    })
    expect(await third.decode(await first.encode({ total: 7 }))).toEqual({ cents: 700 })
  })

  test('makes each step from the version that was sent to its own, in order', async () => {
    const upTo = (version: number, oldest: number) =>
      messageType<readonly number[]>('steps', {
        version,
        from: Object.fromEntries(
          Array.from({ length: version - oldest }, (_, i) => [oldest + i, (old) => [...old, oldest + i]]),
        ),
      })
    const versions = fc.tuple(
      fc.integer({ min: 1, max: 9 }),
      fc.integer({ min: 1, max: 9 }),
      fc.integer({ min: 1, max: 9 }),
    )
    await fc.assert(
      fc.property(versions, async (given) => {
        const [oldest, sent, own] = given.toSorted((a, b) => a - b) as [number, number, number]
        const message = await upTo(sent, sent).encode([])
        const steps = Array.from({ length: own - sent }, (_, i) => sent + i)
        expect(await upTo(own, oldest).decode(message)).toEqual(steps)
        if (own > sent)
          await expect(upTo(sent, oldest).decode({ ...message, version: own })).rejects.toThrow('update')
        if (sent > oldest)
          await expect(upTo(own, sent).decode({ ...message, version: oldest })).rejects.toThrow('from')
      }),
    )
  })

  test('says that a version is too new, and that trying again may help', async () => {
    const sent = await second.encode({ total: 7, currency: 'USD' })
    const error = await first.decode(sent).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({
      code: 'incompatible-peer',
      retryable: true,
      message: 'order.placed has version 2, and this program reads up to 1: update the program',
    })
  })

  test('refuses what readers could not use, naming the field', async () => {
    await expect(first.encode({ total: 'x' } as never)).rejects.toMatchObject({ details: { field: 'total' } })
    await expect(first.encode({ total: Number.NaN })).rejects.toMatchObject({
      details: { field: 'data.total' },
    })
    const dated = messageType('dated', { schema: z.object({ at: z.date() }) })
    await expect(dated.encode({ at: new Date(0) })).rejects.toMatchObject({ details: { field: 'at' } })
    await expect(first.decode({ data: { total: 1 }, type: 'order.paid' })).rejects.toThrow(
      `type is "order.paid", but must be 'order.placed'`,
    )
    await expect(second.decode({ data: { cents: 1 } })).rejects.toMatchObject({ details: { field: 'total' } })
    const forgetful = messageType('order.placed', { version: 3, from: { 2: (old) => old } })
    await expect(forgetful.decode({ data: {} })).rejects.toThrow('version is 1, but must be from 2 to 3')
  })

  test('gives readers what their schema makes of the data', async () => {
    const dated = messageType('dated', {
      schema: z.object({ at: z.coerce.date(), n: z.number().default(1) }),
    })
    const sent = await dated.encode({ at: new Date(5), n: 2 })
    expect(sent.data).toEqual({ at: '1970-01-01T00:00:00.005Z', n: 2 })
    expect(await dated.decode(sent)).toEqual({ at: new Date(5), n: 2 })
    expect(await dated.decode({ data: { at: 5 } })).toEqual({ at: new Date(5), n: 1 })
  })

  test.each([
    [{ version: 0 }, 'version is 0, but must be a whole number from 1'],
    [{ version: 3, from: { 1: (old: unknown) => old } }, 'from.2 is undefined, but must be a function'],
    [
      { version: 2, from: { 2: (old: unknown) => old } },
      'from is 2, but must be keyed by versions below the current one, 2',
    ],
  ])('refuses %o', (options, message) => {
    expect(() => messageType('order.placed', options)).toThrow(message)
  })
})

const object = (fields: Record<string, z.ZodType>, version = 1) =>
  messageType('order.placed', { version, schema: z.object(fields) as never })

describe('what programs declare', () => {
  test('is refused where running programs could not read it, and nothing changes', async () => {
    await simulate(async ({ store }) => {
      await declareType(store, first)
      const { revision } = await store.range({ key: 'x' })
      const refusals = [
        [{ total: z.string() }, 'total: its type was "number", and is now "string"'],
        [{ total: z.number(), currency: z.string() }, 'currency: the field was added, but it is required'],
        [{ total: z.number().optional() }, 'total: the field was required, and is now optional'],
        [{}, 'total: the field was removed, but it is required'],
      ] as const
      for (const [fields, message] of refusals)
        await expect(declareType(store, object(fields))).rejects.toThrow(
          `order.placed already has a different schema for version 1. ${message}. Declare it as version 2, with from[1]`,
        )
      await expect(declareType(store, object({}, 2))).rejects.toThrow('add from[1]')
      expect((await store.range({ key: 'x' })).revision).toBe(revision)
      await declareType(store, second)
      await declareType(store, first)
    })
  })

  test('is refused by a queue before the first job is added', async () => {
    await simulate(async ({ store, world, accept }) => {
      await using queues = new QueueService({ store, world, accept })
      const orders = queues.open('orders', { type: second })
      orders.process(({ data }) => `${data.total} ${data.currency}`)
      expect(await (await queues.open('orders', { type: first }).add({ total: 7 })).result()).toBe('7 EUR')
      const broken = queues.open('orders', { type: object({ total: z.string() }) })
      const refusal = { code: 'conflict', details: { field: 'total' } }
      await expect(broken.add({ total: '7' })).rejects.toMatchObject(refusal)
    })
  })

  test('may have more optional fields, also while older programs still start', async () => {
    await simulate(async ({ store }) => {
      const noted = object({ total: z.number(), note: z.string().optional() })
      for (const type of [first, noted, first, noted]) await declareType(store, type)
      await expect(
        declareType(store, object({ total: z.number(), note: z.number().optional() })),
      ).rejects.toThrow('note: its type was "string"')
    })
  })
})

test('operators see the types, and have one forgotten that was only tried out', async () => {
  await simulate(async ({ store, world }) => {
    const context = { store, world } as OperationContext
    await declareType(store, first)
    await declareType(store, second)
    const [found] = await typeOperations.types.run(context, {}, {})
    expect(found).toMatchObject({ name: 'order.placed', versions: [{ version: 1 }, { version: 2 }] })
    expect(found?.versions[1]?.form).toMatchObject({ required: ['total', 'currency'] })
    const input = { type: 'order.placed' }
    expect(await typeOperations.forgetType.run(context, input, {})).toEqual({ forgotten: true })
    expect(await typeOperations.forgetType.run(context, input, {})).toEqual({ forgotten: false })
    await declareType(store, object({ other: z.string() }))
  })
})

/** Forms of two programs, and data of each. */
const kinds = {
  text: { schema: z.string(), data: fc.string() },
  whole: { schema: z.int(), data: fc.integer() },
  texts: { schema: z.array(z.string()), data: fc.array(fc.string()) },
  word: { schema: z.enum(['a', 'b']), data: fc.constantFrom('a', 'b') },
  fewer: { schema: z.enum(['a']), data: fc.constant('a') },
  inner: {
    schema: z.object({ x: z.string().optional() }),
    data: fc.record({ x: fc.string() }, { requiredKeys: [] }),
  },
  strict: {
    schema: z.strictObject({ y: z.int().optional() }),
    data: fc.record({ y: fc.integer() }, { requiredKeys: [] }),
  },
} satisfies Record<string, { schema: z.ZodType; data: fc.Arbitrary<unknown> }>

const field = fc.record({
  name: fc.constantFrom('a', 'b', 'c', '__proto__', 'type', 'properties'),
  kind: fc.constantFrom(...(Object.keys(kinds) as (keyof typeof kinds)[])),
  isOptional: fc.boolean(),
})
const side = fc
  .tuple(fc.uniqueArray(field, { selector: ({ name }) => name, maxLength: 4 }), fc.boolean())
  .chain(([fields, isStrict]) => {
    const shape = Object.fromEntries(
      fields.map(({ name, kind, isOptional }) => {
        const { schema } = kinds[kind]
        return [name, isOptional ? schema.optional() : schema]
      }),
    )
    const data = fc.record(
      Object.fromEntries(fields.map(({ name, kind }) => [name, kinds[kind].data as fc.Arbitrary<unknown>])),
      {
        requiredKeys: fields.filter(({ isOptional }) => !isOptional).map(({ name }) => name),
      },
    )
    const schema: z.ZodType = isStrict ? z.strictObject(shape) : z.object(shape)
    return fc.record({ schema: fc.constant(schema), data })
  })

test('two forms that are accepted together read the data of each other', async () => {
  let accepted = 0
  await fc.assert(
    fc.property(side, side, (one, other) => {
      const forms = [formOf(one.schema), formOf(other.schema)] as const
      try {
        commonForm(forms[0] ?? {}, forms[1] ?? {})
      } catch {
        return
      }
      accepted += 1
      expect(one.schema.safeParse(other.data).error).toBeUndefined()
      expect(other.schema.safeParse(one.data).error).toBeUndefined()
    }),
    { numRuns: effort(2_000, 20_000) },
  )
  expect(accepted).toBeGreaterThan(effort(50, 500))
})
