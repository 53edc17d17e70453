import type { Span } from '../tracing/span.ts'

/** A span with those that began in its course. */
export interface SpanNode {
  readonly span: Span
  readonly children: readonly SpanNode[]
}

/** A stretch of time in which the request waited for the work of one span itself, and for none of its children. */
export interface Stretch {
  readonly node: SpanNode
  readonly startMs: number
  readonly endMs: number
  /** How far the clock of these times is ahead of the span's own. */
  readonly aheadMs: number
}

/** Clocks of machines differ: a child may seem to begin before its parent, or to end after it. */
export function spanTree(spans: readonly Span[]): readonly SpanNode[] {
  const nodes = new Map<string, { readonly span: Span; readonly children: SpanNode[] }>()
  for (const span of spans) if (!nodes.has(span.spanId)) nodes.set(span.spanId, { span, children: [] })
  const roots: SpanNode[] = []
  for (const node of nodes.values()) {
    const above = node.span.parentId === undefined ? undefined : nodes.get(node.span.parentId)
    if (above === undefined || above === node) roots.push(node)
    else above.children.push(node)
  }
  const byStart = (a: SpanNode, b: SpanNode): number => a.span.startMs - b.span.startMs
  for (const { children } of nodes.values()) children.sort(byStart)
  return roots.sort(byStart)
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
  return pathWithin(root, startMs, startMs + durationMs, 0, 0)
}

/** An end is seen by the caller a moment before it is written down. */
const roundingMs = 0.5
/** Spans below spans; deeper ones count as work of those above. */
const depthMax = 200

function pathWithin(node: SpanNode, fromMs: number, toMs: number, aheadMs: number, depth: number): Stretch[] {
  const path: Stretch[] = []
  const own = (startMs: number, endMs: number): void => {
    if (endMs > startMs) path.push({ node, startMs, endMs, aheadMs })
  }
  let cursorMs = toMs
  const byEnd = depth < depthMax ? [...node.children].sort((a, b) => endOf(b) - endOf(a)) : []
  for (const child of byEnd) {
    const childAheadMs = aheadMs + aheadOf(child, node)
    const startMs = child.span.startMs + childAheadMs
    const endMs = startMs + child.span.durationMs
    const endedMs = Math.min(endMs, cursorMs)
    const beganMs = Math.max(startMs, fromMs)
    // It ran beside one that was waited for, or went on after the answer.
    if (endMs > cursorMs + roundingMs || endedMs <= beganMs) continue
    own(endedMs, cursorMs)
    path.push(...pathWithin(child, beganMs, endedMs, childAheadMs, depth + 1))
    cursorMs = beganMs
  }
  own(fromMs, cursorMs)
  return path.sort((a, b) => a.startMs - b.startMs)
}

function endOf({ span }: SpanNode): number {
  return span.startMs + span.durationMs
}

/** Even with clocks that agree, a server may write down its end so long after its caller has. */
const jitterMs = 10

/** On another machine a span has times of another clock. Its length is right, so it is moved into the middle of the call that led to it. */
function aheadOf({ span }: SpanNode, { span: above }: SpanNode): number {
  const isSameClock = span.service === above.service && span.instance === above.instance
  // A job or message may really begin after its sender has ended.
  const isAwaited = span.kind !== 'consumer' || above.name === 'althing.bus.request'
  if (isSameClock || !isAwaited || span.durationMs >= above.durationMs) return 0
  const earlyMs = Math.max(0, above.startMs - span.startMs)
  const lateMs = Math.max(0, span.startMs + span.durationMs - above.startMs - above.durationMs)
  // In the middle, half of a wait for a blocked server would seem to be lost on the way back.
  if (earlyMs + lateMs <= jitterMs) return earlyMs - lateMs
  return above.startMs + (above.durationMs - span.durationMs) / 2 - span.startMs
}
