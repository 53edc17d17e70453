import type { Operation } from '../../../core/contracts/store.ts'

/** Stores one stream instance's state, as immutable sorted files ("runs"). Any process can read a run by its name. */
export interface StateStorage {
  /** Writes the pieces one after another, from `position` on. */
  write(run: string, position: number, pieces: readonly Uint8Array[]): Promise<void>
  /** Everything written to the run is durable when this resolves. */
  finish(run: string): Promise<void>
  /** Reads from the start of a piece to the end of one. Rejects with `not-found` if the run is gone. */
  read(run: string, position: number, length: number): Promise<Uint8Array>
  list(): Promise<string[]>
  remove(run: string): Promise<void>
  /** Removes all runs, and the storage itself. */
  clear(): Promise<void>
  close(): Promise<void>
  /**
   * Returns the operations that store and remove small runs in the checkpoint's own transaction, and the obsolete
   * runs that are left to `remove`. After the first call, small runs become durable only this way. If that
   * transaction fails, discard this object.
   */
  joinCheckpoint?(obsolete: readonly string[]): { operations: Operation[]; left: string[] }
}

/** A piece fits in one value of every store. */
export const maxPieceBytes = 256 * 1024
