import type { Operation } from '../../../core/contracts/store.ts'

/** Where the runs of one instance lie. A run is written once, in pieces, and can be read by any process that knows its name. */
export interface Shelf {
  /** The pieces follow each other from `position` on. */
  write(run: string, position: number, pieces: readonly Uint8Array[]): Promise<void>
  /** All that was written of the run is durable when this resolves. */
  finish(run: string): Promise<void>
  /** From the start of a piece to the end of one. Rejects with `not-found` when the run has gone. */
  read(run: string, position: number, length: number): Promise<Uint8Array>
  list(): Promise<string[]>
  remove(run: string): Promise<void>
  /** Removes all runs, and the shelf. */
  clear(): Promise<void>
  close(): Promise<void>
  /**
   * Returns the operations that store and remove small runs, for the checkpoint's own transaction, and the obsolete runs that are left to `remove`.
   * After the first call, small runs become durable only this way. If that transaction fails, the shelf must be discarded.
   */
  joinCheckpoint?(obsolete: readonly string[]): { operations: Operation[]; left: string[] }
}

/** A piece fits one value of every store. */
export const maxPieceBytes = 256 * 1024
