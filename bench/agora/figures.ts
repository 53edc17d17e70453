import type { LoadSummary } from '../../apps/agora/src/load/load-report.ts'
import { type Reading, sum, type Usage } from './process-meter.ts'
import type { Measured } from './run.ts'

export const kinds = ['node', 'worker', 'gateway', 'load'] as const

export type RunFigures = ReturnType<typeof figuresOf>

export type ByKind = Record<(typeof kinds)[number], number>

export function totalsByKind(usage: Reading, figure: (process: Usage) => number): ByKind {
  const totalOf = (kind: string): number =>
    sum([...usage.values()].filter((each) => each.kind === kind).map(figure))
  return Object.fromEntries(kinds.map((kind) => [kind, totalOf(kind)])) as ByKind
}

/** Shares are in percent. */
export function figuresOf({ counted, usage, summaries, recoverySeconds }: Measured) {
  const { answered, due, failed, slow, seconds } = counted
  const cpuSeconds = totalsByKind(usage, (each) => each.cpuSeconds)
  const allSeconds = sum(Object.values(cpuSeconds))
  const total = (of: (summary: LoadSummary) => number): number => sum(summaries.map(of))
  const merged = (of: (summary: LoadSummary) => Readonly<Record<string, number>>): Record<string, number> => {
    const counts: Record<string, number> = {}
    for (const [name, count] of summaries.flatMap((each) => Object.entries(of(each))))
      counts[name] = (counts[name] ?? 0) + count
    return counts
  }
  return {
    rate: answered / seconds,
    writeShare: (100 * counted.writes) / answered,
    latency: counted.latency,
    pushDelay: counted.pushDelay,
    onlinePushDelay: counted.onlinePushDelay,
    recoverySeconds,
    errorShare: (100 * failed) / due,
    answeredWithinSecond: 100 * (1 - (failed + slow) / due),
    goodSeconds: 100 * (1 - counted.badSeconds / seconds),
    cpuMicroseconds: totalsByKind(usage, (each) => (each.cpuSeconds * 1e6) / answered),
    perCpuSecond: answered / allSeconds,
    perCpuSecondWithoutLoad: answered / (allSeconds - cpuSeconds.load),
    coresUsed: allSeconds / seconds,
    anonymousMebibytes: totalsByKind(usage, (each) => each.anonymousBytes / 2 ** 20),
    residentMebibytes: totalsByKind(usage, (each) => each.residentBytes / 2 ** 20),
    peakMebibytes: totalsByKind(usage, (each) => each.peakResidentBytes / 2 ** 20),
    /** These are of the ramp too. */
    whole: {
      operations: merged(({ operations }) =>
        Object.fromEntries(Object.entries(operations).map(([name, { count }]) => [name, count])),
      ),
      transports: merged((each) => each.transports),
      errors: merged((each) => each.errors),
      retries: merged((each) => each.retries),
      signInErrors: merged((each) => each.signInErrors),
      pushSample: merged((each) => each.pushSample),
      audit: merged(({ audit }) => {
        const { findings: _, ...counts } = audit
        return counts
      }),
      findings: summaries.flatMap(({ audit }) => audit.findings),
      isAuditClean: total(({ audit }) => audit.lost + audit.doubled + audit.unanswered) === 0,
    },
  }
}

/** Whether each is met. */
export function goalsOf(figures: RunFigures, rate: number): Record<string, boolean> {
  return {
    [`${rate.toLocaleString('en-US')} interactions a second`]: figures.rate >= rate,
    '30 % durable writes': figures.writeShare >= 30,
    'p99 under 100 ms': figures.latency.p99 < 100,
    'errors under 0.1 %': figures.errorShare < 0.1,
    '99.9 % answered within 1 s': figures.answeredWithinSecond >= 99.9,
    '99.9 % of the seconds good': figures.goodSeconds >= 99.9,
    'no sampled push missed': figures.whole.pushSample['missed'] === 0,
    'all sampled writes checked, and none lost or doubled': figures.whole.isAuditClean,
    'pushes at a p99 under 3 s': figures.pushDelay.p99 < 3_000,
    ...(figures.recoverySeconds !== undefined && {
      'at most 2 GiB resident': figures.peakMebibytes.worker <= 2_048,
      'answers within 10 s of SIGKILL': figures.recoverySeconds <= 10,
    }),
  }
}
