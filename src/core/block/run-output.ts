// The contract between workflows and the bus, by which a live stream ends and expires together with its run.
import type { CallOptions, Fence } from '../contracts/store.ts'

/** A live stream that belongs to a workflow's run. Pass the result of `bus.live`. */
export interface RunOutput {
  /** Ends the stream. */
  end(): Promise<boolean>
  /** Deletes its chunks. */
  erase(): Promise<void>
}

/** Erases the live stream with this name, if the store has one. */
export type EraseStream = (name: string, options: CallOptions) => Promise<void>

export interface RunState {
  /** When the workflow was first started. */
  readonly startedMs: number
  readonly hasEnded: boolean
  readonly error: string | undefined
  /** How long the run is kept after its end. If it is set, the stream lasts with the run. */
  readonly keepMs?: number | undefined
}

/** The method of a live stream that ends or reopens it to match its run. */
export const followRun = Symbol('althing.followRun')

export interface FollowsRun {
  readonly name: string
  /** Reads the stream first and calls `readRun` after, so that an older state never replaces a newer one. */
  [followRun](readRun: () => Promise<RunState | undefined>, fence?: Fence): Promise<void>
}
