// Jobs of the first format carry over: this release reads all that they have stored. Processes of that format cannot read what this one stores, so the two never work together.
import { warnOfEarlierRelease } from '../../../core/contracts/compatibility.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { putJson, writtenAt } from '../../../core/block/key-operations.ts'
import type { JobParts } from './job-parts.ts'
import { JobView, type StageRecord } from './job-records.ts'

const lookEveryMs = 250

/** A stage keeps the layout that its state has. */
export function adoptLayout(wanted: readonly StageRecord[], existing: readonly StageRecord[]): void {
  for (const stage of wanted) {
    const before = existing.find(({ name }) => name === stage.name)?.shape
    if (before?.kind !== 'window' || stage.shape.kind !== 'window') continue
    const { hasPanes: _, ...shape } = stage.shape
    Object.assign(stage, { shape: before.hasPanes === true ? { ...shape, hasPanes: true } : shape })
  }
}

/**
 * Waits until the processes of an earlier release have left the job, and then marks its stages, so that those are refused with `conflict`. Resolves with the revision of the
 * job's record.
 */
export async function upgradeJob(
  { store, world }: JobParts,
  name: string,
  id: string,
  signal: AbortSignal,
): Promise<number> {
  for (let hasTold = false; ; hasTold = true) {
    const view = await JobView.read(store, name, { signal })
    const { job, keys } = view
    const revision = view.revisionOf(keys.job)
    if (job.id !== id) throw refusal('not-found', `the stream job '${name}' was removed`)
    if (job.isStopped === true || job.stages.every(({ format }) => format !== undefined)) return revision
    warnOfEarlierRelease(world, 'this store has a stream job that Althing 0.1 created')
    if (view.members.length === 0) {
      const upgraded = { ...job, stages: job.stages.map((stage) => ({ ...stage, format: 2 })) }
      await store.txn(
        { compare: [writtenAt(keys.job, revision)], then: [putJson(keys.job, upgraded)] },
        { signal },
      )
      continue
    }
    if (!hasTold)
      world.logger.log(
        'info',
        'waiting for processes of an older release to leave the stream job before joining it',
        {
          job: name,
        },
      )
    await pause(world, lookEveryMs, signal, true)
  }
}
