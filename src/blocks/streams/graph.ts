// The dataflow graph that a user's pipeline builds: sources, stateless steps, stateful operators and sinks.
import type { World } from '../../core/contracts/world.ts'
import type { Operator, OperatorParts } from './operators/operator.ts'
import type { Emit, StreamEvent } from './stream-event.ts'
import type { SourceSettings } from './stream-options.ts'
import type { Aggregate } from './stream-types.ts'

/** A stateless step, such as `map`. It wraps the function that receives its output. */
export type Step = (next: Emit, context: StepContext) => Emit

/** Waits for a batch of the user's calls. If the process abandons the batch, the signal fires and this rejects. */
export type AwaitCalls = (calls: (signal: AbortSignal) => Promise<unknown>) => Promise<void>

export interface StepContext {
  readonly world: World
  /** Reports that a function has thrown at the event. Throws unless the job goes on without that event. */
  reject(event: StreamEvent, error: unknown): void
  readonly awaitCalls: AwaitCalls
  /** The steps that buffer events, earliest first. Each adds itself here. */
  readonly waiting: WaitingStep[]
}

export interface WaitingStep {
  /** The most messages that a source may read at once. */
  readonly maxBatch: number
  /** Processes all buffered events, and passes them on. */
  drain(): Promise<void>
}

export interface SourceNode {
  /** A handle from `althing.topics`. */
  readonly topic: { readonly name: string }
  readonly settings: SourceSettings
}

/** The route of events from a source or an operator, through stateless steps. */
export interface Path {
  readonly origin: SourceNode | { readonly operator: OperatorNode; readonly port: 'results' | 'late' }
  readonly steps: readonly Step[]
  /** True if the events still have the keys of their messages, so that each is in the right partition. */
  readonly isPartitioned: boolean
}

/** Determines what an operator's state means. It must be the same wherever that state is used. */
export interface OperatorShape {
  readonly kind: 'window' | 'session' | 'aggregate' | 'distinct' | 'process' | 'join' | 'lookup'
  readonly sizeMs?: number
  readonly everyMs?: number
  readonly gapMs?: number
  readonly withinMs?: number
  readonly latenessMs?: number
  readonly outer?: 'left' | 'right' | 'full'
  /** True if sliding windows keep a total for each slice of time (a pane), instead of one for each window. */
  readonly hasPanes?: true
}

export interface OperatorNode {
  readonly name: string
  readonly shape: OperatorShape
  /** `side` is 1 for the other stream of a join or lookup. A union gives one side several inputs. */
  readonly inputs: readonly (Path & { readonly side: number })[]
  /** If set, the sending stage may pre-aggregate the events of each key and pane. */
  readonly combining?: Combining | undefined
  /** The aggregate of a sliding window, if it can merge panes. */
  readonly mergeable?: Aggregate<unknown, unknown, unknown> | undefined
  create(parts: OperatorParts): Operator
}

export interface Combining {
  readonly paneMs: number
  readonly aggregate: Aggregate<unknown, unknown, unknown>
}

export interface SinkNode {
  readonly path: Path
  readonly topic: { readonly name: string }
}

/** Each operator comes after those that it reads from. */
export interface Graph {
  readonly operators: OperatorNode[]
  readonly sinks: SinkNode[]
}

/** Connects steps into one function. An error is blamed on the event that the failing step received. */
export function chained(steps: readonly Step[], last: Emit, context: StepContext): Emit {
  const guarded =
    (emit: Emit): Emit =>
    (event) => {
      try {
        emit(event)
      } catch (error) {
        context.reject(event, error)
      }
    }
  return steps.reduceRight((next, step) => guarded(step(next, context)), guarded(last))
}
