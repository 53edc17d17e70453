import type { Requirements } from '../core/block/guarantees.ts'
import type { BlockOperations } from '../core/block/operation.ts'
import type { BlockData } from '../core/contracts/block-data.ts'
import type { CreateWorkload } from '../testing/recipe-simulation/workload.ts'
import type { BlockParts } from './service-parts.ts'
import type { CreateNodePlugin } from '../cluster/node/node-plugin.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'

type ByName<Value> = Readonly<Record<string, Value>>

interface ServiceDeclaration {
  needs(): Requirements
  /** Called at the first use. The service is closed with the store. */
  create(parts: BlockParts): { close(): Promise<void> }
}

/**
 * What a `block.ts` declares. It uses its imports only inside functions, because the build defers each import until
 * that function is called.
 */
export interface Block {
  /** Properties of the object that `open()` returns. */
  readonly services?: ByName<ServiceDeclaration>
  /** Its implementations of the engines' optional contracts, such as `openLog`. */
  readonly adapters?: ByName<() => EngineAdapters>
  /** Its part of each cluster node. */
  readonly node?: ByName<CreateNodePlugin>
  /** For backup, migration, quotas and `doctor`. */
  readonly data: ByName<() => BlockData>
  /** HTTP routes, commands and the console's client follow from these. */
  readonly operations?: ByName<() => Promise<BlockOperations>>
  /** For `althing sim NAME`. */
  readonly workloads?: ByName<() => Promise<{ readonly createWorkload: CreateWorkload }>>
}
