// Checks the history of a shard simulation against the guarantee of each consistency level.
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

/** The allowance for clock drift, since a replica measures its staleness by its own clock. */
const maxDrift = 0.011

/** The search is bounded by memory instead of time, so that a verdict does not depend on the machine's speed. */
const search = { clock: { monotonicMs: () => 0 }, memoryWordsMax: 8 * 1024 * 1024 }

/** Gives each checker all writes, and the reads at its level or above. The weakest is first, as it explains best. */
export function judgeLevels(
  { calls: { all: calls }, writeOrder }: Registers,
  { settings, maxStalenessMs }: ShardConfiguration,
): Judgement[] {
  const weak = [
    checkBoundedStaleness(writesAndReadsAt(calls, 'bounded'), {
      bound: maxStalenessMs * (1 + maxDrift),
      ...writeOrder,
    }),
    checkSessionGuarantees(writesAndReadsAt(calls, 'session', 'causal', 'sequential', 'linearizable')),
    checkCausalConsistency(writesAndReadsAt(calls, 'causal', 'sequential', 'linearizable')),
    checkSequentialConsistency(writesAndReadsAt(calls, 'sequential', 'linearizable')),
  ].map(judgementOf)
  if (!isConvergent(settings.replication))
    return [...weak, judgeTransactions('linearizable', writesAndReadsAt(calls, 'linearizable'))]
  // Under `continue`, a write needs only the replicas that respond, so even a quorum read may miss it.
  if (settings.onPartition === 'continue') return weak
  return [
    ...weak,
    judgementOf(checkBoundedStaleness(writesAndReadsAt(calls, 'quorum'), { bound: 0, ...writeOrder })),
  ]
}

/** Notes which levels' reads violated a stronger level. They may, and it proves that the checkers can tell them apart. */
export function countWeakness(calls: Calls, { settings }: ShardConfiguration): Record<string, number> {
  const checkFreshness = (operations: readonly Operation[]) => checkBoundedStaleness(operations, { bound: 0 })
  const strongerChecks = [
    ['sequential', 'linearizable', checkFreshness],
    ['causal', 'sequential', checkSequentialConsistency],
    ['session', 'causal', checkCausalConsistency],
    ['bounded', 'linearizable', checkFreshness],
    ['eventual', 'session', checkSessionGuarantees],
  ] as const
  const counts: Record<string, number> = {}
  for (const [level, strongerLevel, check] of strongerChecks) {
    if (!levelsOf(settings).includes(level)) continue
    const { verdict } = check(writesAndReadsAt(calls, level))
    counts[`${level} but not ${strongerLevel}`] = verdict === 'violation' ? 1 : 0
  }
  return counts
}

export function judgeTransactions(invariant: string, operations: readonly Operation[]): Judgement {
  const { verdict, violation } = checkStrictSerializability(operations, search)
  if (violation === undefined) return { violation, isUnknown: verdict === 'unknown' }
  // The explanation has a time limit. A clock that advances 5 ms per reading makes it the same on every machine.
  let clockReads = 0
  const { text } = explainViolation(transactionsModel(), violation, {
    clock: { monotonicMs: () => 5 * clockReads++ },
  })
  return { violation: new InvariantViolation(invariant, violation.message, text) }
}

export function judgementOf({ verdict, findings: [finding] }: SequentialResult): Judgement {
  const violation = finding && new InvariantViolation(finding.guarantee, finding.message)
  return { violation, isUnknown: verdict === 'unknown' }
}

function writesAndReadsAt(calls: Calls, ...levels: readonly Level[]): Calls {
  return calls.filter(({ tag }) => tag === 'write' || levels.includes(tag))
}
