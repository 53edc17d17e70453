import { strict as check } from 'node:assert'
import type { Compare, CompareOp } from '../../../core/contracts/store.ts'
import type { Cases } from '../conformance-case.ts'
import { bytesOf } from '../plain.ts'
import type { Scene } from '../scene.ts'

const ops: readonly CompareOp[] = ['=', '!=', '<', '>']

/** The operators that hold when the key's field is compared with a lower, an equal and a higher value. */
const holding = { below: '!= >', equal: '=', above: '!= <' } as const

async function operatorsThatHold(scene: Scene, compareWith: (op: CompareOp) => Compare): Promise<string> {
  const holds: CompareOp[] = []
  for (const op of ops) {
    if ((await scene.store.txn({ compare: [compareWith(op)] })).succeeded) holds.push(op)
  }
  return holds.join(' ')
}

type NumberTarget = Exclude<Compare['target'], 'value'>

function valueOperators(scene: Scene, name: string, text: string): Promise<string> {
  return operatorsThatHold(scene, (op) => ({
    target: 'value',
    key: scene.key(name),
    op,
    value: bytesOf(text),
  }))
}

/** Compares a numeric field of a key with its `actual` value, and with the numbers on both sides of that. */
async function checkNumber(scene: Scene, target: NumberTarget, name: string, actual: number): Promise<void> {
  const sides = { below: actual - 1, equal: actual, above: actual + 1 } as const
  for (const side of ['below', 'equal', 'above'] as const) {
    const value = sides[side]
    if (value < 0) continue
    const found = await operatorsThatHold(scene, (op) => ({ target, key: scene.key(name), op, value }))
    check.equal(found, holding[side], `operators that hold between ${target} ${actual} and ${value}`)
  }
}

/** Cases for a transaction's comparisons, with every target and operator. */
export const comparisonCases: Cases = {
  async 'versions and revisions are compared as numbers'(scene) {
    const made = await scene.put('a', '1')
    await scene.put('a', '2')
    const changed = await scene.put('a', '3')
    await checkNumber(scene, 'version', 'a', 3)
    await checkNumber(scene, 'createRevision', 'a', made)
    await checkNumber(scene, 'modRevision', 'a', changed)
  },
  async 'leases are compared by their ids, and none is 0'(scene) {
    const { lease } = await scene.grant()
    await scene.put('bound', '1', lease)
    await scene.put('free', '1')
    await checkNumber(scene, 'lease', 'bound', lease)
    await checkNumber(scene, 'lease', 'free', 0)
  },
  async 'a missing key has version, revisions and lease 0'(scene) {
    for (const target of ['version', 'createRevision', 'modRevision', 'lease'] as const) {
      await checkNumber(scene, target, 'missing', 0)
    }
  },
  async 'values are compared by their bytes, the shorter first'(scene) {
    await scene.put('a', 'm\u0080')
    for (const [side, value] of [
      ['below', ''],
      ['below', 'm'],
      ['below', 'm\u007f'],
      ['below', 'm\u007f\u00ff'],
      ['equal', 'm\u0080'],
      ['above', 'm\u0080\u0000'],
      ['above', 'm\u0081'],
      ['above', 'm\u00ff'],
      ['above', 'n'],
    ] as const) {
      const found = await valueOperators(scene, 'a', value)
      check.equal(found, holding[side], `operators that hold between the value and ${JSON.stringify(value)}`)
    }
  },
  async 'no comparison of the value of a missing key holds, != neither'(scene) {
    for (const value of ['', 'x']) check.equal(await valueOperators(scene, 'missing', value), '')
  },
  async 'a deleted key is a missing one'(scene) {
    await scene.put('a', '1')
    await scene.delete('a')
    for (const target of ['version', 'createRevision', 'modRevision'] as const) {
      await checkNumber(scene, target, 'a', 0)
    }
  },
}
