import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Savepoints } from './nested-transactions.ts'

function sent(...statements: string[]): string[] {
  const savepoints = new Savepoints('postgres')
  return statements.map((sql) => savepoints.translate(sql))
}

test('a rollback after a failed nested commit stays inside the transaction', () => {
  expect(sent('BEGIN;', 'COMMIT WORK', 'rollback')).toEqual([
    'savepoint althing_1',
    'release savepoint althing_1',
    'rollback to savepoint althing_1',
  ])
})

test('a transaction that is ended by hand is left alone', () => {
  expect(sent('commit', 'begin', 'rollback')).toEqual(['commit', 'begin', 'rollback'])
})

test('other statements pass unchanged', async () => {
  const starts = fc.constantFrom('select ', 'rollback to a', 'commit prepared ', 'beginner', "do 'begin ")
  await fc.assert(
    fc.property(starts, fc.string(), (start, rest) => sent('begin', start + rest)[1] === start + rest),
  )
})
