// What the calls of a pipeline are written down as.
import type { Operator, OperatorParts } from './operators/operator.ts'
import type { Emit } from './stream-event.ts'
import type { SourceSettings } from './stream-options.ts'

/** A step without state. */
export type Step = (next: Emit) => Emit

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
}

export interface OperatorNode {
  readonly name: string
  readonly shape: OperatorShape
  readonly inputs: readonly Path[]
  create(parts: OperatorParts): Operator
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

export function chained(steps: readonly Step[], last: Emit): Emit {
  return steps.reduceRight((next, step) => step(next), last)
}
