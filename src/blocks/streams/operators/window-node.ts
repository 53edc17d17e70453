import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { checkFunction, invalidArgument } from '../../../core/contracts/errors.ts'
import type { OperatorNode } from '../graph.ts'
import { spanMs } from '../stream-options.ts'
import type { WindowShape } from '../stream-types.ts'
import { mergeNameOf } from './merges.ts'
import { paneWindows } from './pane-windows.ts'
import { sessionWindows } from './session-windows.ts'
import type { AnyAggregate } from './totals.ts'
import { slidingOf, slidingWindows } from './windows.ts'

/** Without `merge`, an event is added to each of its windows. This limits their number. */
const maxOverlap = 1_000
/** With more overlapping windows than this, a total for each pane costs less than one for each window. */
const panesAbove = 8

/** Chooses the operator for a shape of windows. Throws `invalid-argument`. */
export function windowNode(
  given: WindowShape,
  aggregate: AnyAggregate,
): Omit<OperatorNode, 'name' | 'inputs'> {
  const isSession = typeof given === 'object' && given !== null && 'gap' in given
  assertKnownOptions(given, [...(isSession ? ['gap'] : ['size', 'every']), 'allowedLateness'])
  const latenessMs = spanMs('allowedLateness', given.allowedLateness ?? 0, 0)
  const lateness = latenessMs === 0 ? {} : { latenessMs }
  const canMerge = typeof aggregate.merge === 'function'
  if (!canMerge && (isSession || aggregate.combine === true))
    checkFunction('aggregate.merge', Reflect.get(aggregate, 'merge'))
  if (isSession) {
    const shape = { kind: 'session', gapMs: spanMs('gap', given.gap), ...lateness } as const
    return { shape, create: (parts) => sessionWindows(parts, aggregate) }
  }
  const sizeMs = spanMs('size', given.size)
  const everyMs = spanMs('every', given.every ?? sizeMs)
  const expected = `at least 1/${maxOverlap} of the size, unless the aggregate has merge`
  if (!canMerge && sizeMs > maxOverlap * everyMs) throw invalidArgument('every', given.every, expected)
  // A process without the job's code can read windows from panes only if their merge is built in.
  const mayUsePanes =
    mergeNameOf(aggregate) !== undefined || aggregate.combine === true || sizeMs > maxOverlap * everyMs
  const panes = mayUsePanes && sizeMs > panesAbove * everyMs ? ({ hasPanes: true } as const) : {}
  const shape = { kind: 'window', sizeMs, everyMs, ...lateness, ...panes } as const
  const mayCombine = aggregate.combine === true && everyMs <= sizeMs
  return {
    shape,
    mergeable: canMerge ? aggregate : undefined,
    combining: mayCombine ? { paneMs: slidingOf(shape).paneMs, aggregate } : undefined,
    create: (parts) => (parts.shape.hasPanes === true ? paneWindows : slidingWindows)(parts, aggregate),
  }
}
