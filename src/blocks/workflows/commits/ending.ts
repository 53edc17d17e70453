import { jobOfSignal } from '../storage/run-jobs.ts'
import type { RunCommit } from '../storage/run-store.ts'
import type { RunParts } from './run-parts.ts'
import { placeOf, queueOf, type RunEnd, type RunRecord, wasRerun } from '../model/run-record.ts'
import type { RunStatus } from '../model/run-status.ts'

/** Whether a parent still waits for this run. */
export async function hasOpenParent({ runs }: RunParts, { origin: { parent } }: RunRecord): Promise<boolean> {
  return parent !== undefined && (await runs.open(parent.path)) !== undefined
}

/** The part of a child's last commit that sends its end to its parent. It is refused if the parent has ended. */
export function toParent({ jobs }: RunParts, record: RunRecord, { status }: RunEnd): RunCommit {
  const { parent } = record.origin
  if (parent === undefined) return {}
  const { path, mail: id } = parent
  const signal =
    status.state === 'completed' ? { value: status.result } : { error: endText(status), cause: status.cause }
  return {
    expect: [{ is: 'open', path }],
    changes: [{ do: 'send', path, id, signal }],
    // A rerun needs a new job id, since the job of its earlier end may still exist.
    wake: {
      queue: queueOf(placeOf(path).name),
      path,
      id: wasRerun(record) ? jobs.newId() : jobOfSignal(id),
      // A child has its parent's priority.
      priority: record.dispatch.priority,
    },
  }
}

export function endText({ state, error }: RunStatus): string {
  return `was ${state === 'terminated' ? 'terminated' : 'rolled back'}: ${error}`
}

/** Merges commits. The result has all their conditions and changes, but only the last one's `wake`. */
export function joined(...commits: readonly RunCommit[]): RunCommit {
  return {
    ...commits.reduce((all, each) => ({ ...all, ...each }), {}),
    expect: commits.flatMap(({ expect = [] }) => expect),
    changes: commits.flatMap(({ changes = [] }) => changes),
  }
}
