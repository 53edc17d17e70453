// What the node answers about configurations, and what a change of them is signed with. Secrets never arrive here: the node masks them.
import type { EffectiveConfig as Effective } from '../../../src/blocks/config/config-types.ts'

export type {
  ConfigDifference,
  ConfigDocument,
  HistoryItem,
  InstanceReport as ConfigInstance,
  ScopeSummary as ConfigScope,
  ShownValue as ConfigValue,
} from '../../../src/blocks/config/config-types.ts'

export type EffectiveConfig = Pick<Effective, 'version' | 'globalVersion' | 'values'>
export type ConfigLayer = Effective['values'][string]['layer']
export type Labels = Readonly<Record<string, string>>

/** Who changes something, and why. */
export interface Signature {
  readonly author?: string
  readonly message?: string
  readonly expectedVersion?: number
}
