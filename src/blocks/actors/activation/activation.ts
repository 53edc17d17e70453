import type { TransientSet } from '../../../core/base/transient.ts'
import type { AnyState } from '../actor-kind.ts'
import type { Request } from '../actor-parts.ts'
import type { Partition } from '../placement/partition.ts'
import type { LateFence } from '../placement/stragglers.ts'
import type { Write } from '../storage/write.ts'
import type { ActivationPhase } from './activation-phases.ts'
import type { Attempt } from './attempts.ts'

/** A parsed state, with the JSON of each field. The text is empty for a field that has its default. */
export interface Unpacked {
  readonly state: AnyState
  readonly texts: readonly string[]
  /** The texts joined, if the state has been packed before. */
  readonly packed: string | undefined
}

/** Fields that most actors never need. They are allocated on first use. */
export class ActivationExtras {
  /** A cache of small records, such as list bounds and timers, by key. `null` means that the key is absent. */
  records: Map<string, unknown> | undefined
  /** Read-only methods that are running. */
  readers: TransientSet<Attempt> | undefined
  /** Requests to cancel the running method. They are answered once it has ended. */
  cancels: Request[] | undefined
  /** Set while the actor stays on this host to finish a method. It then fences the actor's writes. */
  fence: LateFence | undefined
  /** How many redo logs the actor has written. A reader that sees it change reads again. */
  redoCount = 0
}

/** An actor that is loaded in a host's memory, or is loading. A host has tens of thousands, so the fields are few. */
export class Activation {
  readonly id: string
  readonly partition: Partition
  /** The state with all changes so far, stored or not. While `packed` is set, it holds only the defaults. */
  state: AnyState
  /** The state as one string, while the actor is seldom called. See `Packer`. */
  packed: string | undefined
  packedTick = 0
  /** The state as read from the store. Set only until the activation is complete. */
  loaded: Unpacked | undefined
  memory: unknown
  phase: ActivationPhase = 'activating'
  /** The attempt that is running. Other calls wait in `mailbox`. */
  attempt: Attempt | undefined
  mailbox: Request[] | undefined
  /** The newest write that is not stored yet. Every answer waits for it. */
  lastWrite: Write | undefined
  usedTick: number
  /** One bit for each constant key that the actor has written since it was loaded. See `Draft`. */
  marks = 0
  extras: ActivationExtras | undefined

  constructor(id: string, partition: Partition, state: AnyState, tick: number) {
    this.id = id
    this.partition = partition
    this.state = state
    this.usedTick = tick
  }

  /** True if the actor stays on this host to finish a method, although its partition has moved. */
  get isStraggler(): boolean {
    return this.extras?.fence !== undefined
  }

  get isAtRest(): boolean {
    if (this.phase !== 'idle' || this.lastWrite !== undefined || this.mailbox !== undefined) return false
    return (this.extras?.readers?.size ?? 0) === 0
  }

  get attempts(): Attempt[] {
    return [this.attempt, ...(this.extras?.readers ?? [])].filter((each) => each !== undefined)
  }

  takeCancels(): Request[] | undefined {
    const cancels = this.extras?.cancels
    if (cancels !== undefined) this.extend().cancels = undefined
    return cancels
  }

  extend(): ActivationExtras {
    return (this.extras ??= new ActivationExtras())
  }
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && typeof (value as PromiseLike<unknown> | null)?.then === 'function'
}
