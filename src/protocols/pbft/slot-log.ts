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

/** Turns operations into the slots that follow `start`, chaining their digests. */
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

/** The size that an operation counts towards byte limits. Even an empty one has a cost. */
export function sizeOf({ data }: Operation): number {
  return data.byteLength + 16
}

/** How many operations, from `at(0)` on, fit in one message. The first always fits. */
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

/** A PBFT replica's log in memory: consecutive slots, each with a digest of the log up to it. */
export class SlotLog {
  #start: LogStart
  #slots: Slot[] = []
  /** Running totals of the slots' sizes, beginning with the log's start. Only their differences matter. */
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

  /** The slots in (`after`, `through`]. `after` must be in the log, or be its start. */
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

  /** Drops the slots up to `start`, and the later ones too if the log does not contain `start`. */
  startAt(start: LogStart): void {
    const count = this.has(start) ? start.index - this.#start.index : this.#slots.length
    this.#slots = this.#slots.slice(count)
    this.#totals = this.#totals.slice(count)
    this.#start = start
  }
}
