import type { ChordHash } from '../../protocols/chord/identifiers.ts'
import type { KeyHash } from '../../protocols/ring/key-hash.ts'

/** One seed of a simulation of pure machines. */
export interface MachineRun<Fault extends string> {
  readonly seed: number
  readonly faults: readonly Fault[]
  /** At the start. Default: drawn. */
  readonly nodes?: number
  /** Virtual seconds under faults. Default 60; an election draws 20 to 60. */
  readonly seconds?: number
}

export interface MachineReport {
  readonly seed: number
  readonly nodes: number
  /** The first rule that was broken, and how. */
  readonly violation?: string
  readonly virtualMs: number
  /** Of gateways: requests. */
  readonly messages: number
}

export interface MachineSim {
  readonly faults: readonly string[]
  readonly nodes: readonly [min: number, max: number]
  /** Gets only faults of its own list. */
  run(
    options: MachineRun<string>,
    hashes: { readonly chord: ChordHash; readonly key: KeyHash },
  ): MachineReport
}
