// How a workflow or job names its owner, and what the owner hears (docs/decisions/0147-endings-are-jobs.md).
import type { Store, TxnRequest } from '../contracts/store.ts'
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
  /** The id of the start, the hook that hears of each ending, and the actor's method behind that hook. */
  readonly owner?:
    | { readonly start: string; readonly hook?: string | undefined; readonly method?: string | undefined }
    | undefined
}

export interface Outcome extends Pick<Ending, 'state' | 'error'> {
  /** JSON text. A notice leaves out a large result. */
  readonly result?: string | undefined
}

/** An ending on its way to the owner. */
export interface Notice extends Ownership, Outcome, Pick<Ending, 'kind' | 'name' | 'id' | 'key' | 'atMs'> {
  /** A key that exists while the work is open. */
  readonly mark: string
  /** Of the delivery to an actor's host. It orders the endings of one start. */
  readonly token?: number
}

/** What the commit that ends some work adds to tell its owner itself, without a job. `undefined`: it needs the job. */
export type Shortcut = (notice: Notice) => Required<Pick<TxnRequest, 'compare' | 'then'>> | undefined

/** What an owner needs of a workflow or queue. */
export interface WorkPort extends Pick<Ending, 'kind' | 'name'> {
  readonly store: Store
  /** `token` grows with each delivery. Work that ends in this process may use `shortcut` for its first notice. */
  listen(hook: string, hear: (notice: Notice, token: number) => unknown, shortcut?: Shortcut): EndingHook
  /** This process works on it, and is behind. */
  isBusy(): boolean
  endingOf(notice: Notice): Promise<Ending>
  /** Sends the ending `duplicate`, unless the open work with this id is the owner's. */
  reportDuplicate(id: string, ownership: Ownership): Promise<void>
  /** Whether the work of this start is open, or could run again. With the start as its id, ended work counts too. */
  isStored(id: string, start: string): Promise<boolean>
  /** Stops and deletes the work, unless another start has taken its id. */
  erase(id: string, start: string): Promise<void>
}

/** Of each workflow and queue handle. */
export const workPorts = new WeakMap<object, WorkPort>()

/** The option of `start` and `add` under which an actor passes its {@link Ownership}. */
export const ownedBy = Symbol('althing.ownedBy')

/** Throws `invalid-argument`. */
export function ownershipIn(
  world: World,
  options: { readonly onEnd?: string; readonly [ownedBy]?: Ownership },
): Ownership | undefined {
  if (options.onEnd === undefined) return options[ownedBy]
  return { owner: { start: randomId(world), hook: checkedName('onEnd', options.onEnd) } }
}
