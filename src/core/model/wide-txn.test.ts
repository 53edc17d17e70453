import { expect, test } from 'vitest'
import { jsonBytes } from '../base/json-bytes.ts'
import type { Operation } from '../contracts/store.ts'
import { decodeLoggedCommand } from './bulk-txn.ts'
import { decodeCommand, encodeCommand } from './codec.ts'
import { StoreModel } from './store-model.ts'
import type { StoreCommand } from './types.ts'
import { countOf, type Numbering, wideLimits } from './wide-txn.ts'

const stamp = { session: 0, sequence: 0, acknowledged: 0, type: 'txn', compare: [], else: [] } as const
const put = (key: string, value: Uint8Array = Uint8Array.of(9)): Operation => ({ op: 'put', key, value })

/** Planned on a counter that is missing. */
function creation(more: readonly Operation[] = [], numbering: Partial<Numbering> = {}): StoreCommand {
  return {
    ...stamp,
    compare: [{ target: 'createRevision', key: 'n0000000000', op: '=', value: 0 }],
    then: [put('c', jsonBytes({ cversion: 1, next: 1 })), put('n0000000000'), ...more],
    numberings: [{ put: 0, from: 0, compare: [0], then: [1], ...numbering }],
  }
}

const stored = Buffer.from(
  '04020000000102000b6e303030303030303030300002010163177b226376657273696f6e223a312c226e657874223a317d0000010b6e30303030303030303030010900000001000001000101',
  'hex',
)

test('a stored wide transaction keeps its form, and only the log of a cluster takes it', () => {
  expect(Buffer.from(encodeCommand(creation())).toString('hex')).toBe(stored.toString('hex'))
  expect(Buffer.from(encodeCommand(decodeLoggedCommand(stored)))).toEqual(stored)
  expect(() => decodeCommand(stored)).toThrow('has format 4')
})

test('transactions that were planned on the same count all succeed, with numbers in the order of the log', () => {
  const model = new StoreModel()
  for (let i = 0; i < 2; i++) expect(model.apply(creation())).toMatchObject({ reply: { succeeded: true } })
  // Earlier releases count a child by writing the same value again.
  model.apply({ ...stamp, then: [put('c', model.get('c')?.value)] })
  model.apply(creation())
  const { kvs } = model.range({ key: 'n', end: 'o' })
  expect(kvs.map(({ key }) => key)).toEqual(['n0000000000', 'n0000000001', 'n0000000003'])
  expect(countOf(model.get('c'))).toBe(4)
  expect(Buffer.from(model.get('c')?.value ?? []).toString()).toBe('{"cversion":4,"next":4,"at":4}')
})

test.each([
  ['a key that its number writes twice', creation([put('n0000000001')]), 'invalid-argument'],
  ['a counter that is no put', creation([], { put: 7 }), 'invalid-argument'],
  ['a key without a number', creation([put('x')], { then: [2] }), 'invalid-argument'],
  ['a key that is named twice', creation([], { then: [1, 1] }), 'invalid-argument'],
  ['a counter that is none', creation([put('x')], { put: 2 }), 'corrupt'],
  ['too large a value', creation([put('x', new Uint8Array(wideLimits.valueBytesMax + 1))]), 'too-large'],
])('%s is refused, and changes nothing', (_, command, code) => {
  const model = new StoreModel()
  model.apply(creation())
  expect(model.apply(command)).toMatchObject({ ok: false, error: { code } })
  expect(model.revision).toBe(2)
})

test('only a wide transaction may pass the limits of the store', () => {
  const then = [put('big', new Uint8Array(1_500_000)), ...Array.from({ length: 500 }, (_, i) => put(`k${i}`))]
  const model = new StoreModel()
  expect(model.apply({ ...stamp, then })).toMatchObject({ error: { code: 'too-large' } })
  model.apply(decodeLoggedCommand(encodeCommand({ ...stamp, then, numberings: [] })))
  const restored = new StoreModel()
  restored.restore(model.snapshot())
  expect(restored.range({ key: 'a', end: 'z', countOnly: true }).count).toBe(501)
  expect(restored.get('big')?.value.length).toBe(1_500_000)
})
