import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { keepNewest, keptFileIn, surplusOf } from './kept-backups.ts'

const ofDay = (day: number): string => keptFileIn('', Date.UTC(2026, 0, day))

test('the oldest backups go first, and other files stay', () => {
  const names = [ofDay(10), 'all.bak', ofDay(2), `${ofDay(1)}.copy`, ofDay(9), ofDay(11)]
  expect(surplusOf(names, ofDay(11), 2)).toEqual([ofDay(2), ofDay(9)])
  expect(surplusOf(names, ofDay(11), 4)).toEqual([])
  expect(surplusOf(names, ofDay(11), 6)).toEqual([])
})

test('the new backup stays when the clock was set back', () => {
  expect(surplusOf([ofDay(1), ofDay(5), ofDay(6)], ofDay(1), 1)).toEqual([ofDay(5), ofDay(6)])
})

test('the file of a killed run goes, and does not count as a backup', () => {
  const names = [ofDay(1), `${ofDay(2)}.partial`, ofDay(3), `${ofDay(4)}.partial`]
  expect(surplusOf(names, ofDay(3), 2)).toEqual([`${ofDay(2)}.partial`])
})

test('a damaged new backup costs no old one', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'althing-kept-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const day of [1, 2]) writeFileSync(join(folder, ofDay(day)), 'not a backup')
  await expect(keepNewest(join(folder, ofDay(2)), 1)).rejects.toMatchObject({ code: 'corrupt' })
  expect(readdirSync(folder)).toEqual([ofDay(1)])
})
