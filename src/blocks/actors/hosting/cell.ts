import type { AnyState } from '../actor-kind.ts'
import type { Request } from '../actor-parts.ts'
import type { Receipts } from './receipts.ts'
import type { Write } from './write.ts'

/** One partition for the time that this host owns it. */
export interface Partition {
  readonly index: number
  readonly token: number
  readonly receipts: Receipts
  /** False from the start of a handover. */
  isOpen: boolean
  /** Calls that need the receipts of earlier owners. `undefined` once those have been read. */
  early: Request[] | undefined
  /** Actors with changes that are not stored yet. */
  unstoredCount: number
}

/** An actor that is awake, or waking. Tens of thousands exist, so it has few fields. */
export class Cell {
  readonly id: string
  readonly partition: Partition
  /** With all changes so far, stored or not. Only the defaults while it is packed. */
  state: AnyState
  /** See `Packer`. */
  packed: string | undefined
  packedTick = 0
  memory: unknown
  phase: 'waking' | 'idle' | 'busy' | 'gone' = 'waking'
  mailbox: Request[] | undefined
  /** The newest write that is not stored yet. Every answer waits for it. */
  lastWrite: Write | undefined
  usedTick: number

  constructor(id: string, partition: Partition, state: AnyState, tick: number) {
    this.id = id
    this.partition = partition
    this.state = state
    this.usedTick = tick
  }
}
