import { isConvergent } from '../../../core/contracts/shards.ts'
import { checkCausalConsistency } from '../../../testing/checkers/consistency/causal.ts'
import {
  checkSequentialConsistency,
  type SequentialResult,
} from '../../../testing/checkers/consistency/sequential.ts'
import { checkSessionGuarantees } from '../../../testing/checkers/consistency/session.ts'
import { checkBoundedStaleness } from '../../../testing/checkers/consistency/staleness.ts'
import { checkStrictSerializability } from '../../../testing/checkers/consistency/strict-serializability.ts'
import { explainViolation } from '../../../testing/checkers/explain-violation.ts'
import { transactionsModel } from '../../../testing/checkers/models/transactions.ts'
import type { Operation } from '../../../testing/history/operation.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { Judgement } from '../../../testing/store-simulation/run-report.ts'
import type { Call } from './calls.ts'
import { type Level, levelsOf } from './levels.ts'
import type { Registers } from './registers.ts'
import type { ShardConfiguration } from './shard-configuration.ts'

type Calls = readonly Call<Level | 'write'>[]

/** A copy measures its staleness by its own clock. */
const maxDrift = 0.011

/** Memory bounds the search, so a verdict does not depend on the speed of the machine. */
const search = { clock: { monotonicMs: () => 0 }, memoryWordsMax: 8 * 1024 * 1024 }

/** Each checker gets all writes, and the reads that were promised its level or a stronger one. The weakest comes first, for it says most plainly what is wrong. */
export function judgeLevels(
  { calls: { all: calls }, writeOrder }: Registers,
  { settings, maxStalenessMs }: ShardConfiguration,
): Judgement[] {
  const weak = [
    checkBoundedStaleness(reading(calls, 'bounded'), {
      bound: maxStalenessMs * (1 + maxDrift),
      ...writeOrder,
    }),
    checkSessionGuarantees(reading(calls, 'session', 'causal', 'sequential', 'linearizable')),
    checkCausalConsistency(reading(calls, 'causal', 'sequential', 'linearizable')),
    checkSequentialConsistency(reading(calls, 'sequential', 'linearizable')),
  ].map(judgementOf)
  if (!isConvergent(settings.replication))
    return [...weak, judgeTransactions('linearizable', reading(calls, 'linearizable'))]
  // Under `continue` the quorum is sloppy.
  if (settings.onPartition === 'continue') return weak
  return [...weak, judgementOf(checkBoundedStaleness(reading(calls, 'quorum'), { bound: 0, ...writeOrder }))]
}

/** 1 for each level whose reads break the next stronger one: that is allowed, and shows that the checker can see a difference. */
export function countWeakness(calls: Calls, { settings }: ShardConfiguration): Record<string, number> {
  const isStale = (operations: readonly Operation[]) => checkBoundedStaleness(operations, { bound: 0 })
  const stronger = [
    ['sequential', 'linearizable', isStale],
    ['causal', 'sequential', checkSequentialConsistency],
    ['session', 'causal', checkCausalConsistency],
    ['bounded', 'linearizable', isStale],
    ['eventual', 'session', checkSessionGuarantees],
  ] as const
  return Object.fromEntries(
    stronger
      .filter(([level]) => levelsOf(settings).includes(level))
      .map(([level, next, check]) => [
        `${level} but not ${next}`,
        Number(check(reading(calls, level)).verdict === 'violation'),
      ]),
  )
}

export function judgeTransactions(invariant: string, operations: readonly Operation[]): Judgement {
  const { verdict, violation } = checkStrictSerializability(operations, search)
  if (violation === undefined) return { violation, isUnknown: verdict === 'unknown' }
  let looks = 0
  const { text } = explainViolation(transactionsModel(), violation, {
    clock: { monotonicMs: () => 5 * looks++ },
  })
  return { violation: new InvariantViolation(invariant, violation.message, text) }
}

export function judgementOf({ verdict, findings: [finding] }: SequentialResult): Judgement {
  const violation = finding && new InvariantViolation(finding.guarantee, finding.message)
  return { violation, isUnknown: verdict === 'unknown' }
}

function reading(calls: Calls, ...levels: readonly Level[]): Calls {
  return calls.filter(({ tag }) => tag === 'write' || levels.includes(tag))
}
