import type { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import type { RunContext } from './run-context.ts'
import type { StatedOptions } from './shared-options.ts'

/** A workflow's function and options, as this process has defined them. All its runs share one. */
export interface WorkflowDefinition {
  body(workflow: RunContext, input: unknown): unknown
  /** The version of `body`, and the functions of earlier versions. See `versions.ts`. */
  readonly version?: number | undefined
  readonly earlier?: ReadonlyMap<number, WorkflowDefinition['body']> | undefined
  /** True if the function is the user's, and a replay must reach every step of its history. */
  readonly isUserFunction: boolean
  /** Merged from all running workers. `SharedOptions` replaces them when a worker joins or leaves. */
  options: StatedOptions
  /** The schema of the input. */
  readonly schema?: StandardSchema | undefined
  /** The schemas of signals and updates, by name. */
  readonly signals?: ReadonlyMap<string, StandardSchema> | undefined
  /** Returns the name of a run's live stream. */
  readonly outputName?: ((path: string) => string | undefined) | undefined
  readonly refusals?: RefusalLog
}
