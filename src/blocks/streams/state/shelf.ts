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
}

/** A piece fits one value of every store. */
export const pieceBytesMax = 256 * 1024
