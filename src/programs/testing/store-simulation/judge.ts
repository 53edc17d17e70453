import type { Clock } from '../../../core/contracts/world.ts'
import { kvModel } from '../../../testing/checkers/models/kv.ts'
import { versionedKvModel } from '../../../testing/checkers/models/versioned-kv.ts'
import { checkAcknowledgedWrites } from '../../../testing/invariants/acknowledged-writes.ts'
import { checkLeaseNeverEarly } from '../../../testing/invariants/lease-never-early.ts'
import { checkLinearizableHistory } from '../../../testing/invariants/linearizable-history.ts'
import { checkLocalReadsMonotone } from '../../../testing/invariants/local-reads-monotone.ts'
import {
  checkFencedWrites,
  checkLockExclusive,
  guardedKey,
} from '../../../testing/invariants/lock-exclusive.ts'
import { checkReadsShowPastStates } from '../../../testing/invariants/reads-past-states.ts'
import { checkRealTimeOrder } from '../../../testing/invariants/real-time-order.ts'
import { checkWatchDelivery } from '../../../testing/invariants/watch-delivery.ts'
import { clientRange } from '../../../core/model/system-keys.ts'
import type { StoreConfiguration } from '../../../testing/store-simulation/configuration.ts'
import type { GroupUnderTest } from '../../../testing/store-simulation/group-under-test.ts'
import type { LiveWatch, Observations } from '../../../testing/store-simulation/observations.ts'
import type { Judgement } from '../../../testing/store-simulation/run-report.ts'
import type { StoreRun } from './simulate-store.ts'
import { lastRevisionOf } from './healing.ts'

/** The most by which a simulated clock may run fast (see the fault `clock-drift`). */
const maxDriftRatio = 0.0101
const historyLimitMs = 20_000

/** Checks what the clients of each group saw, once the run has ended. */
export function judgeObservations(run: StoreRun, clock: Pick<Clock, 'monotonicMs'>): Judgement {
  let isUnknown = false
  for (const group of run.cluster.groups.values()) {
    const judgement = judgeGroup(group, run.clientOptions.configuration, clock)
    if (judgement.violation !== undefined) return judgement
    isUnknown ||= judgement.isUnknown === true
  }
  return { violation: undefined, isUnknown }
}

function judgeGroup(
  group: GroupUnderTest,
  configuration: StoreConfiguration,
  clock: Pick<Clock, 'monotonicMs'>,
): Judgement {
  const { observations, log } = group
  const { answers } = observations
  const violation =
    checkAcknowledgedWrites(answers, log) ??
    checkReadsShowPastStates(answers, log) ??
    checkRealTimeOrder(answers) ??
    checkLocalReadsMonotone(observations.looks) ??
    checkWatchDelivery(completed(group), log) ??
    checkLeaseNeverEarly(observations.leases, log, maxDriftRatio) ??
    checkLockExclusive(observations.locks.tenures) ??
    checkFencedWrites(guardedKeys(configuration), log)
  if (violation !== undefined) return { violation, isUnknown: false }
  return judgeHistories(observations, clock)
}

export function judgeHistories(observations: Observations, clock: Pick<Clock, 'monotonicMs'>): Judgement {
  const limits = { clock, timeLimitMs: historyLimitMs }
  const keys = checkLinearizableHistory(versionedKvModel(), observations.keys.operations(), limits)
  if (keys.violation !== undefined) return keys
  const txns = checkLinearizableHistory(kvModel(), observations.txns.operations(), limits)
  return { violation: txns.violation, isUnknown: keys.isUnknown || txns.isUnknown }
}

/** A watch that stayed live must have every event, except those of the cluster's own keys, which no client sees. */
function completed({ observations, log }: GroupUnderTest): readonly LiveWatch[] {
  return observations.watches.map((watch) => {
    const request = clientRange(watch.request)
    return { ...watch, request, ...(watch.isLive && { completeUntil: lastRevisionOf(log.events, request) }) }
  })
}

function guardedKeys(configuration: StoreConfiguration): Map<string, string> {
  const names = Array.from({ length: configuration.locks }, (_, i) => `lock${i + 1}`)
  return new Map(names.map((name) => [guardedKey(name), name]))
}
