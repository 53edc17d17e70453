import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import type { Compare, KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'

/**
 * A waiting line as one party sees it: parties have one key each, and stand in the order of the create revisions of their keys. What a line
 * decides depends on those before one alone, and a turn once come stays: keys before one only vanish.
 */
export interface Line {
  readonly name: string
  /** Named in errors: `lock "orders"`. */
  readonly what: string
  /** The keys of all parties. */
  readonly span: KeySpan
  /** Where those stand for whom one waits. In each, names sort nearly by their coming. */
  readonly ahead: readonly KeySpan[]
  /** Where others stand, who take places in the line and hold nobody up. */
  readonly beside?: KeySpan
  /** Several may hold beside each other, by what their entries say: values are read, and those who came later. */
  readonly areManyServed: boolean
  /** The last so many of those before one tell that it must wait, and for whom. */
  readonly nearest: number
  /** The number of holders that a semaphore is expected to have room for. */
  readonly room?: number
  /** A key that is no party's, and is read with the line. */
  readonly setting?: ByteString
  /** The key under which a new party stands. */
  keyOf(id: string): ByteString
  /** Throws what speaks against standing in this line at all. Judges by the earliest party in the view. */
  admit?(view: LineView): void
  /** Undefined when it takes the whole line to tell. Throws when the turn can never come. */
  standing(view: LineView, own: Fence): Standing | undefined
}

/** What one party has read of its line. */
export interface LineView {
  /** Those who came before, in that order: all, or the last of them. */
  readonly before: readonly KeyValue[]
  readonly hasAllBefore: boolean
  /** How many there were when it came, in each span of {@link Line.ahead}. */
  readonly counts: readonly number[]
  /** Those who came later, and the own party; undefined when they were not all read. */
  readonly later: readonly KeyValue[] | undefined
  readonly setting: KeyValue | undefined
  /** All of the above, as the list that the waiters of one read share. */
  readonly whole?: readonly KeyValue[] | undefined
}

/** How a party stands in a line at one revision. */
export interface Standing {
  /** Undefined when its turn has come. */
  readonly waitsFor: Awaited | undefined
  /** So many turns come before its own: at least, or exactly when the whole line was read. */
  readonly turnsAhead: number
  /** What must hold still when the turn is taken. */
  readonly compare: readonly Compare[]
  /** Tokens of all who hold, itself included; where several can. */
  readonly live?: readonly number[]
  /** Of a semaphore: what is in force. */
  readonly limit?: number
}

/** What to watch, and which of its events are worth a new look at the line. */
export interface Awaited {
  readonly key: ByteString
  readonly end?: ByteString
  readonly isOver: (event: WatchEvent) => boolean
  /** With such an event the turn has come, and nothing need be read to know it. */
  readonly isLast?: boolean
}

export function isRemoval(event: WatchEvent): boolean {
  return event.type === 'delete'
}
