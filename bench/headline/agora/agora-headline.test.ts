import { expect, test } from 'vitest'
import { type AgoraOptions, parseOptions } from '../../options.ts'
import { agoraComparison, embeddedAgoraHeadline, type AgoraResult } from './agora-headline.ts'

const figures = {
  rate: 10_000,
  writeShare: 33,
  latency: { p50: 5, p99: 99, p999: 800, max: 2_000 },
  pushDelay: { p99: 400 },
  onlinePushDelay: { p99: 400 },
  errorShare: 0.002,
  answeredWithinSecond: 99.9,
  goodSeconds: 100,
  perCpuSecond: 5_000,
  cpuMicroseconds: { node: 50, worker: 100 },
  anonymousMebibytes: { node: 900 },
  whole: { audit: {}, isAuditClean: true },
}

function compared(args: string, changes = {}) {
  const options = parseOptions(['agora', ...args.split(' ')]).agora as AgoraOptions
  const result = { figures: { ...figures, ...changes }, faults: [] } as unknown as AgoraResult
  const { summary, rows } = agoraComparison(options, result)
  return { summary, missed: rows.filter(({ goal }) => goal?.isMet === false).map(({ ours }) => ours) }
}

test('the summary gives the size and length of the run, and says whether it had faults', () => {
  expect(compared('--minutes 30 --faults').summary).toMatch(/^1,000,000 agents for 30 min, while a node/)
  expect(compared('--agents 500 --seconds 5').summary).toBe('500 agents for 5 s, without faults')
})

test('only a search publishes a capacity, beside the goal', () => {
  const options = parseOptions(['agora', '--embedded', '--capacity']).agora as AgoraOptions
  const trials = [5_000, 4_500].map((rate) => ({ rate, seconds: 60, isMet: rate < 5_000 }))
  const of = (capacity?: object) =>
    agoraComparison(options, { figures, faults: [], capacity } as unknown as AgoraResult)
  const found = of({ rate: 4_500, trials })
  expect(found.rows[0]).toMatchObject({ ours: '4,500', goal: { text: '≥ 10,000', isMet: false } })
  expect(found.method.join(' ')).toMatch(/at least 4,500 .* chose that rate/)
  expect(embeddedAgoraHeadline.highlight?.(found).en).toMatch(/served 4,500 requests .* within 100 ms/)
  expect(embeddedAgoraHeadline.highlight?.(of()).en).toContain('served an offered')
  expect(() => parseOptions(['agora', '--capacity', '--faults'])).toThrow('not both')
})

test('one process has goals for its recovery and its memory', () => {
  const after = (recoverySeconds: number, worker: number) =>
    compared('--embedded', { recoverySeconds, peakMebibytes: { worker } }).missed
  expect(after(10, 2_048)).toEqual([])
  expect(after(10.1, 2_049)).toEqual(['10.1 s', '2,049 MiB'])
})

test('a lower rate does not lower the goal, and each goal can be missed', () => {
  expect(compared('--faults').missed).toEqual([])
  const worse = {
    rate: 9_999.9,
    writeShare: 29,
    latency: { ...figures.latency, p99: 100 },
    errorShare: 0.1,
    answeredWithinSecond: 99.8,
    goodSeconds: 99,
    cpuMicroseconds: { node: 151, worker: 150 },
    anonymousMebibytes: { node: 3_073 },
    whole: { audit: { lost: 1, doubled: 1 }, isAuditClean: false },
  }
  expect(compared('--rate 500', worse).missed).toEqual([
    '9,999',
    '29 %',
    '100 ms',
    '0.1 %',
    '99.8 %',
    '99 %',
    '2',
    '301 µs',
    '3,073 MiB',
  ])
})
