import type { TransientSet } from '../../../core/base/transient.ts'
import type { AnyState } from '../actor-kind.ts'
import type { Request } from '../actor-parts.ts'
import type { Partition } from '../placement/partition.ts'
import type { LateFence } from '../placement/stragglers.ts'
import type { Write } from '../storage/write.ts'
import type { ActivationPhase } from './activation-phases.ts'
import type { Attempt } from './attempts.ts'

/** A state, and the JSON that each field was parsed from. A field that has its default has no text. */
export interface Unpacked {
  readonly state: AnyState
  readonly texts: readonly string[]
  /** The texts joined, if the state has been packed before. */
  readonly packed: string | undefined
}

/** Fields that most actors never need. */
export class ActivationExtras {
  /** Small records by key, such as the bounds of lists and the timers. `null` for one that is absent. */
  records: Map<string, unknown> | undefined
  /** Read-only methods that are running. */
  readers: TransientSet<Attempt> | undefined
  /** Requests to cancel, which wait for the end of the running method. */
  cancels: Request[] | undefined
  fence: LateFence | undefined
  /** How many redo logs it has written. */
  redoCount = 0
}

/** An actor that is awake, or waking. Tens of thousands exist, so it has few fields. */
export class Activation {
  readonly id: string
  readonly partition: Partition
  /** With all changes so far, stored or not. Only the defaults while it is packed. */
  state: AnyState
  /** See `Packer`. */
  packed: string | undefined
  packedTick = 0
  /** Only from its load to the end of its activation. */
  loaded: Unpacked | undefined
  memory: unknown
  phase: ActivationPhase = 'activating'
  /** The attempt that keeps it busy. */
  attempt: Attempt | undefined
  mailbox: Request[] | undefined
  /** The newest write that is not stored yet. Every answer waits for it. */
  lastWrite: Write | undefined
  usedTick: number
  /** The constant keys that it has written since it woke, as bits. See `Draft`. */
  marks = 0
  extras: ActivationExtras | undefined

  constructor(id: string, partition: Partition, state: AnyState, tick: number) {
    this.id = id
    this.partition = partition
    this.state = state
    this.usedTick = tick
  }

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
