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

/** Those that hold for every consensus protocol. They ask nothing about votes, or about a log that is not committed yet. */
export function createConsensusInvariants(): RaftInvariant[] {
  return [new AgreedLog(), new StateMachineSafety(), new ReadIndexIsCurrent()]
}

/** Of primary-backup and chain: raft's, with the set in sync in place of majorities. `view`: the newest that group 1 has committed. */
export function createSyncInvariants(view: () => GroupView | undefined): RaftInvariant[] {
  const ofMajorities = [ElectionSafety, VotesAreDurable, CommittedIsDurable, ConfigurationSteps]
  const shared = createRaftInvariants().filter((each) => !ofMajorities.some((kind) => each instanceof kind))
  return [...shared, new OneReignPerEpoch(), new InSyncHoldCommitted(view)]
}
