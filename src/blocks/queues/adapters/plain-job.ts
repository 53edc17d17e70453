// Recognizes the most common calls, for which Redis and PostgreSQL have a fast path. Such calls are called plain.
import type { JobChange, JobCommand, JobStep, JobToAdd } from '../../../core/contracts/job-store.ts'

/** Whether this is a waiting job with nothing but an id and a body. */
export function isPlainJob(job: JobToAdd): boolean {
  for (const field in job)
    if (field !== 'id' && field !== 'body' && field !== 'state' && job[field as keyof JobToAdd] !== undefined)
      return false
  return job.id !== undefined && (job.state ?? 'waiting') === 'waiting'
}

const endFields = new Set(['id', 'state', 'ifDelivery', 'ifVersion', 'ifState', 'event', 'body', 'note'])

/** Returns the new state if all these changes complete, or all remove, a job that their worker holds. */
export function heldEndState(changes: readonly JobChange[]): 'removed' | 'completed' | undefined {
  const state = changes[0]?.state
  if (state !== 'removed' && state !== 'completed') return undefined
  for (const change of changes) {
    const isOfHeldJob = change.ifDelivery !== undefined && change.ifState?.includes('active') !== false
    if (change.state !== state || !isOfHeldJob) return undefined
    for (const field in change)
      if (!endFields.has(field) && change[field as keyof JobChange] !== undefined) return undefined
  }
  return state
}

type Command<Type> = (JobCommand & { readonly type: Type }) | undefined

interface UsualCall {
  readonly end: Command<'change'>
  readonly add: Command<'add'>
  readonly claim: Command<'claim'>
}

/** Matches steps of one queue that end held jobs, add plain jobs and claim, in this order. Each part is optional. */
export function usualCall(steps: readonly JobStep[]): UsualCall | undefined {
  const queue = steps[0]?.commands[0]?.queue
  let nextStep = 0
  const take = <Type extends JobCommand['type']>(type: Type): Command<Type> => {
    const step = steps[nextStep]
    const command = step?.commands.length === 1 ? step.commands[0] : undefined
    if (step === undefined || command?.type !== type || command.queue !== queue) return undefined
    if (step.isAtomic === true || step.txn !== undefined) return undefined
    if (step.unlessKeysIn !== undefined && type !== 'add') return undefined
    nextStep += 1
    return command as Command<Type>
  }
  const call = { end: take('change'), add: take('add'), claim: take('claim') }
  if (nextStep < steps.length || (call.end && !heldEndState(call.end.changes))) return undefined
  const isAddPlain = call.add === undefined || (call.add.jobs.length > 0 && call.add.jobs.every(isPlainJob))
  return isAddPlain ? call : undefined
}
