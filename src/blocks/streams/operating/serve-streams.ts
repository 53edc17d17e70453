import { refusal } from '../../../core/contracts/errors.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { TopicService } from '../../topics/topic-service.ts'
import { streamRequirements, StreamService } from '../stream-service.ts'
import { withClosing } from '../../../core/base/ending-with.ts'

/** Runs one command or API call on services of its own, which have the caller's permissions. */
export async function serveStreams<T>(
  context: Pick<OperationContext, 'store' | 'world' | 'openLog' | 'openDisk'>,
  work: (streams: StreamService) => Promise<T>,
): Promise<T> {
  const { store, world, openLog, openDisk = refuseFolder } = context
  const shared = { store, world, accept: streamRequirements.needs }
  return await withClosing(new TopicService({ ...shared, openLog }), (topics) =>
    withClosing(new StreamService({ ...shared, topics, openDisk }), work),
  )
}

/** Anyone who may write a job's record chooses its folder, so a node must not open that on its own disk. */
function refuseFolder(folder: string): never {
  const advice = 'use `althing streams` on a machine that has the folder'
  throw refusal(
    'invalid-argument',
    `the state is in the folder '${folder}', which a node does not open for API callers; ${advice}`,
  )
}
