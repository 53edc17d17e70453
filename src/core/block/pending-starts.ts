// An actor commits the start of a workflow or job before delivering it. So a call that does not find the work asks
// the actors that may have such a pending start, and then tries again.
import { reportFailure } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { CallOptions } from '../contracts/store.ts'
import { clientStateOf } from './client-state.ts'
import { openedStores } from './opened-store.ts'
import type { Starter, Urgency, Work, WorkPort } from './owned-work.ts'
import type { StoreParts } from './store-parts.ts'

export interface StoredStarts {
  deliverStoredStarts(client: StoreParts, work: Work, call: CallOptions): Promise<boolean>
}

/** Registers an actor type that starts this port's work. Returns a function that removes it. */
export function addStarter({ store, kind, name }: WorkPort, deliver: Starter['deliver']): () => void {
  const starter = { kind, name, deliver }
  const starters = clientStateOf(store).starters.add(starter)
  return () => void starters.delete(starter)
}

/** Runs `change`, and again after the pending starts if it changed nothing. */
export async function reachingPendingStarts<Result extends boolean | undefined>(
  client: StoreParts,
  work: Work,
  call: CallOptions,
  change: () => Promise<Result>,
  urgency: Urgency = 'deliver',
): Promise<Result> {
  const result = await change()
  return result !== true && (await askStarters(client, work, call, urgency)) ? await change() : result
}

/** Runs `find`, and again after the pending starts if it rejects with `not-found`. */
export async function awaitingPendingStarts<Result>(
  client: StoreParts,
  work: Work,
  call: CallOptions,
  find: () => Promise<Result>,
): Promise<Result> {
  try {
    return await find()
  } catch (error) {
    if (!isAlthingError(error, 'not-found') || !(await askStarters(client, work, call, 'wait'))) throw error
    return await find()
  }
}

/** Has the pending starts delivered. Returns false if there was no actor type to ask. */
async function askStarters(
  { store, world }: StoreParts,
  work: Work,
  { signal, timeoutMs }: CallOptions,
  urgency: Urgency,
): Promise<boolean> {
  const { kind, name, id } = work
  const call = { signal, timeoutMs }
  const failed = (error: unknown): true => {
    // The caller still gets `not-found`. An outage of an actor's store must not fail its call.
    reportFailure(world, 'could not check whether an actor is about to start this work', error, { name, id })
    return true
  }
  const starters = [...clientStateOf(store).starters].filter(
    (each) => each.kind === kind && each.name === name,
  )
  for (const starter of starters) await starter.deliver(id, call, urgency).catch(failed)
  // A role may not list all actor types, and each attempt would be audited as a denial.
  if (work.handle === undefined || store.hasRole === true) return starters.length > 0
  const hasActors = await openedStores.get(store)?.deliverStoredStarts?.(work, call).catch(failed)
  return hasActors === true || starters.length > 0
}
