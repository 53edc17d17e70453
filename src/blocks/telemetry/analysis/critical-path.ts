import type { Span } from '../tracing/span.ts'
import { grouped } from '../../../core/base/grouped.ts'
import { abandonedAttribute } from '../../../core/contracts/tracing.ts'

/** A span with those that began in its course. */
export interface SpanNode {
  readonly span: Span
  readonly children: readonly SpanNode[]
  /** For a call of `result()`: the attempts of the work that it waits for, in order. */
  readonly attempts?: readonly SpanNode[]
}

/** A stretch of time in which the request waited for the work of one span itself, and for none of its children. */
export interface Stretch {
  readonly node: SpanNode
  readonly startMs: number
  readonly endMs: number
  /** How far the clock of these times is ahead of the span's own. */
  readonly aheadMs: number
}

interface Branch {
  readonly span: Span
  children: Branch[]
  attempts?: Branch[]
}

/** Clocks of machines differ: a child may seem to begin before its parent, or to end after it. */
export function spanTree(spans: readonly Span[]): readonly SpanNode[] {
  const nodes = new Map<string, Branch>()
  for (const span of spans) if (!nodes.has(span.spanId)) nodes.set(span.spanId, { span, children: [] })
  const roots: SpanNode[] = []
  for (const node of nodes.values()) {
    const above = node.span.parentId === undefined ? undefined : nodes.get(node.span.parentId)
    if (above === undefined || above === node) roots.push(node)
    else above.children.push(node)
  }
  const byStart = (a: SpanNode, b: SpanNode): number => a.span.startMs - b.span.startMs
  for (const node of nodes.values()) node.children = nested(node.children.sort(byStart))
  const consumers = [...nodes.values()].filter(({ span }) => span.kind === 'consumer').sort(byStart)
  const attempts = grouped(consumers, ({ span }) => workOf(span))
  for (const node of nodes.values()) {
    if (!awaiting.test(node.span.name)) continue
    const subject =
      node.span.name === 'althing.queues.result' ? node.span.attributes['althing.subject'] : undefined
    node.attempts = (attempts.get(workOf(node.span)) ?? []).filter(
      ({ span }) => subject === undefined || subject === span.attributes['althing.subject'],
    )
  }
  return roots.sort(byStart)
}

/** Some instrumentations record a handler beside its calls, not above them. Our own spans have the right parents. */
function nested(siblings: readonly Branch[]): Branch[] {
  let handler: Branch | undefined
  return siblings.filter((node) => {
    const { kind, attributes } = node.span
    if (
      handler !== undefined &&
      kind === 'client' &&
      node.span.startMs < endOf(handler) &&
      endOf(node) <= endOf(handler) + toleranceMs(node)
    ) {
      handler.children.push(node)
      return false
    }
    const isOurs = Object.keys(attributes).some((name) => name.startsWith('althing.'))
    if (kind === 'internal' && !isOurs && node.children.length === 0 && node.span.durationMs > roundingMs)
      handler = node
    return true
  })
}

function toleranceMs({ span }: SpanNode): number {
  return roundingMs + lateShare * span.durationMs
}

const awaiting = /^althing\.(queues|transactions|workflows|compute)\.result$/

function workOf({ attributes, spanId }: Span): string {
  const id = attributes['althing.workflow.id'] ?? attributes['messaging.message.id'] ?? spanId
  return `${attributes['althing.workflow.name'] ?? ''}\n${id}`
}

/** The request that a trace is about: its longest span without a parent. */
export function mainRoot(spans: readonly Span[]): SpanNode | undefined {
  return spanTree(spans).toSorted((a, b) => b.span.durationMs - a.span.durationMs)[0]
}

/**
 * What the end of `root` waited for, from its start to its end without a gap: going back from the end, the child that ended last was waited for, and before it the one that
 * ended last before that one began.
 */
export function criticalPath(root: SpanNode): readonly Stretch[] {
  const { startMs, durationMs } = root.span
  return pathWithin({ node: root, startMs, endMs: startMs + durationMs, aheadMs: 0 }, [])
}

/** SDKs round start times to milliseconds. */
const roundingMs = 1.5
/** A span may be ended a little after its caller has gone on: by this share of its length. */
const lateShare = 0.1
/** Spans below spans; deeper ones count as work of those above. */
const maxDepth = 200

function pathWithin(
  { node, startMs: fromMs, endMs: toMs, aheadMs }: Stretch,
  above: readonly SpanNode[],
): Stretch[] {
  const path: Stretch[] = []
  const own = (startMs: number, endMs: number): void => {
    if (endMs > startMs) path.push({ node, startMs, endMs, aheadMs })
  }
  const attempts = node.attempts?.filter((attempt) => !above.includes(attempt)) ?? []
  // Reads that look for the result run beside the work.
  const isAwaited = attempts.length > 0
  const parts = (above.length >= maxDepth ? [] : isAwaited ? attempts : node.children).map(
    (part): Stretch => {
      const partAheadMs = aheadMs + (isAwaited ? workerAheadOf(attempts, node) : aheadOf(part, node))
      return {
        node: part,
        startMs: part.span.startMs + partAheadMs,
        endMs: endOf(part) + partAheadMs,
        aheadMs: partAheadMs,
      }
    },
  )
  const hasGivenUp = node.span.error !== undefined || abandonedAttribute in node.span.attributes
  let cursorMs = toMs
  for (const part of parts.sort((a, b) => b.endMs - a.endMs)) {
    const startMs = Math.max(part.startMs, fromMs)
    const endMs = Math.min(part.endMs, cursorMs)
    // The last part of a span that failed is often the call that it gave up on.
    const isCutOff = cursorMs === toMs && hasGivenUp && part.node.span.kind !== 'consumer'
    const lateMs = part.endMs - (cursorMs === toMs ? Math.max(toMs, endOf(node) + aheadMs) : cursorMs)
    // It ran beside one that was waited for, or went on after the answer.
    const isBeside = lateMs > toleranceMs(part.node)
    if ((isBeside && !isAwaited && !isCutOff) || endMs <= startMs) continue
    own(endMs, cursorMs)
    path.push(...pathWithin({ ...part, startMs, endMs }, [...above, node]))
    cursorMs = startMs
  }
  own(fromMs, cursorMs)
  return path.sort((a, b) => a.startMs - b.startMs)
}

/** A result arrives just after the last attempt, whatever the worker's clock says. */
function workerAheadOf(attempts: readonly SpanNode[], caller: SpanNode): number {
  const last = attempts.at(-1) as SpanNode
  const isFinal = last.span.error === undefined && !('althing.workflow.waits_in' in last.span.attributes)
  if (!isFinal || caller.span.error !== undefined || isSameProcess(last.span, caller.span)) return 0
  return endOf(caller) - endOf(last)
}

export function isSameProcess(a: Span, b: Span): boolean {
  return a.service === b.service && a.instance === b.instance
}

function endOf({ span }: SpanNode): number {
  return span.startMs + span.durationMs
}

/** Even with clocks that agree, a server may write down its end so long after its caller has. */
const jitterMs = 10

/** On another machine a span has times of another clock. Its length is right, so it is moved into the middle of the call that led to it. */
function aheadOf({ span }: SpanNode, { span: above }: SpanNode): number {
  // A job or message may really begin after its sender has ended.
  const isAwaited = span.kind !== 'consumer' || above.name === 'althing.bus.request'
  if (isSameProcess(span, above) || !isAwaited) return 0
  if (span.durationMs >= above.durationMs) return above.kind === 'client' ? above.startMs - span.startMs : 0
  const earlyMs = Math.max(0, above.startMs - span.startMs)
  const lateMs = Math.max(0, span.startMs + span.durationMs - above.startMs - above.durationMs)
  // In the middle, half of a wait for a blocked server would seem to be lost on the way back.
  if (earlyMs + lateMs <= jitterMs) return earlyMs - lateMs
  return above.startMs + (above.durationMs - span.durationMs) / 2 - span.startMs
}
