export { checkAcknowledgedWrites } from '../../../testing/invariants/acknowledged-writes.ts'
export type { Answer, ReadAnswer, RevisionAnswer, WriteAnswer } from '../../../testing/invariants/answers.ts'
export {
  type Agreement,
  ClusterView,
  type CommittedEntry,
  Member,
  type MemberStep,
  type RaftInvariant,
  type RaftView,
} from '../../../testing/invariants/cluster-view.ts'
export {
  type CommittedCommand,
  CommittedLog,
  type StateSummary,
} from '../../../testing/invariants/committed-log.ts'
export { DurableState } from '../../../testing/invariants/durable-state.ts'
export { checkLeaseNeverEarly } from '../../../testing/invariants/lease-never-early.ts'
export { checkLeasesEnded } from '../../../testing/invariants/lease-ends.ts'
export {
  checkLinearizableHistory,
  type HistoryJudgement,
  type HistoryLimits,
} from '../../../testing/invariants/linearizable-history.ts'
export { checkLocalReadsMonotone, type LocalLook } from '../../../testing/invariants/local-reads-monotone.ts'
export { checkFencedWrites, checkLockExclusive } from '../../../testing/invariants/lock-exclusive.ts'
export { checkFirstInLine } from '../../../testing/invariants/first-in-line.ts'
export { checkHeldIsInStore } from '../../../testing/invariants/held-is-in-store.ts'
export { checkLeadersInTurn } from '../../elections/sim/leaders-in-turn.ts'
export { checkLiveSets, type ObservedSet } from '../../discovery/sim/live-sets-show-the-store.ts'
export {
  checkLossNamesItsCause,
  type Loss,
  type LossCircumstances,
  type Stall,
} from '../../../testing/invariants/loss-names-its-cause.ts'
export { checkNothingLeftBehind } from '../../../testing/invariants/nothing-left-behind.ts'
export { checkObservedLeaders, type ObservedLeader } from '../../../testing/invariants/observed-leaders.ts'
export { createRaftInvariants } from '../../../testing/invariants/raft-invariants.ts'
export { checkReadsShowPastStates } from '../../../testing/invariants/reads-past-states.ts'
export { checkRealTimeOrder } from '../../../testing/invariants/real-time-order.ts'
export { ReplicasEqual } from '../../../testing/invariants/replicas-equal.ts'
export { InvariantViolation } from '../../../testing/invariants/violation.ts'
export { checkWatchDelivery } from '../../../testing/invariants/watch-delivery.ts'
