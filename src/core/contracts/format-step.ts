import type { Store } from './store.ts'
import type { World } from './world.ts'

/** A block's part of `althing upgrade`: it brings the block's data from the level before to `level`. */
export interface FormatStep {
  readonly level: number
  /** Names the data that the step moves, in the plural. */
  readonly items: string
  /** Where the level keeps that data, as in "move 3 workflow runs to tables". */
  readonly place: string
  /** Prepares the step without changing anything. Returns `undefined` if this engine has no such format. */
  open(parts: { readonly store: Store; readonly world: World }): Promise<FormatChange | undefined>
}

export interface FormatChange {
  /** Returns why this store cannot reach the level, if it cannot. */
  obstacle(): Promise<string | undefined>
  /** How many items still have the earlier format. */
  count(): Promise<number>
  /** Raises the level and sets `isMoving`. Idempotent. Returns false if an older release has just started a worker. */
  raise(): Promise<boolean>
  /** Fails or answers as `raise` would, but changes nothing. */
  rehearse(): Promise<boolean>
  /** Names the items that `move` would leave behind, if any, and says what to do. */
  findDamage(): Promise<string | undefined>
  /** Moves the items while they are in use, and then removes the mark. It may stop at any point, and run again. */
  move(report: (moved: number) => void): Promise<void>
}
