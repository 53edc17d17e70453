import { expect, test } from 'vitest'
import { compareThroughput, fleet, type Throughput } from './throughput.ts'

test('sides take turns, and a row has the median and range without the warm-up', async () => {
  const turns: string[] = []
  const side =
    (name: string, rates: number[]): Throughput =>
    async (_callers, _seconds, processes) => {
      turns.push(`${name}${processes}`)
      return rates.shift() as number
    }
  const rows = await compareThroughput(
    { what: { en: 'jobs', zh: '' }, rival: { en: 'b', zh: '' }, demands: [fleet], mustMatchRival: true },
    { ours: side('a', [1, 9_000, 10, 20]), theirs: side('b', [1, 30, 50, 40]) },
    { rounds: 3, seconds: 1 },
  )
  expect(turns.join(' ')).toBe('a8 b8 a8 b8 b8 a8 a8 b8')
  expect(rows).toEqual([
    {
      what: 'jobs, 8 processes',
      ours: '20 (10–9,000)',
      rivals: ['40 (30–50)'],
      goal: { text: '≥ b', isMet: false },
    },
  ])
})
