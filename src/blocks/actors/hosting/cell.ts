import type { Compare } from '../../../core/contracts/store.ts'
import type { AnyState } from '../actor-kind.ts'
import type { Request } from '../actor-parts.ts'
import type { Receipts } from './receipts.ts'
import type { Write } from './write.ts'
import type { Seat } from './seat.ts'

/** One partition for the time that this host owns it. */
export interface Partition {
  readonly index: number
  readonly token: number
  readonly receipts: Receipts
  /** Present once the type is spread over homes. */
  seat: Seat | undefined
  /** False from the start of a handover. */
  isOpen: boolean
  /** Calls that need the receipts of earlier owners. `undefined` once those have been read. */
  early: Request[] | undefined
  /** Actors with changes that are not stored yet. */
  unstoredCount: number
  /** Actors that are still running at a former owner, with that owner's token. It only shrinks. */
  readonly elsewhere: Map<string, number>
}

/** Guards the last write of an actor that stays behind when its partition moves. */
export interface LateFence {
  /** In the directory. */
  readonly key: string
  /** They fail once another host may have loaded the actor. */
  readonly compare: readonly [Compare, Compare]
  /** The next owner reads the receipt there. */
  readonly receiptKey: string
}

/** Fields that most actors never need. */
export class CellExtras {
  /** Small records that the actor has written, by key: the bounds of lists, and its timers. */
  records: Map<string, unknown> | undefined
  /** Read-only methods that are running. */
  readers = 0
  /** It runs nothing more, and is unloaded once its writes are stored. */
  isRetired = false
  fence: LateFence | undefined
  /** How many redo logs it has written. */
  redoCount = 0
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
  /** The constant keys that it has written since it woke, as bits. See `Draft`. */
  marks = 0
  extras: CellExtras | undefined

  constructor(id: string, partition: Partition, state: AnyState, tick: number) {
    this.id = id
    this.partition = partition
    this.state = state
    this.usedTick = tick
  }

  extend(): CellExtras {
    return (this.extras ??= new CellExtras())
  }
}
