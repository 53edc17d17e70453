import { diariesIn, dueTimer } from './actors.ts'
import { lateTool, openChatTurn, openTurn } from './agent-turns.ts'
import { keptDates } from './dates.ts'
import { deployedGuard } from './deploys.ts'
import { erasure } from './erasure.ts'
import { failedWork } from './failed-work.ts'
import { openGraph } from './graph-threads.ts'
import * as interruptedWork from './interrupted-work.ts'
import { keptTypes } from './kept-types.ts'
import { liveDeltas, liveOutput, liveParts } from './live-output.ts'
import { largeItemsAndTellKeys } from './large-items.ts'
import { longRuns } from './long-runs.ts'
import { ownedWork } from './owned-work.ts'
import * as queues from './queues.ts'
import * as replays from './replays.ts'
import * as safeDefaults from './safe-defaults.ts'
import type { Scenario } from './scenario.ts'
import { overduePeriods, scheduledChild, scheduledStarts } from './scheduled-starts.ts'
import * as sessions from './sessions.ts'
import * as state from './state.ts'
import { pausedCatchUp, stoppedTool } from './stopped-work.ts'
import { tokensAndTurns } from './tokens.ts'
import * as topics from './topics.ts'
import * as transactions from './transactions.ts'
import * as unfinishedWork from './unfinished-work.ts'
import * as workflowStates from './workflow-states.ts'
import * as workflows from './workflows.ts'
import { overruns } from './overruns.ts'

export type Scenarios = Readonly<Record<string, Scenario<unknown>>>

/** These run on every engine. `contents.ts` has the coordination blocks. */
export const scenarios: Scenarios = {
  ...interruptedWork,
  ...queues,
  ...replays,
  ...safeDefaults,
  ...sessions,
  ...state,
  ...topics,
  ...transactions,
  ...unfinishedWork,
  ...workflows,
  ...workflowStates,
  actorCollections: diariesIn('diaries'),
  deployedGuard,
  dueTimer,
  erasure,
  failedWork,
  keptDates,
  keptTypes,
  lateTool,
  liveDeltas,
  largeItemsAndTellKeys,
  liveOutput,
  liveParts,
  longRuns,
  openGraph,
  openTurn,
  overruns,
  openChatTurn,
  ownedWork,
  scheduledStarts,
  overduePeriods,
  scheduledChild,
  pausedCatchUp,
  stoppedTool,
  tokensAndTurns,
}
