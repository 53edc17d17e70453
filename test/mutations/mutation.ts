import type { ConsensusProtocol } from '../../src/protocols/consensus.ts'
import type { SyncProtocol } from '../../src/protocols/machine.ts'
import type { RecipeName } from '../../src/programs/testing/recipe-simulation/recipe-names.ts'

/**
 * A known mistake in the making of such a system, as a change of a line or two. The simulator and the tests are trusted only as far as they find them.
 * What is expected of each: either the invariants that may be the first to break, or a test that fails.
 */
export interface Mutation {
  readonly name: string
  /** Below `src`. */
  readonly file: string
  /** Occurs once in the file. */
  readonly find: string
  readonly replace: string
  /** Who made the mistake, or who warned of it. */
  readonly source: string
  /** Invariants that may be the first to break. */
  readonly expected?: readonly string[]
  /** The recipe at whose simulation on three nodes it is hunted, or the protocol whose machines are simulated alone. Default: the store's. */
  readonly recipe?: RecipeName | 'shards' | ConsensusProtocol
  /** Of the named groups in the store's simulation. Default: raft. */
  readonly protocol?: SyncProtocol
  /** Of group 1 in the store's simulation. Default: raft. */
  readonly clusterProtocol?: ConsensusProtocol
  /** Only what clients saw may find it. */
  readonly judge?: 'clients'
  /** Of `test`, only those whose title matches run. */
  readonly title?: string
  /** Tests, below `src`, that fail: where the simulator cannot see the mistake, or would take long to. */
  readonly test?: string
  /** The short run tries it. */
  readonly quick?: boolean
}
