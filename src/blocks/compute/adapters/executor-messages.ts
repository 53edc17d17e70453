// The messages between a worker and an executor: the process or thread that runs its tasks, one at a time.
import type { TaskCall, TaskOutcome, TaskServices } from '../workers/machine.ts'
import type { ErrorJson } from '../../../core/contracts/errors.ts'

/** The environment variable that holds an {@link ExecutorStart} as JSON. */
export const executorVariable = 'ALTHING_EXECUTOR'

export interface ExecutorStart {
  readonly moduleUrl: string
  readonly folders: readonly string[]
}

export type ToExecutor =
  | { readonly althing: 'run'; readonly call: TaskCall }
  | { readonly althing: 'abort'; readonly reason: ErrorJson }
  | { readonly althing: 'reply'; readonly id: number; readonly value?: unknown; readonly error?: ErrorJson }

/** The field `althing` distinguishes these messages from any that a task itself sends to its parent. */
export type FromExecutor =
  | { readonly althing: 'ready'; readonly names: readonly string[] }
  | {
      readonly althing: 'ask'
      readonly id: number
      readonly method: keyof TaskServices
      readonly args: unknown[]
    }
  | { readonly althing: 'done' | 'broken'; readonly outcome: TaskOutcome }
