import type { Move } from '../../core/contracts/block-data.ts'
import type { Operation } from '../../core/contracts/store.ts'

/** Migrates workflow runs that a store keeps in tables. The workflows block implements it. */
export interface RunMover {
  /** Rejects with `conflict` when the new store's tables have runs. */
  assertNew(): Promise<void>
  survey(): Promise<RunSurvey>
  /** Copies the runs, after the keys and before the jobs. A second call starts over. False if a copy differs. */
  copy(move: Move, write: (changes: readonly Operation[]) => Promise<void>): Promise<boolean>
}

export interface RunSurvey {
  /** The number of runs that move, although copying the keys does not include them. */
  readonly runs: number
  /** Descriptions of the data that stays behind. */
  readonly left: readonly string[]
  /** A fingerprint, which changes whenever a run is written. */
  readonly state: string
}
