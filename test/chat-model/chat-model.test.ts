import { expect, test } from 'vitest'
import { effort } from '../levels/level.ts'
import { checkPrograms } from './check-programs.ts'

test('generated chats behave as they do without Althing, also after a fault', async () => {
  const programs = effort(24, 400)
  expect(await checkPrograms(1, programs, 'one')).toEqual({ programs, faults: programs, differences: [] })
})

test('a fault at each point changes nothing', { tags: 'long' }, async () => {
  expect((await checkPrograms(1, 6, 'each')).differences).toEqual([])
})
