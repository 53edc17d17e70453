// A workflow or job may have an owner: an actor or an `onEnd` hook. These types describe how the work names its
// owner, and how the owner learns of its end (docs/design/queues-and-cron.md#completion-hooks-are-jobs).
import type { CallOptions, Store, TxnRequest } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import { checkedName, randomId } from './names.ts'

export const endingStates = [
  'completed',
  'failed',
  'timed-out',
  'cancelled',
  'terminated',
  'duplicate',
  'unknown',
  'parked',
] as const

/** How a workflow or job has ended. Work that is resumed or replayed ends again. */
export interface Ending<Result = unknown> {
  /** The kind of work. */
  readonly kind: 'workflow' | 'job'
  /** The name of the workflow or queue. */
  readonly name: string
  /** The id of the run or job. */
  readonly id: string
  /** Identifies this ending. Use it as an idempotency key. */
  readonly key: string
  /** When the ending was recorded, in Unix milliseconds. */
  readonly atMs: number
  /**
   * The outcome. `duplicate`: an actor's start did nothing, because the id was taken. `unknown`: the outcome
   * was deleted before it could be read. `parked`: a workflow with `reportParked` is stuck, and has not ended.
   */
  readonly state: (typeof endingStates)[number]
  /** The result of completed work. */
  readonly result?: Result | undefined
  /** Why the work did not complete. */
  readonly error?: string | undefined
}

/** A running completion hook. */
export interface EndingHook extends AsyncDisposable {
  /** Stops the hook in this process, once its running handlers have returned. Later endings wait in the store. */
  close(): Promise<void>
}

/** The fields of a run's record, or of a job's header, that say whose work it is. */
export interface Ownership {
  /** The actor that started it. */
  readonly startedBy?: { readonly kind: 'actor'; readonly name: string; readonly id: string } | undefined
  /** The id of the start, the hook that receives each ending, and the actor's method behind that hook. */
  readonly owner?:
    | { readonly start: string; readonly hook?: string | undefined; readonly method?: string | undefined }
    | undefined
}

export interface Outcome extends Pick<Ending, 'state' | 'error'> {
  /** The result as JSON. A notice leaves out a large one. */
  readonly result?: string | undefined
}

/** An ending on its way to the owner. */
export interface Notice extends Ownership, Outcome, Pick<Ending, 'kind' | 'name' | 'id' | 'key' | 'atMs'> {
  /** A key that exists while the work is unfinished. */
  readonly mark: string
  /** The token of the delivery to an actor's host. It orders the endings of one start. */
  readonly token?: number
}

/** Returns writes by which the work's final commit notifies the owner directly, or `undefined` if a job must. */
export type Shortcut = (notice: Notice) => Required<Pick<TxnRequest, 'compare' | 'then'>> | undefined

/** The interface through which an owner controls a workflow or queue. */
export interface WorkPort extends Pick<Ending, 'kind' | 'name'> {
  readonly store: Store
  /** Subscribes to a hook's notices. `token` grows with each delivery. Local work may use `shortcut` once. */
  listen(hook: string, hear: (notice: Notice, token: number) => unknown, shortcut?: Shortcut): EndingHook
  /** Whether this process runs the work, and has a backlog. */
  isBusy(): boolean
  endingOf(notice: Notice): Promise<Ending>
  /** Sends the ending `duplicate`, unless the unfinished work with this id is the owner's. */
  reportDuplicate(id: string, ownership: Ownership): Promise<void>
  /** Whether this start's work is unfinished, or could run again. If `id` is the start, ended work counts too. */
  isStored(id: string, start: string): Promise<boolean>
  /** Stops and deletes the work, unless another start has taken its id. */
  erase(id: string, start: string): Promise<void>
}

/** The work that a call looks for. A stop also passes its workflow or queue as `handle`. */
export type Work = Pick<Ending, 'kind' | 'name' | 'id'> & { readonly handle?: object }

/** A stop delivers the pending start itself. Other calls wait for the host, which keeps an actor's starts in order. */
export type Urgency = 'deliver' | 'wait'

/** An actor type that starts the work of one workflow or queue. */
export interface Starter extends Pick<Ending, 'kind' | 'name'> {
  /** Resolves once the committed starts with this id are delivered. */
  deliver(id: string, call: CallOptions, urgency: Urgency): Promise<void>
}

/** Returns the port of a workflow or queue handle, and `undefined` for any other object. */
export function workPortOf(handle: { readonly workPort?: WorkPort } | object): WorkPort | undefined {
  return 'workPort' in handle ? handle.workPort : undefined
}

/** The option of `start` and `add` under which an actor passes its {@link Ownership}. */
export const ownedBy = Symbol('althing.ownedBy')

/** Reads the ownership from a call's options. Throws `invalid-argument`. */
export function ownershipIn(
  world: World,
  options: { readonly onEnd?: string; readonly [ownedBy]?: Ownership },
): Ownership | undefined {
  if (options.onEnd === undefined) return options[ownedBy]
  return { owner: { start: randomId(world), hook: checkedName('onEnd', options.onEnd) } }
}
