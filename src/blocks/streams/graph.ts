// What the calls of a pipeline are written down as.
import type { World } from '../../core/contracts/world.ts'
import type { Operator, OperatorParts } from './operators/operator.ts'
import type { Emit, StreamEvent } from './stream-event.ts'
import type { SourceSettings } from './stream-options.ts'
import type { Aggregate } from './stream-types.ts'

/** A step without state. */
export type Step = (next: Emit, context: StepContext) => Emit

/** Waits for a batch of the user's calls. If the process gives the batch up, the signal fires and it rejects. */
export type AwaitCalls = (calls: (signal: AbortSignal) => Promise<unknown>) => Promise<void>

export interface StepContext {
  readonly world: World
  /** A function has thrown at the event. Throws unless the job goes on without it. */
  reject(event: StreamEvent, error: unknown): void
  readonly awaitCalls: AwaitCalls
  /** A step that gathers events registers itself. Earlier steps come first. */
  readonly waiting: WaitingStep[]
}

export interface WaitingStep {
  /** A source reads at most so many messages at once. */
  readonly maxBatch: number
  /** Passes on all that it has gathered. */
  drain(): Promise<void>
}

export interface SourceNode {
  /** A handle of `althing.topics`. */
  readonly topic: { readonly name: string }
  readonly settings: SourceSettings
}

/** The way of events from where they come from, through steps without state. */
export interface Path {
  readonly origin: SourceNode | { readonly operator: OperatorNode; readonly port: 'results' | 'late' }
  readonly steps: readonly Step[]
  /** The events still have the keys of their messages, so each is in the right partition. */
  readonly isPartitioned: boolean
}

/** What an operator's state means. It must be the same wherever that state is used. */
export interface OperatorShape {
  readonly kind: 'window' | 'session' | 'aggregate' | 'distinct' | 'process' | 'join' | 'lookup'
  readonly sizeMs?: number
  readonly everyMs?: number
  readonly gapMs?: number
  readonly withinMs?: number
  readonly latenessMs?: number
  readonly outer?: 'left' | 'right' | 'full'
  /** Sliding windows keep a total for each slice of time, and not for each window. */
  readonly hasPanes?: true
}

export interface OperatorNode {
  readonly name: string
  readonly shape: OperatorShape
  /** `side` is 1 for the other stream of a join or lookup. A union gives one side several inputs. */
  readonly inputs: readonly (Path & { readonly side: number })[]
  /** Senders may add up the events of each key and pane. */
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

/** Operators come after those that they read from. */
export interface Graph {
  readonly operators: OperatorNode[]
  readonly sinks: SinkNode[]
}

/** An error is laid at the event that the failing step was given. */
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
