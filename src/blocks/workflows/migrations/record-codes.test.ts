import { expect, test } from 'vitest'
import { stepWithoutCodes, withCodes, withoutCodes } from './record-codes.ts'
import type { FlatRun } from '../model/flat-run.ts'

const step = (name: string, state = 'failed') => ({ name, state, kind: 'step' })
const locks = ['/althing/transactions/locks/a%20b']

test.each([
  [{ state: 'aborted', error: 'its time was up' }, { reason: 'timed-out' }],
  [{ state: 'aborted', error: 'its time was up', cause: {} }, { reason: 'failed' }],
  [{ state: 'terminated', error: 'it was cancelled' }, { reason: 'terminated' }],
  [{ state: 'compensating', error: 'a: b: no', steps: [step('a: b'), step('b')] }, { culprit: 'a: b' }],
  [{ parked: 'a: no', steps: [step('a', 'open')] }, { parkedAt: 'a' }],
  [{ parked: 'a: no', steps: [step('a', 'done')] }, { parkedAt: undefined }],
  [{ bug: { text: 'timeout is -5, but', passes: 1 } }, { bug: { isPastWait: true } }],
  [
    { locks, steps: [step('lock a b'), step('lock a b#2'), step('lock the door')] },
    { steps: [{ lock: { key: locks[0] } }, { lock: { key: locks[0] } }, { lock: undefined }] },
  ],
])('the record %j of an earlier release has codes, and is stored as it was', (fields, codes) => {
  const stored = JSON.stringify({ state: 'running', steps: [], ...fields })
  const record = withCodes(JSON.parse(stored) as FlatRun)
  expect(record).toMatchObject(codes)
  expect(JSON.stringify(withoutCodes({ ...record, steps: record.steps.map(stepWithoutCodes) }))).toBe(stored)
})
