import type { GroupView } from '../../protocols/machine.ts'
import { AgreedLog } from './agreed-log.ts'
import type { RaftInvariant } from './cluster-view.ts'
import { CommittedIsDurable } from './committed-is-durable.ts'
import { ConfigurationSteps } from './configuration-steps.ts'
import { DurableSurvivesRestart } from './durable-survives-restart.ts'
import { ElectionSafety } from './election-safety.ts'
import { InSyncHoldCommitted } from './in-sync-hold-committed.ts'
import { LeaderAppendOnly } from './leader-append-only.ts'
import { LeaderCompleteness } from './leader-completeness.ts'
import { LogMatching } from './log-matching.ts'
import { MonotoneProgress } from './monotone-progress.ts'
import { OneReignPerEpoch } from './one-reign-per-epoch.ts'
import { OwnTermCommit } from './own-term-commit.ts'
import { ReadIndexIsCurrent } from './read-index.ts'
import { StateMachineSafety } from './state-machine-safety.ts'
import { VotesAreDurable } from './votes-are-durable.ts'

/** Creates all Raft invariants. Use a new set for each run. */
export function createRaftInvariants(): RaftInvariant[] {
  return [
    new MonotoneProgress(),
    new ElectionSafety(),
    new VotesAreDurable(),
    new LeaderAppendOnly(),
    new LogMatching(),
    new OwnTermCommit(),
    new LeaderCompleteness(),
    new CommittedIsDurable(),
    new StateMachineSafety(),
    new DurableSurvivesRestart(),
    new ReadIndexIsCurrent(),
    new ConfigurationSteps(),
  ]
}

/** The invariants of every consensus protocol. They ask nothing about votes, or about uncommitted entries. */
export function createConsensusInvariants(): RaftInvariant[] {
  return [new AgreedLog(), new StateMachineSafety(), new ReadIndexIsCurrent()]
}

/** For primary-backup and chains: Raft's, with the in-sync set for majorities. `view` is the last committed one. */
export function createSyncInvariants(view: () => GroupView | undefined): RaftInvariant[] {
  const ofMajorities = [ElectionSafety, VotesAreDurable, CommittedIsDurable, ConfigurationSteps]
  const shared = createRaftInvariants().filter((each) => !ofMajorities.some((kind) => each instanceof kind))
  return [...shared, new OneReignPerEpoch(), new InSyncHoldCommitted(view)]
}
