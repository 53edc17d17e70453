// A user's SQL transaction can add a job, but cannot write the store. So the job carries the saga's record, and
// a worker stores it after the commit. A caller that needs the workflow sooner does that itself.
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { stagedJobOf, type StagedStart } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { startOf } from '../commits/run-start.ts'
import { joined } from '../commits/ending.ts'
import { onlyOnce } from '../storage/run-store.ts'

export const dayMs = 86_400_000

export const receiptOf = (path: string, nonce: string): string => digestOf([path, nonce])

/** Does nothing if the id is known. A receipt keeps a redelivered job from starting a workflow that has already expired. */
export async function storeStagedStart(
  parts: RunParts,
  { path, record }: StagedStart,
  options?: CallOptions,
): Promise<void> {
  const id = receiptOf(path, record.identity.nonce)
  const untilMs = parts.world.clock.wallMs() + record.retention.keepMs + dayMs
  await parts.runs.commit(joined(startOf(parts, path, record), onlyOnce(id, untilMs)), options)
}

/** For a workflow that was not found. True: look again, even if there was no job, since a worker may just have finished it. */
export async function takeStagedStart(
  parts: RunParts,
  queue: string,
  path: string,
  { signal, timeoutMs }: CallOptions = {},
): Promise<boolean> {
  const { jobs } = parts
  try {
    const staging = await jobs.staging?.(queue)
    if (staging === undefined) return false
    const start = await staging.findStart(path, { signal, timeoutMs })
    if (start === undefined) return true
    await storeStagedStart(parts, start, { signal, timeoutMs })
    await jobs.remove(queue, stagedJobOf(path))
  } catch (error) {
    // A read-only role has to wait for a worker.
    if (!isAlthingError(error, 'permission-denied')) throw error
  }
  return true
}
