// Prepares the calls of PostgreSQL's fast paths: `sql/plain-calls.ts`, `sql/single-add.ts` and `sql/direct-start.ts`.
// A plain job has only an id and a body. A guard is a range of store keys that must be empty for an add to succeed.
import type { JobChange, JobStep, JobToAdd } from '../../../../core/contracts/job-store.ts'
import { hexOf } from '../../../../engines/postgres/command-json.ts'
import { boundsOf } from '../../../../engines/postgres/key-bounds.ts'
import { guardedRange } from '../../job-store-calls.ts'
import { heldEndState, isPlainJob, usualCall } from '../plain-job.ts'
import { jobsPerPart } from './job-steps.ts'
import { offersMark } from './sql/offers.ts'
import { queueOfKey } from './sql/store-keys.ts'

/** Returns the arguments of `run_plain_jobs` after the queue's name, or `undefined` if it cannot take the steps. */
export function plainValues(steps: readonly JobStep[]): unknown[] | undefined {
  const call = usualCall(steps)
  if (call === undefined) return undefined
  const { end, add, claim } = call
  const jobs = add?.jobs
  const addStep = add && steps[end === undefined ? 0 : 1]
  if (jobs !== undefined && jobs.length > jobsPerPart) return undefined
  if (claim && !(Number.isInteger(claim.most) && claim.most <= jobsPerPart)) return undefined
  return [
    ...endValues(end?.changes),
    jobs?.map(({ id }) => id),
    jobs?.map(({ body }) => body),
    ...guardValues(addStep),
    claim?.wantsOffers ? claim.worker + offersMark : claim?.worker,
    claim?.most,
  ]
}

/** Returns the arguments of `add_job` after the queue's name, or `undefined` unless the steps add one plain job. */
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

/** Returns the jobs to end as columns. Numbers go as array literals, and removals have no bodies or notes. */
function endValues(ends: readonly JobChange[] | undefined): unknown[] {
  const completions = ends?.[0]?.state === 'completed' ? ends : undefined
  return [
    ends?.map(({ id }) => id),
    ends && `{${ends.map(({ ifDelivery }) => ifDelivery).join()}}`,
    ends && `{${ends.map(({ ifVersion }) => ifVersion ?? 'null').join()}}`,
    ends?.map(({ event }) => event),
    completions?.map(({ body }) => body),
    completions?.map(({ note }) => note),
  ]
}

// Whether the steps of one queue add a keyed job with a transaction and then claim, as a workflow's start does. A
// worker may remove one job first.
export function isDirectStart(steps: readonly JobStep[]): boolean {
  const txn = steps.at(-2)?.txn
  // The server applies the transaction before the removal, so it must not depend on a job.
  if (steps.length > 3 || txn === undefined || txn.compare.some(({ key }) => queueOfKey(key))) return false
  const isSingle = ({ commands, unlessKeysIn }: JobStep) =>
    commands.length === 1 && unlessKeysIn === undefined
  const isIndependent = (step: JobStep, i: number) => i === steps.length - 2 || !(step.isAtomic || step.txn)
  if (!steps.every(isSingle) || !steps.every(isIndependent)) return false
  const [claim, add, end] = steps.toReversed().map(({ commands }) => commands[0])
  const addsKeyedJob = add?.type === 'add' && add.jobs.length === 1 && add.jobs.every(isKeyedJob)
  const removesJob =
    end?.type === 'change' && end.changes.length === 1 && heldEndState(end.changes) === 'removed'
  return claim?.type === 'claim' && claim.most >= 1 && addsKeyedJob && (end === undefined || removesJob)
}

function isKeyedJob({ key = '', ...job }: JobToAdd): boolean {
  return key !== '' && isPlainJob(job)
}
