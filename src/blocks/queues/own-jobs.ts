// Keeps a user's worker from running the jobs of Althing's own blocks, such as caches and workflows. A user's queue
// may have a name such as `caches/warm`, so a worker is stopped only once it meets such a job.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type NameOwner, ownerOf } from '../../core/contracts/own-names.ts'
import { type Claim, unclaimed } from './claims/claim.ts'
import type { ClaimLoop } from './claims/claim-loop.ts'
import { dataTextIn } from './job-record.ts'

type Work = (claim: Claim) => Promise<void>

/** Recognizes a block's jobs by their JSON: a cache's refresh, or a workflow's run path, end notice or schedule. */
function blockDataTest({ block }: NameOwner, queue: string): (text: string) => boolean {
  if (block === 'caches') return (text) => text.startsWith('{"key":') && text.includes('"extraMs":')
  const run = encodeURIComponent(queue.split('/')[1] ?? '')
  const starts = ['"', '{"due":"', '{"path":"'].flatMap((start) => [`${start}${run}/`, `${start}${run}%2F`])
  return (text) =>
    text.includes('"mark":"/althing/') ||
    text.startsWith('{"repeats":') ||
    starts.some((start) => text.startsWith(start))
}

/** Wraps the work of a user's worker. On meeting a block's job, it returns the job, reports an error, and drains. */
export function sparingOwnJobs(
  queue: string,
  worker: { loop(): ClaimLoop; report(error: Error): void },
  work: Work,
): Work {
  const owner = ownerOf('queue', queue)
  if (owner === undefined) return work
  const isBlockData = blockDataTest(owner, queue)
  let isStopping = false
  return async (claim) => {
    if (!isBlockData(dataTextIn(claim.job.body))) return await work(claim)
    if (!isStopping) {
      isStopping = true
      void worker.loop().drain()
      const expected = `another name, since ${owner.owner} keeps its jobs there`
      worker.report(invalidArgument('queue', queue, expected))
    }
    await claim.end((job) => ({ change: unclaimed(job) }))
  }
}
