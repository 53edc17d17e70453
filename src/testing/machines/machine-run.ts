import type { ChordHash } from '../../protocols/chord/identifiers.ts'
import type { KeyHash } from '../../protocols/ring/key-hash.ts'

/** The options for one seed of a simulation of pure state machines. */
export interface MachineRun<Fault extends string> {
  readonly seed: number
  readonly faults: readonly Fault[]
  /** The number of nodes at the start. Default: drawn from the seed. */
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
  /** In a simulation of gateways, this counts requests. */
  readonly messages: number
}

export interface MachineSim {
  readonly faults: readonly string[]
  readonly nodes: readonly [min: number, max: number]
  /** `options.faults` holds only names from this simulation's own `faults`. */
  run(
    options: MachineRun<string>,
    hashes: { readonly chord: ChordHash; readonly key: KeyHash },
  ): MachineReport
}
