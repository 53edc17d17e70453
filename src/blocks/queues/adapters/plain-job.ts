// The shapes of calls for which servers have a shorter path.
import type { JobChange, JobCommand, JobStep, JobToAdd } from '../../../core/contracts/job-store.ts'

/** A waiting job with nothing but an id and a body. */
export function isPlainJob(job: JobToAdd): boolean {
  for (const field in job)
    if (field !== 'id' && field !== 'body' && field !== 'state' && job[field as keyof JobToAdd] !== undefined)
      return false
  return job.id !== undefined && (job.state ?? 'waiting') === 'waiting'
}

const endFields = new Set(['id', 'state', 'ifDelivery', 'ifVersion', 'ifState', 'event', 'body', 'note'])

/** Of changes that only complete, or only remove, jobs under their deliveries. */
export function heldEndState(changes: readonly JobChange[]): 'removed' | 'completed' | undefined {
  const state = changes[0]?.state
  if (state !== 'removed' && state !== 'completed') return undefined
  for (const change of changes) {
    if (
      change.state !== state ||
      change.ifDelivery === undefined ||
      change.ifState?.includes('active') === false
    )
      return undefined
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

/** `undefined` unless the steps are at most an end of held jobs, an add of plain jobs and a claim, in this order and on one queue. */
export function usualCall(steps: readonly JobStep[]): UsualCall | undefined {
  const queue = steps[0]?.commands[0]?.queue
  let at = 0
  const take = <Type extends JobCommand['type']>(type: Type): Command<Type> => {
    const step = steps[at]
    const command = step?.commands.length === 1 ? step.commands[0] : undefined
    if (step === undefined || command?.type !== type || command.queue !== queue) return undefined
    if (step.isAtomic === true || step.txn !== undefined) return undefined
    if (step.unlessKeysIn !== undefined && type !== 'add') return undefined
    at += 1
    return command as Command<Type>
  }
  const call = { end: take('change'), add: take('add'), claim: take('claim') }
  if (at < steps.length || (call.end && !heldEndState(call.end.changes))) return undefined
  return call.add === undefined || (call.add.jobs.length > 0 && call.add.jobs.every(isPlainJob))
    ? call
    : undefined
}
