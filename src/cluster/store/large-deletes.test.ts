import { expect, test } from 'vitest'
import type { Operation } from '../../core/contracts/store.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import { StoreAdmission } from './store-admission.ts'

const txn = (...then: Operation[]): StoreCommand => ({
  session: 0,
  sequence: 0,
  acknowledged: 0,
  type: 'txn',
  compare: [],
  then,
  else: [],
})

test('a delete is refused only if no store in memory could have held its keys', () => {
  const model = new StoreModel()
  for (let i = 10; i < 70; i++) model.apply(txn({ op: 'put', key: `k${i}`, value: new Uint8Array(0) }))
  Object.defineProperty(model, 'versionBytes', { value: 6 * 1024 ** 3 })
  const admission = new StoreAdmission(model, {}, () => true)
  const codeOf = (end: string): string | undefined =>
    admission.refusal(txn({ op: 'delete', key: 'k', end }), 20)?.code
  expect([codeOf('k30'), codeOf('k31')]).toEqual([undefined, 'too-large'])
  model.apply({ type: 'setQuota', bytes: 7 * 1024 ** 3 })
  expect(codeOf('l')).toBeUndefined()
})
