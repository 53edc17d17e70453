// Builds the components that serve one call of a workflow's function. Each gets only the others that it uses, and
// owns its mutable state: the others see it as `Readonly`. A component's file says what it does.
import type { StepRecord } from '../model/run-record.ts'
import { Activity } from './activity.ts'
import type { ActivityOptions } from './activity-options.ts'
import type { Attempt } from './attempt.ts'
import { AttemptRunner } from './attempt-runner.ts'
import { AwaitedCalls } from './awaited-calls.ts'
import { Calls } from './calls.ts'
import { Children } from './children.ts'
import { Compensations } from './compensations.ts'
import type { WorkflowDefinition } from './definition.ts'
import { Draws } from './draws.ts'
import { FailureLog } from './failure-log.ts'
import { FunctionPass } from './function-pass.ts'
import { FunctionTurns } from './function-turns.ts'
import type { Journal } from './journal.ts'
import type { CourseOf } from './loser-trial.ts'
import { Outcomes } from './outcomes.ts'
import { PublishedState } from './published-state.ts'
import { Races } from './races.ts'
import { Replay } from './replay.ts'
import { Scheduler } from './scheduler.ts'
import { SignalWaits } from './signal-waits.ts'
import { TaskControl } from './task-control.ts'
import { Cleanups } from './cleanups.ts'
import { Conditions } from './conditions.ts'
import { FactCheck } from './fact-check.ts'
import { FunctionErrors } from './function-errors.ts'
import { type FunctionProbe, HandlerHold } from './handler-hold.ts'
import { Handlers } from './handlers.ts'

export interface Components {
  readonly journal: Readonly<Journal>
  readonly definition: Readonly<WorkflowDefinition>
  /** The attempts that are running, each with its step unless it is a compensation. */
  readonly attempts: ReadonlyMap<Attempt, StepRecord | undefined>
  readonly failures: FailureLog
  readonly turns: FunctionTurns
  readonly scheduler: Readonly<Scheduler>
  readonly replay: Replay
  readonly pass: FunctionPass
  readonly task: Readonly<TaskControl>
  readonly draws: Draws
  readonly hold: Readonly<HandlerHold>
  readonly outcomes: Readonly<Outcomes>
  readonly awaited: AwaitedCalls
  readonly signals: SignalWaits
  readonly children: Children
  readonly newActivity: (step: StepRecord, options: ActivityOptions, work?: StepRecord['undo']) => Activity
  readonly compensations: Compensations
  readonly calls: Calls
  readonly races: Races
  readonly state: PublishedState
  readonly facts: FactCheck
  readonly errors: FunctionErrors
  readonly handlers: Handlers
  readonly conditions: Conditions
  readonly cleanups: Cleanups
}

/** The questions that dry replays of the function answer. */
interface Trials {
  readonly courseOf: CourseOf
  readonly outcomesBeforeEnd: FunctionProbe['outcomesBeforeEnd']
}

/** `isDry`: the function is only replayed, and nothing is started, stored or logged. */
export function createComponents(
  journal: Journal,
  definition: WorkflowDefinition,
  isDry: boolean,
  { courseOf, outcomesBeforeEnd }: Trials,
): Components {
  const attempts = new Map<Attempt, StepRecord | undefined>()
  const failures = new FailureLog(journal, isDry)
  const turns = new FunctionTurns(journal.world, journal.path)
  const scheduler = new Scheduler({ journal, turns }, (reason) => {
    pass.endTask()
    for (const attempt of attempts.keys()) attempt.end(reason)
  })
  const replay = new Replay(journal, definition.isUserFunction, () => {
    // A held call may be the last thing that the function does, so the scheduler must look at it. But if the history
    // does not mark late calls, the function may still be on its way to a recorded step.
    if (journal.record.quirks?.hasUnmarkedLateCalls !== true || pass.outputStreams.size > 0)
      scheduler.notify()
  })
  const pass: FunctionPass = new FunctionPass({ journal, definition, scheduler, replay, failures }, isDry)
  const task = new TaskControl({ journal, scheduler, pass }, isDry)
  const draws = new Draws({ journal, scheduler, attempts })
  const awaitsMessage = (): boolean => conditions.isAnyOpen || signals.hasBlockedWait
  const hold = new HandlerHold({ journal, scheduler, task }, { awaitsMessage, outcomesBeforeEnd })
  const outcomes = new Outcomes({ journal, scheduler, replay, draws, hold }, (loser) => {
    if (!isDry) void children.cancel(loser)
  })
  const awaited = new AwaitedCalls(outcomes)
  const facts = new FactCheck({ journal, replay })
  const state = new PublishedState({ journal, scheduler, replay, outcomes, attempts, facts, failures })
  const errors = new FunctionErrors({ journal, replay, outcomes, pass, task, turns, state, failures, facts })
  const handlers = new Handlers({ journal, scheduler, replay, outcomes, hold, task, errors })
  const signalDeps = { journal, definition, scheduler, attempts, outcomes, hold, awaited, failures, handlers }
  const signals = new SignalWaits(signalDeps, courseOf)
  const children: Children = new Children({ journal, definition, scheduler, signals, failures })
  const runner = new AttemptRunner({ journal, definition, scheduler, task, draws, children, pass }, attempts)
  const activityDeps = { journal, definition, scheduler, task, pass, failures, runner }
  const newActivity: Components['newActivity'] = (step, options, work = step) =>
    new Activity(activityDeps, step, options, work)
  const undoDeps = { journal, scheduler, task, draws, children, attempts, failures, newActivity }
  const compensations = new Compensations({ ...undoDeps, outcomes })
  const callDeps = { journal, scheduler, replay, draws, task, pass, outcomes, awaited, compensations, facts }
  const calls = new Calls({ ...callDeps, hold })
  const races = new Races({ journal, scheduler, replay, calls, compensations })
  const conditions = new Conditions({ journal, scheduler, calls, hold, task, errors })
  const cleanups = new Cleanups({ journal, calls, compensations })
  return {
    ...signalDeps,
    ...undoDeps,
    ...callDeps,
    turns,
    signals,
    calls,
    races,
    state,
    errors,
    conditions,
    cleanups,
  }
}
