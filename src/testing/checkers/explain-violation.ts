import type { Clock } from '../../core/contracts/world.ts'
import type { Operation } from '../history/operation.ts'
import { checkLinearizability, type LinearizabilityViolation } from './linearizability.ts'
import type { SequentialModel } from './sequential-model.ts'
import { shrinkViolation } from './shrink.ts'
import { describeOperation, drawTimeline, printable } from './timeline.ts'
import { drawTimelineSvg } from './timeline-svg.ts'

/** Options for {@link explainViolation}. */
export interface ExplainOptions {
  /** The clock that measures the time limit. */
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The time limit for shrinking, in milliseconds. The best result so far is then used. Default: 5,000. */
  readonly timeLimitMs?: number
}

/** A shrunk linearizability violation, with its timeline. */
export interface ViolationExplanation {
  /** The smallest failing subset of the history that was found. */
  readonly operations: readonly Operation[]
  /** The longest valid ordering of operations that the search found. */
  readonly longest: readonly Operation[]
  /**
   * The operation that had to take effect next in that ordering, but whose recorded result would be
   * impossible there.
   */
  readonly blocked: Operation | undefined
  /** A plain-text explanation with a timeline, for a terminal. */
  readonly text: string
  /** The timeline as an SVG document. */
  readonly svg: string
}

/** Shrinks a violation from {@link checkLinearizability}, and renders it as text and SVG. */
export function explainViolation<State, Op>(
  model: SequentialModel<State, Op>,
  violation: LinearizabilityViolation,
  options: ExplainOptions,
): ViolationExplanation {
  const operations = shrinkViolation(model, violation.operations, options)
  const isShorter = operations.length < violation.operations.length
  const again = isShorter
    ? checkLinearizability(model, operations, { clock: options.clock }).violation
    : undefined
  const { longest, blocked, stateAfterLongest, message } = again ?? violation
  const subject = { operations, longest, blocked }
  const lines = [
    message,
    `The shortest failing part found has ${operations.length} of ${violation.operations.length} operations:`,
    '',
    drawTimeline(subject),
  ]
  if (longest.length > 0)
    lines.push(
      `The longest order found (${longest.length} placed) ends in the state ${printable(stateAfterLongest, 200)}.`,
    )
  if (blocked !== undefined) {
    lines.push(
      `It cannot go on: ${describeOperation(blocked)} (process ${blocked.process}) has no place. No valid order of the operations explains its result.`,
    )
  }
  return { operations, longest, blocked, text: `${lines.join('\n')}\n`, svg: drawTimelineSvg(subject) }
}
