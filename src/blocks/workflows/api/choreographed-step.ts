import type { StepContext, StepOptions } from '../engine/workflow-context.ts'

/** The results of the steps so far, by their names. */
export type StepResults = Readonly<Record<string, unknown>>

/** One service's step in a choreography, a workflow whose steps run in different services. */
export interface ChoreographedStep<Input> extends Omit<StepOptions, 'compensate'> {
  /** Performs the step. It runs at least once. */
  run(input: Input, context: StepContext & { readonly results: StepResults }): unknown
  /** Undoes the step. `results` has no entry for this step if it failed or was interrupted. */
  compensate?(input: Input, context: StepContext & { readonly results: StepResults }): unknown
}
