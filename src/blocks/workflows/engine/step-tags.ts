// A tag marks what a step stores in other blocks, so that they can tell when a restart has discarded that step.
// Its form is `RUN.INDEX.KEY`. In a child, the tags of its ancestors' steps come first, and each tag follows a `>`.
import type { StepOrigin } from '../../../core/block/step-origin.ts'
import { type RunRecord, stepKeyOf, stepNonceOf, type StepRecord } from '../model/run-record.ts'

const maxAncestors = 8

const runOf = (record: RunRecord): string => (record.identity.seed ?? stepNonceOf(record)).slice(0, 12)

function tagOf(record: RunRecord, step: StepRecord): string {
  const key = step.child?.mail.slice(-12) ?? stepKeyOf(record, step).slice(0, 12)
  return `${runOf(record)}.${step.index}.${key}`
}

export function lineageOf(record: RunRecord, step: StepRecord): string[] {
  return [...(record.origin.lineage ?? []), tagOf(record, step)].slice(-maxAncestors)
}

/** Whether the step belongs to `other`, or to one of its descendants. */
export function isBelow(record: RunRecord, step: StepRecord, other: RunRecord): boolean {
  return lineageOf(record, step).some((tag) => tag.startsWith(`${runOf(other)}.`))
}

export function originOf(record: RunRecord, step: StepRecord): StepOrigin {
  const { lineage = [] } = record.origin
  const isReplaced = (tag: string): boolean => {
    const [run, index] = tag.split('.')
    if (run !== runOf(record)) return lineage.some((own) => own !== tag && own.startsWith(`${run}.${index}.`))
    const current = record.steps[Number(index)]
    return current === undefined || tagOf(record, current) !== tag
  }
  return {
    startedMs: record.timing.startMs,
    tag: lineage.length === 0 ? tagOf(record, step) : ['', ...lineageOf(record, step)].join('>'),
    isForgotten: (tag) => tag.split('>').some(isReplaced),
  }
}
