// What a run's `compatibility` setting means for it. The rest of the engine sees these values, and no release.
import { isAtLeast, isKnownRelease, keeps, newestRelease } from '../../../core/contracts/compatibility.ts'
import type { Compatibility } from '../../../core/contracts/world.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import type { RunRecord } from './run-record.ts'

/** Each value comes from the row of `differences.ts` that it names. */
export type RunRules = Readonly<ReturnType<typeof resolve>>

function resolve(setting: { readonly compatibility: Compatibility }) {
  return {
    hasOwnUndoKeys: !keeps(setting, 'compensation-key'),
    parksOnBugs: !keeps(setting, 'saga-errors'),
    checksReplay: !keeps(setting, 'saga-replay'),
    parksAtLimits: !keeps(setting, 'saga-limits'),
    passesStartsOn: !keeps(setting, 'unread-start'),
    awaitsStops: !keeps(setting, 'step-stop'),
    hasUncountedAttempts: !keeps(setting, 'step-attempts'),
    isPatient: !keeps(setting, 'step-retries'),
    stepAttempts: keeps(setting, 'step-retries') ? 3 : patientRetries.attempts,
    abortsOnCancel: !keeps(setting, 'abort-on-cancel'),
    failsCycles: !keeps(setting, 'workflow-deadlocks'),
    restartsChildren: !keeps(setting, 'child-ids'),
    awaitsRepair: !keeps(setting, 'failed-runs'),
    waitsWhenRefused: !keeps(setting, 'refusal-wait'),
    retriesParked: !keeps(setting, 'parked-retries'),
    refusesNesting: !keeps(setting, 'nested-steps'),
    sparesRaceLosers: !keeps(setting, 'race-losers'),
    hasOwnTurns: !keeps(setting, 'helper-errors'),
    probesWaits: !keeps(setting, 'abandoned-waits'),
    reportsStoppedSteps: !keeps(setting, 'stopped-steps'),
    findsLateTools: !keeps(setting, 'late-tools'),
    joinsChildren: !keeps(setting, 'child-joins'),
    followsDeploys: !keeps(setting, 'workflow-deploys'),
    usualKeepMs: (keeps(setting, 'workflow-retention') ? 1 : 7) * 86_400_000,
    outlastsTrouble: !keeps(setting, 'workflow-trouble'),
    keepsFailures: !keeps(setting, 'kept-runs'),
    followsDefinition: !keeps(setting, 'kept-runs'),
    dropsFailedUpdates: !keeps(setting, 'failed-updates'),
    keepsPeriods: !keeps(setting, 'run-periods'),
  }
}

const resolved = new Map<Compatibility, RunRules>()

export function rulesOf(record: RunRecord): RunRules {
  const compatibility = settingOf(record)
  let rules = resolved.get(compatibility)
  if (rules === undefined) resolved.set(compatibility, (rules = resolve({ compatibility })))
  return rules
}

/** The `compatibility` that this run follows, on any worker. */
export function settingOf(record: RunRecord): Compatibility {
  const setting = recordedSetting(record)
  // A worker leaves a run with an unknown setting alone, but callers may still signal or cancel it.
  return isKnownRelease(setting) ? setting : newestRelease
}

/** The setting of a run that only a newer Althing may advance. */
export function unknownSettingOf(record: RunRecord): string | undefined {
  const setting = recordedSetting(record)
  return isKnownRelease(setting) ? undefined : setting
}

function recordedSetting({ rules, defaults, setting, release }: RunRecord): string {
  return rules ?? (defaults && (setting ?? defaults)) ?? release ?? '0.3'
}

/** How a run records the setting of its starter. Workers of 0.4 refuse any later value here. */
export function starterMark(setting: Compatibility | undefined): RunRecord['release'] {
  return setting !== undefined && isAtLeast(setting, '0.3') ? '0.3' : setting
}

/** What a worker with this setting adds to the marks of a run, before it calls the function. */
export function workerMarks(record: RunRecord, setting: Compatibility | undefined): Partial<RunRecord> {
  const isNew = record.steps.length === 0
  const rules = record.checkedFrom === undefined && setting === '0.1' ? setting : record.rules
  // A run with steps but no rules is from 0.2 or 0.3. It stays unmarked until a setting tells which.
  const release = record.release ?? rules ?? (!isAtLeast(setting, '0.3') ? '0.2' : isNew ? '0.3' : undefined)
  if (!isNew || release !== '0.3' || (record.kind !== 'saga' && record.kind !== 'choreography'))
    return { rules, release }
  // Without a step, it may be parked by a bug or have just continued. An older setting could then end it.
  if (isAtLeast(settingOf(record), '0.7') && !isAtLeast(setting, '0.7')) return {}
  const defaults = isAtLeast(setting, '0.5') ? '0.5' : undefined
  return { rules, release, defaults, setting: isAtLeast(setting, '0.6') ? setting : undefined }
}

/** The marks of the run that follows a `continueAsNew` on a worker with this setting. Workers of 0.6 leave it alone. */
export function successorMarks(next: RunRecord, setting: Compatibility | undefined): Partial<RunRecord> {
  return isAtLeast(setting, '0.7') ? workerMarks(next, setting) : {}
}

/** It is failing or has failed, and notes for a resume what callers ask of it meanwhile. */
export function awaitsRepair(record: RunRecord): boolean {
  const { kind, state } = record
  return kind === 'saga' && state !== 'running' && state !== 'completed' && rulesOf(record).awaitsRepair
}

/** It rolls back because of an error, and is then kept for a resume. */
export function isFailure(record: RunRecord): boolean {
  return awaitsRepair(record) && record.reason === 'failed'
}
