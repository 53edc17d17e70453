import { exactJson } from '../../../core/base/exact-json.ts'
import { formatAge } from '../../../core/base/duration.ts'
import { formatColumns } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import type { WorkflowStatus } from '../model/workflow-status.ts'
import type { Unfinished, WorkflowPage } from '../api/workflow-search.ts'
import type { WorkflowHistory } from '../api/workflow-history.ts'
import type { SkipPlan } from '../repair/skip-plan.ts'
import type { RerunPlan } from '../repair/rerun.ts'

const maxValueChars = 60

export function actionsText({ actions, state, kind }: WorkflowStatus): string {
  if (kind === 'workflow' && (state === 'aborted' || state === 'terminated')) return 'resume'
  return actions.join(', ') || 'none'
}

export function formatList({ counts, runs }: Unfinished): string {
  if (counts.length === 0) return 'all runs have ended; to find failed workflows, use search --state failed\n'
  const more = counts.reduce((sum, { open }) => sum + open, 0) - runs.length
  return tableOf(runs) + (more > 0 ? `and ${more} more\n` : '')
}

export function formatPage({ runs, cursor }: WorkflowPage): string {
  return (runs.length === 0 ? 'none found\n' : tableOf(runs)) + moreText(cursor)
}

export function moreText(cursor: string | undefined): string {
  return cursor === undefined ? '' : `there may be more: add --cursor "${cursor}"\n`
}

export function formatPlan({
  repeats = [],
  keeps: kept = [],
  undecided,
  redelivers,
  drops,
}: Partial<RerunPlan>): string {
  return (
    textLines([
      `runs again: ${repeats.join(', ') || 'no step; if a result has caused the failure, resume with --repeat STEP'}`,
      `keeps: ${kept.join(', ') || 'no step'}`,
      ...(redelivers ? [`gets again: ${redelivers.join(', ')}`] : []),
      ...(undecided ? [`needs --repeat or --keep: ${undecided.join(', ')}`] : []),
    ]) + formatDrops(drops)
  )
}

export function formatDrops(drops: RerunPlan['drops']): string {
  return drops ? `warning: forgets these refused updates and answers to tokens: ${drops.join(', ')}\n` : ''
}

export function formatSkipPlan({ applies, skips, repeats, isSafe }: SkipPlan): string {
  if (!applies) return 'nothing to skip\n'
  const risk =
    repeats.length > 0
      ? 'a renamed step would repeat its effect; give it the option formerly instead'
      : 'check the effects yourself'
  return textLines([
    `skips: ${skips.join(', ') || 'no step; the run goes on with the code as it is'}`,
    `runs in their place: ${repeats.join(', ') || 'no step'}`,
    isSafe ? 'this is a safe action' : `this is not a safe action: ${risk}`,
  ])
}

export function formatStatus(shown: WorkflowStatus): string {
  if (shown.steps.length === 0) return `${headOf(shown)}no process has begun it\n`
  const table = formatColumns(shown.steps, {
    STEP: 'name',
    STATE: 'state',
    ATTEMPTS: 'attempts',
    DUE: ({ dueMs }) => (dueMs === undefined ? '' : formatTime(dueMs)),
    'LAST ANSWER': ({ error }) => error ?? '',
  })
  return `${headOf(shown)}\n${table}`
}

export function formatHistory(shown: WorkflowHistory): string {
  const { parent, run, patches, steps } = shown
  const head = headOf(shown, {
    input: shownJson(shown.input),
    result: shownJson(shown.result),
    state: shownJson(shown.published),
    parent: parent && `${parent.name} ${parent.id}`,
    run: run === 1 ? undefined : String(run),
    patches: patches.join(', ') || undefined,
  })
  const table = formatColumns(steps, {
    STARTED: ({ atMs }) => formatTime(atMs),
    STEP: 'name',
    KIND: ({ child, kind }) => (child === undefined ? kind : `child ${child.name} ${child.id}`),
    STATE: 'state',
    ATTEMPTS: 'attempts',
    TOOK: ({ atMs, endMs }) => (endMs === undefined ? '' : formatAge(atMs, endMs)),
    'RESULT OR ERROR': ({ error, result, progress }) =>
      error ?? shortened(shownJson(result ?? progress) ?? ''),
  })
  const stacks = [...steps, { name: 'its function', stack: shown.stack }].flatMap(({ name, stack }) =>
    stack === undefined ? [] : ['', `last error of ${name}:`, ...stack.split('\n')],
  )
  return `${head}\n${table}${stacks.length === 0 ? '' : textLines(stacks)}`
}

function shortened(text: string): string {
  return text.length > maxValueChars ? `${text.slice(0, maxValueChars)}…` : text
}

function tableOf(runs: readonly WorkflowStatus[]): string {
  return formatColumns(runs, {
    NAME: 'name',
    ID: 'id',
    KIND: 'kind',
    STATE: 'runState',
    STARTED: ({ atMs }) => formatTime(atMs),
    AT: ({ dueMs, openSteps }) =>
      dueMs === undefined ? openSteps.join(', ') : `delayed until ${formatTime(dueMs)}`,
    'SAFE ACTIONS': actionsText,
  })
}

function headOf(shown: WorkflowStatus, more: Readonly<Record<string, string | undefined>> = {}): string {
  const { name, id, decision = 'none yet', error, parked } = shown
  const unresolved = shown.unresolved?.map((effect) => `${effect.name} (${effect.reason})`).join(', ')
  const facts = {
    decision,
    due: shown.dueMs === undefined ? undefined : formatTime(shown.dueMs),
    priority: shown.priority?.toString(),
    key: shown.key,
    tags: shown.tags?.join(', '),
    version: shown.version?.toString(),
    because: error,
    'parked at': parked,
    'paused by': shown.pausedBy,
    unresolved,
    'safe actions': actionsText(shown),
    ...more,
  }
  return textLines([
    `${name} ${id} (${shown.kind}) is ${shown.runState}`,
    ...Object.entries(facts).flatMap(([label, value]) => (value === undefined ? [] : [`${label}: ${value}`])),
  ])
}

export function shownJson(value: unknown): string | undefined {
  return exactJson(value, 'store') || undefined
}
