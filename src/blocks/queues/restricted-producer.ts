// Adds jobs for a role that may write only a queue's `jobs/` keys. It puts each job there, and a process with wider
// permissions moves it into the job store. That move drops a job whose id is taken.
import { isAbsent } from '../../core/block/key-operations.ts'
import type { QueueWrite } from '../../core/block/shared-writes.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { CallOptions, WriteOptions } from '../../core/contracts/store.ts'
import type { Addition } from './job-addition.ts'
import { isReplaceable } from './job-end.ts'
import type { QueueLink } from './queue-link.ts'

/** Without this prefix, older processes would add their own jobs under `jobs/` too. JSON parsers skip it. */
const recordMark = ' '

/** Returns the writes that add a job. They fail if the id is taken, as far as the role can see. */
export async function restrictedWrites(
  link: QueueLink,
  { job }: Addition,
  call?: CallOptions,
): Promise<QueueWrite> {
  const key = link.keys.of('jobs', job.id)
  const then = [{ op: 'put', key, value: Buffer.from(recordMark + job.body) } as const]
  if (job.uniqueForMs === undefined) return { compare: [], then }
  const known = await link.get(job.id, call).catch(ifError('permission-denied'))
  const isTaken = known !== undefined && !isReplaceable(known, link.world.clock.wallMs())
  // No key has a negative version, so that condition always fails.
  return { compare: [isTaken ? { target: 'version', key, op: '<', value: 0 } : isAbsent(key)], then }
}

/** Returns false if the id is taken. */
export async function addRestricted(
  link: QueueLink,
  addition: Addition,
  options: WriteOptions,
): Promise<boolean> {
  const { signal, timeoutMs } = options
  const writes = await restrictedWrites(link, addition, { signal, timeoutMs })
  return (await writeTxn(link.store, writes, options)).succeeded
}
