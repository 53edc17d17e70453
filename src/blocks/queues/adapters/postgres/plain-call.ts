// The client's side of `sql/plain-calls.ts` and `sql/direct-start.ts`.
import type { JobChange, JobCommand, JobStep, JobToAdd } from '../../../../core/contracts/job-store.ts'
import { hexOf } from '../../../../engines/postgres/command-json.ts'
import { boundsOf } from '../../../../engines/postgres/key-bounds.ts'
import { guardedRange } from '../guarded-range.ts'
import { isPlainJob } from '../plain-job.ts'
import { heldEndState, jobsPerPart } from './job-steps.ts'
import { offersMark } from './sql/offers.ts'
import { queueOfKey } from './sql/store-keys.ts'

/** The arguments of `run_plain_jobs` behind the queue. `undefined` unless the steps are at most an end, an add and a claim, in this order. */
export function plainValues(steps: readonly JobStep[]): unknown[] | undefined {
  let at = 0
  const take = <Type extends JobCommand['type']>(type: Type): (JobCommand & { type: Type }) | undefined => {
    const { commands = [], isAtomic, txn, unlessKeysIn } = steps[at] ?? {}
    if (commands.length !== 1 || commands[0]?.type !== type) return undefined
    if (isAtomic === true || txn !== undefined || (unlessKeysIn !== undefined && type !== 'add'))
      return undefined
    at += 1
    return commands[0] as JobCommand & { type: Type }
  }
  const ends = take('change')?.changes
  const adding = steps[at]
  const jobs = take('add')?.jobs
  const claim = take('claim')
  if (at < steps.length || (ends && !heldEndState(ends)) || (jobs && !arePlain(jobs))) return undefined
  if (claim && !(Number.isInteger(claim.most) && claim.most <= jobsPerPart)) return undefined
  return [
    ...endValues(ends),
    jobs?.map(({ id }) => id),
    jobs?.map(({ body }) => body),
    ...guardValues(adding),
    claim?.wantsOffers ? claim.worker + offersMark : claim?.worker,
    claim?.most,
  ]
}

/** The arguments of `add_job` behind the queue. `undefined` unless the steps only add one plain job. */
export function singleAddValues(steps: readonly JobStep[]): unknown[] | undefined {
  const step = steps.length === 1 ? steps[0] : undefined
  const command = step?.commands.length === 1 ? step.commands[0] : undefined
  const job = command?.type === 'add' && command.jobs.length === 1 ? command.jobs[0] : undefined
  if (step === undefined || job === undefined || step.isAtomic || step.txn || !isPlainJob(job))
    return undefined
  return [job.id, job.body, ...guardValues(step)]
}

function guardValues(step: JobStep | undefined): unknown[] {
  const range = step && guardedRange(step)
  const bounds = range && boundsOf(range)
  return [bounds && `\\x${hexOf(bounds.from)}`, bounds && `\\x${hexOf(bounds.end)}`]
}

function endValues(ends: readonly JobChange[] | undefined): unknown[] {
  const kept = ends?.[0]?.state === 'completed' ? ends : undefined
  return [
    ends?.map(({ id }) => id),
    ends && `{${ends.map(({ ifDelivery }) => ifDelivery).join()}}`,
    ends && `{${ends.map(({ ifVersion }) => ifVersion ?? 'null').join()}}`,
    ends?.map(({ event }) => event),
    kept?.map(({ body }) => body),
    kept?.map(({ note }) => note),
  ]
}

function arePlain(jobs: readonly JobToAdd[]): boolean {
  return jobs.length > 0 && jobs.length <= jobsPerPart && jobs.every(isPlainJob)
}

/** Whether the steps of one queue add a keyed job with a transaction and then claim, as a workflow's start does. A worker may remove one job first. */
export function isDirectStart(steps: readonly JobStep[]): boolean {
  const txn = steps.at(-2)?.txn
  // The server applies the transaction before the removal, so it must not depend on a job.
  if (steps.length > 3 || txn === undefined || txn.compare.some(({ key }) => queueOfKey(key))) return false
  return steps.toReversed().every((step, i) => {
    const [command, second] = step.commands
    if (command === undefined || second !== undefined || step.unlessKeysIn !== undefined) return false
    if (i === 1) return command.type === 'add' && command.jobs.length === 1 && command.jobs.every(isKeyedJob)
    if (step.isAtomic === true || step.txn !== undefined) return false
    if (i === 0) return command.type === 'claim' && command.most >= 1
    return (
      command.type === 'change' && command.changes.length === 1 && heldEndState(command.changes) === 'removed'
    )
  })
}

function isKeyedJob({ key = '', ...job }: JobToAdd): boolean {
  return key !== '' && isPlainJob(job)
}
