import { expect, test } from 'vitest'
import { z } from 'zod'
import { messageType } from './message-type.ts'

let count = 0
const id = z.number().default(() => ++count)

test.each<[string, z.ZodType, unknown]>([
  ['a field', z.object({ id }), {}],
  ['the whole payload', id, undefined],
  ['the items of a list', z.array(z.strictObject({ id })), [{}, { id: 0 }, {}]],
  ['a coerced date', z.object({ at: z.coerce.date().default(() => new Date(++count)) }), {}],
  ['a field beside one without a JSON form', z.object({ id, at: z.date().default(new Date(0)) }), {}],
])('every read sees the same default for %s', async (_, schema, data) => {
  const type = messageType('a', { schema })
  const stored = JSON.parse(JSON.stringify(await type.encode(data)))
  expect(await type.decode(stored)).toEqual(await type.decode(stored))
})

test('the results of transforms are not stored', async () => {
  const cents = z.number().transform((euros) => euros * 100)
  const schema = z
    .object({ price: cents, tip: cents.default(5), unit: z.string().default('EUR') })
    .transform((order) => ({ ...order, total: order.price + order.tip }))
  const type = messageType<unknown>('a', { schema })
  const stored = await type.encode({ price: 2 })
  expect(stored.data).toEqual({ price: 2, unit: 'EUR' })
  expect(await type.decode(stored)).toEqual({ price: 200, tip: 5, unit: 'EUR', total: 205 })
})
