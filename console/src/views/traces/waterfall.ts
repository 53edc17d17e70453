// Which operations of a trace are shown, in which order. Pure.
import type { Span } from '../../api/types.ts'

/** A stretch of time in which the request waited for one span itself. */
export interface Stretch {
  readonly spanId: string
  readonly startMs: number
  readonly endMs: number
}

export interface SpanRow {
  readonly kind: 'span'
  readonly span: Span
  readonly depth: number
  /** When the request waited for it. */
  readonly waited: readonly Stretch[]
}

/** Neighbours in which little happened. */
export interface FoldedRow {
  readonly kind: 'folded'
  readonly spans: readonly Span[]
  readonly depth: number
}

/** A trace of so many operations is shown whole. */
const wholeMax = 60
/** Of a longer one: so many that the request waited for longest, and so many that failed, with all above them. */
const maxChosen = 30
/** Of the whole time: a shorter wait is not worth a line. */
const minShare = 0.01

interface Node {
  readonly span: Span
  readonly children: Node[]
}

/** `opened`: ids of spans that are shown however little happened in them. */
export function waterfallRows(
  spans: readonly Span[],
  path: readonly Stretch[],
  opened: ReadonlySet<string>,
): readonly (SpanRow | FoldedRow)[] {
  const waited = new Map<string, Stretch[]>(spans.map(({ spanId }) => [spanId, []]))
  for (const stretch of path) waited.get(stretch.spanId)?.push(stretch)
  const shown = shownSpans(spans, waited, opened)
  const rows: (SpanRow | FoldedRow)[] = []
  const seen = new Set<Node>()
  const nodes = [...nodesOf(spans).values()]
  const ids = new Set(spans.map(({ spanId }) => spanId))
  const isFirst = ({ span }: Node): boolean => span.parentId === undefined || !ids.has(span.parentId)
  // After the first operations, those that have one another as parents.
  for (const root of [...nodes.filter(isFirst), ...nodes]) {
    const open = [{ node: root, depth: 0 }]
    for (let next = open.pop(); next !== undefined; next = open.pop()) {
      const { node, depth } = next
      const { span, children } = node
      if (seen.has(node)) continue
      seen.add(node)
      const last = rows.at(-1)
      if (shown.has(span.spanId)) {
        rows.push({ kind: 'span', span, depth, waited: waited.get(span.spanId) ?? [] })
      } else if (last?.kind === 'folded') {
        rows[rows.length - 1] = { ...last, spans: [...last.spans, span], depth: Math.min(last.depth, depth) }
      } else rows.push({ kind: 'folded', spans: [span], depth })
      for (const child of children.toReversed()) open.push({ node: child, depth: depth + 1 })
    }
  }
  return rows
}

function nodesOf(spans: readonly Span[]): ReadonlyMap<string, Node> {
  const byStart = spans.toSorted((a, b) => a.startMs - b.startMs)
  const nodes = new Map<string, Node>(byStart.map((span) => [span.spanId, { span, children: [] }]))
  for (const node of nodes.values()) {
    const { parentId } = node.span
    if (parentId !== undefined) nodes.get(parentId)?.children.push(node)
  }
  return nodes
}

function shownSpans(
  spans: readonly Span[],
  waited: ReadonlyMap<string, readonly Stretch[]>,
  opened: ReadonlySet<string>,
): ReadonlySet<string> {
  if (spans.length <= wholeMax) return new Set(spans.map(({ spanId }) => spanId))
  const waitedMs = ({ spanId }: Span): number =>
    (waited.get(spanId) ?? []).reduce((sum, { startMs, endMs }) => sum + endMs - startMs, 0)
  const wholeMs = spans.reduce((sum, span) => sum + waitedMs(span), 0)
  const waitedFor = spans.filter((span) => waitedMs(span) > minShare * wholeMs)
  const chosen = [
    ...waitedFor.toSorted((a, b) => waitedMs(b) - waitedMs(a)).slice(0, maxChosen),
    ...spans.filter(({ error }) => error !== undefined).slice(0, maxChosen),
    ...spans.filter(({ spanId }) => opened.has(spanId)),
  ]
  const byId = new Map(spans.map((span) => [span.spanId, span]))
  const shown = new Set<string>()
  for (const span of chosen) {
    let above: Span | undefined = span
    while (above !== undefined && !shown.has(above.spanId)) {
      shown.add(above.spanId)
      above = above.parentId === undefined ? undefined : byId.get(above.parentId)
    }
  }
  return shown
}

/** Stretches so close that one could not tell them apart are one. */
export function joinedStretches(waited: readonly Stretch[], gapMs: number): readonly Stretch[] {
  const joined: Stretch[] = []
  for (const stretch of waited) {
    const last = joined.at(-1)
    if (last !== undefined && stretch.startMs - last.endMs <= gapMs)
      joined[joined.length - 1] = { ...last, endMs: stretch.endMs }
    else joined.push(stretch)
  }
  return joined
}
