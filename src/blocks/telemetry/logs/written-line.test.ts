import { expect, test } from 'vitest'
import { writtenLine } from './written-line.ts'

const lineOf = (fields: object) => writtenLine(JSON.stringify(fields), { service: 'shop', instance: 'a' }, 0)

test.each(['notice', 'constructor', '__proto__'])('the unknown level %s is info', (level) => {
  expect(lineOf({ level }).level).toBe('info')
})

test('texts are cut at 4,096 characters', () => {
  const [kept, longer] = ['x'.repeat(4_096), 'x'.repeat(4_097)]
  expect(lineOf({ msg: longer, note: longer })).toMatchObject({ message: kept, fields: { note: kept } })
})
