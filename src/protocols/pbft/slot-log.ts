import { hash } from 'node:crypto'
import { BinaryWriter } from '../../core/contracts/binary.ts'
import { type Digest, type Operation, operationFormat, maxOperations, type Position } from './messages.ts'

/** An operation with its sequence number. */
export interface Slot extends Position {
  readonly operation: Operation
}

/** Where a log begins. */
export interface LogStart extends Position {
  readonly term: number
}

export function digestOf(data: Uint8Array): Digest {
  return hash('sha256', data, 'binary')
}

/** The slots that these operations fill after `start`. */
export function chain(start: Position, operations: readonly Operation[]): Slot[] {
  let { index, digest } = start
  return operations.map((operation) => {
    const writer = new BinaryWriter(64 + operation.data.byteLength)
    writer.byteString(digest)
    operationFormat.write(writer, operation)
    digest = digestOf(writer.finish())
    return { index: ++index, digest, operation }
  })
}

/** An operation's share of the bounds in bytes. An empty one is not free. */
export function sizeOf({ data }: Operation): number {
  return data.byteLength + 16
}

/** How many of the operations from `at(0)` on go into one message. The first one always does. */
export function countFitting(
  at: (i: number) => Operation | undefined,
  maxCount: number,
  maxBytes: number,
): number {
  let count = 0
  for (let bytes = 0; count < Math.min(maxCount, maxOperations); count++) {
    const operation = at(count)
    if (operation === undefined) break
    bytes += sizeOf(operation)
    if (count > 0 && bytes > maxBytes) break
  }
  return count
}

/** The slots that a replica holds in memory, without gaps. */
export class SlotLog {
  #start: LogStart
  #slots: Slot[] = []
  /** The size of all slots up to each, from any origin; the first is for the start. */
  #totals = [0]

  constructor(start: LogStart) {
    this.#start = start
  }

  get start(): LogStart {
    return this.#start
  }

  get last(): Position {
    return this.#slots.at(-1) ?? this.#start
  }

  get lastTerm(): number {
    return this.#slots.at(-1)?.operation.view ?? this.#start.term
  }

  at(index: number): Slot | undefined {
    return index > this.#start.index ? this.#slots[index - this.#start.index - 1] : undefined
  }

  digestAt(index: number): Digest | undefined {
    return index === this.#start.index ? this.#start.digest : this.at(index)?.digest
  }

  termAt(index: number): number | undefined {
    return index === this.#start.index ? this.#start.term : this.at(index)?.operation.view
  }

  has({ index, digest }: Position): boolean {
    return this.digestAt(index) === digest
  }

  /** `after` is in the log, or its start. */
  slice(after: number, through = this.last.index): Slot[] {
    return this.#slots.slice(after - this.#start.index, through - this.#start.index)
  }

  bytesAfter(index: number): number {
    return (this.#totals.at(-1) as number) - (this.#totals[index - this.#start.index] as number)
  }

  append(slots: readonly Slot[]): void {
    for (const slot of slots) {
      this.#slots.push(slot)
      this.#totals.push((this.#totals.at(-1) as number) + sizeOf(slot.operation))
    }
  }

  cutAfter(index: number): void {
    this.#slots.length = index - this.#start.index
    this.#totals.length = this.#slots.length + 1
  }

  /** Forgets the slots up to `start`. The later ones stay only if they follow it. */
  startAt(start: LogStart): void {
    const count = this.has(start) ? start.index - this.#start.index : this.#slots.length
    this.#slots = this.#slots.slice(count)
    this.#totals = this.#totals.slice(count)
    this.#start = start
  }
}
