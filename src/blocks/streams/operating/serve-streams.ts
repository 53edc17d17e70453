import { refusal } from '../../../core/contracts/errors.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { TopicService } from '../../topics/topic-service.ts'
import { streamRequirements, StreamService } from '../stream-service.ts'

/** One call of an operator, on services of its own, which have the caller's rights. */
export async function serveStreams<T>(
  {
    store,
    world,
    openLog,
    openDisk = refuseFolder,
  }: Pick<OperationContext, 'store' | 'world' | 'openLog' | 'openDisk'>,
  work: (streams: StreamService) => Promise<T>,
): Promise<T> {
  const shared = { store, world, accept: streamRequirements.needs }
  const topics = new TopicService({ ...shared, openLog })
  const streams = new StreamService({ ...shared, topics, openDisk })
  try {
    return await work(streams)
  } finally {
    await streams.close()
    await topics.close()
  }
}

/** Anyone who may write a job's record chooses its folder. Without this, the service would look for it on the node's own disk. */
function refuseFolder(folder: string): never {
  const advice = 'use `althing streams` on a machine that has the folder'
  throw refusal(
    'invalid-argument',
    `the state is in the folder '${folder}', which a node does not open for API callers; ${advice}`,
  )
}
