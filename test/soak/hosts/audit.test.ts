import { expect, test } from 'vitest'
import { auditWrites, unconsumed } from './audit.ts'

const outcomes = { kept: 'ok', lost: 'ok', twice: 'ok', late: 'unknown', never: 'unknown', refused: 'none' }
const sent = Object.entries(outcomes).map(([id, outcome]) => ({ kind: 'message', id, outcome }))

test('finds writes that are lost, repeated, or applied after a refusal', () => {
  const stored = ['kept', 'twice', 'twice', 'late', 'refused'].map((id) => ({ stored: 'message', id }))
  expect(auditWrites('message', [...sent, ...stored, { stored: 'job', id: 'lost' }]).broken).toEqual({
    lost: ['lost'],
    'applied twice': ['twice'],
    'applied though refused': ['refused'],
  })
})

test('finds acknowledged messages that no consumer received', () => {
  expect(unconsumed([...sent, { consumed: 'kept' }, { consumed: 'twice' }])).toEqual(['lost'])
})
