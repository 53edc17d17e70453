// The last steps of loading an actor (redo log, migration, the user's `wake`), and the user's `sleep` on unloading.
import { detached } from '../../../core/base/async-context.ts'
import type { AnyState } from '../actor-kind.ts'
import { builtIn } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { newerState } from '../methods/method-errors.ts'
import { Turn } from '../methods/turn.ts'
import { redoVersion, remainingSteps } from '../storage/redo-log.ts'
import { type Activation, isThenable } from './activation.ts'
import { migrated, type OtherVersion } from './migration.ts'

/** Activates an actor whose state has been read. `other` is set if the stored version is not this host's. */
export function wake(silo: Silo, actor: Activation, state: AnyState, other?: OtherVersion): void {
  if (!mayWake(silo, actor)) return
  actor.state = state
  if (other === undefined) return runWake(silo, actor)
  const step = other.version === redoVersion ? redo(silo, actor) : migrate(silo, actor, other)
  step.catch((error: unknown) => failWake(silo, actor, error))
}

/** Gives up an activation. Its calls fail with `error`, or else are resent. A waiting destroy still runs. */
export function failWake({ catalog, dispatcher, attempts }: Silo, actor: Activation, error: unknown): void {
  if (actor.phase !== 'activating') return
  const destroy = actor.mailbox?.find((each) => each.method === builtIn.destroy && each.deadlineMs > 0)
  if (error === undefined || destroy === undefined || !actor.partition.isOpen)
    return catalog.apply(actor, 'deactivate', error)
  const others = dispatcher.mailboxes.takeAll(actor).filter((each) => each !== destroy)
  catalog.apply(actor, 'purge')
  attempts.start(actor, destroy, false)
  for (const request of others) request.refuse(error)
}

export function runSleep(silo: Silo, actor: Activation): void {
  const { kind, catalog } = silo
  if (kind.sleep === undefined) return
  const { id, memory } = actor
  const message = "an actor's sleep function failed while the actor was being unloaded from memory"
  const warn = (error: unknown): void => silo.warn(message, error, { id })
  try {
    const result: unknown = detached(() => kind.sleep?.({ id, state: catalog.packer.stateOf(actor), memory }))
    if (isThenable(result)) result.then(undefined, warn)
  } catch (error) {
    warn(error)
  }
}

function mayWake(silo: Silo, actor: Activation): boolean {
  if (!actor.partition.isOpen || !silo.lease.isValid) failWake(silo, actor, undefined)
  return actor.phase === 'activating'
}

function runWake(silo: Silo, actor: Activation): void {
  const { id, state, partition } = actor
  const awoke = (memory: unknown): void => {
    actor.memory = memory
    silo.catalog.apply(actor, 'activated')
  }
  const failed = (error: unknown): void => {
    silo.warn("an actor's wake function failed while the actor was being loaded into memory", error, { id })
    failWake(silo, actor, error)
  }
  let memory: unknown
  try {
    memory = detached(() => silo.kind.wake?.({ id, state, token: partition.token }))
  } catch (error) {
    return failed(error)
  }
  if (!isThenable(memory)) return awoke(memory)
  silo.attempts.timed(actor, memory).then(awoke, failed)
  if (actor.mailbox?.some(({ waits }) => waits !== undefined) === true)
    silo.world.timers.immediate(() => actor.mailbox?.forEach(({ waits }) => waits?.()))
}

/** Finishes a large call that was interrupted after its commit, and loads the actor again. */
async function redo(silo: Silo, actor: Activation): Promise<void> {
  const steps = await remainingSteps(Turn.draft(new Turn(actor, silo)))
  if (!mayWake(silo, actor)) return
  for (const step of steps) silo.writer.add(step)
  await actor.lastWrite?.ended
  if (mayWake(silo, actor)) silo.catalog.loader.add(actor)
}

async function migrate(silo: Silo, actor: Activation, other: OtherVersion): Promise<void> {
  const { id, partition } = actor
  if (other.version > silo.kind.version) {
    const isMoving = silo.rebalancer.pin(partition, ({ version = 1 }) => version >= other.version)
    return failWake(silo, actor, isMoving ? undefined : newerState(id, other.version, silo.kind.version))
  }
  const migrating = detached(() => migrated(actor, silo, other))
  const turn = await silo.attempts.timed(actor, migrating).catch((error: unknown) => {
    const message = "an actor's migrate function failed to upgrade its stored state to the current version"
    silo.warn(message, error, { id })
    throw error
  })
  if (!mayWake(silo, actor)) return
  silo.writer.add(Turn.complete(turn))
  Turn.adopt(turn)
  await actor.lastWrite?.ended
  wake(silo, actor, actor.state)
}
