// An actor commits a start before its workflow or queue knows of it. A call that finds nothing asks those actors.
import { reportFailure } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { CallOptions, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import type { Ending, WorkPort } from './owned-work.ts'

/** A stop delivers the start itself. Other calls wait for the host, which keeps the order of an actor's starts. */
export type Urgency = 'deliver' | 'wait'

type Client = { readonly store: Store; readonly world: World }
/** A stop passes its workflow or queue as `handle`. */
export type Work = Pick<Ending, 'kind' | 'name' | 'id'> & { readonly handle?: object }

interface Starter extends Pick<Ending, 'kind' | 'name'> {
  /** Resolves once the committed starts with this id are delivered. */
  deliver(id: string, call: CallOptions, urgency: Urgency): Promise<void>
}

export interface StoredStarts {
  deliverStoredStarts(client: Client, work: Work, call: CallOptions): Promise<boolean>
}

const starters = new WeakMap<Store, Set<Starter>>()
/** Delivers the starts of the actor types that this process has not opened. False: the store has no actors. */
export const storedStarters = new WeakMap<Store, (work: Work, call: CallOptions) => Promise<boolean>>()

/** Returns what removes it again. */
export function addStarter({ store, kind, name }: WorkPort, deliver: Starter['deliver']): () => void {
  const starter = { kind, name, deliver }
  const all = starters.get(store) ?? new Set()
  starters.set(store, all.add(starter))
  return () => void all.delete(starter)
}

/** Runs `change`, and again after the pending starts if it changed nothing. */
export async function reachingPendingStarts<Result extends boolean | undefined>(
  client: Client,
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
  client: Client,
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

/** False if there was no actor type to ask. */
async function askStarters(
  { store, world }: Client,
  work: Work,
  { signal, timeoutMs }: CallOptions,
  urgency: Urgency,
): Promise<boolean> {
  const { kind, name, id } = work
  const call = { signal, timeoutMs }
  const failed = (error: unknown): true => {
    // The caller still hears that nothing was found. An outage of an actor's home must not fail its call.
    reportFailure(world, 'could not check whether an actor is about to start this work', error, { name, id })
    return true
  }
  const asked = [...(starters.get(store) ?? [])].filter((each) => each.kind === kind && each.name === name)
  for (const starter of asked) await starter.deliver(id, call, urgency).catch(failed)
  // A role may not list all actor types, and each attempt would be audited as a denial.
  const asksStore = work.handle !== undefined && store.hasRole !== true
  return (asksStore && (await storedStarters.get(store)?.(work, call).catch(failed))) || asked.length > 0
}
