import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { KeyValue, Operation } from '../../../core/contracts/store.ts'
import type { Observations } from '../../../testing/store-simulation/observations.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { ShardConfiguration } from './shard-configuration.ts'

/** What a simulated client program gets: its store, its randomness, and ways to report violations. */
export interface ShardUser extends StoreParts {
  /** A unique name for this run of the process. */
  readonly name: string
  readonly random: SeededRandom
  readonly configuration: ShardConfiguration
  readonly observations: Pick<Observations, 'violated'>
  /** Returns the simulation's true time. */
  nowMs(): number
  /** Returns false once this run of the process has ended. */
  isAlive(): boolean
  isStopping(): boolean
  /** Sometimes kills or stalls the process a moment later, in the middle of the commit that it is about to start. */
  mayBeStruck(): void
}

export function putting(key: string, value: string, lease?: number): Operation {
  return { op: 'put', key, value: bytesFromText(value), lease }
}

export function textOf(kv: KeyValue | undefined): string | null {
  return kv === undefined ? null : textFromBytes(kv.value)
}
