import type { Operation } from '../history/operation.ts'

/** The operations and search results to draw on a timeline. */
export interface TimelineSubject {
  /** The operations to draw. */
  readonly operations: readonly Operation[]
  /** The longest valid ordering of operations that the search found. */
  readonly longest?: readonly Operation[]
  /** The operation that could not be ordered, which is highlighted. */
  readonly blocked?: Operation | undefined
}

/** Further operations are only counted. */
export const maxTimelineRows = 200

const barWidth = 56
const labelWidth = 60

/** An operation's position in the drawing. Each distinct time is one column, so it shows order and not duration. */
export interface TimelineRow {
  readonly operation: Operation
  /** The column of the call. */
  readonly from: number
  /** The column of the return, or `undefined` if the operation never returned. */
  readonly to: number | undefined
  /** Its position in the longest order found, from 1. */
  readonly place: number | undefined
  readonly isBlocked: boolean
}

export interface TimelineLayout {
  readonly rows: readonly TimelineRow[]
  readonly columns: number
  readonly hidden: number
}

export function layOutTimeline(
  { operations, longest = [], blocked }: TimelineSubject,
  maxRows = maxTimelineRows,
): TimelineLayout {
  const sorted = [...operations].sort((a, b) => a.calledAt - b.calledAt || a.index - b.index)
  // A long history is cut so that the operation which could not be placed stays in view.
  const start = Math.max(0, sorted.findIndex(({ index }) => index === blocked?.index) + 1 - maxRows)
  const shown = sorted.slice(start, start + maxRows)
  const times = new Set(
    shown.flatMap(({ calledAt, returnedAt }) => [calledAt, returnedAt]).filter(Number.isFinite),
  )
  const columns = new Map([...times].sort((a, b) => a - b).map((time, column) => [time, column]))
  const places = new Map(longest.map(({ index }, i) => [index, i + 1]))
  const rows = shown.map((operation) => ({
    operation,
    from: columns.get(operation.calledAt) ?? 0,
    to: columns.get(operation.returnedAt),
    place: places.get(operation.index),
    isBlocked: operation.index === blocked?.index,
  }))
  return { rows, columns: Math.max(1, columns.size), hidden: operations.length - shown.length }
}

/**
 * Draws a text timeline with one line per operation, numbered in the longest valid order. `XX` marks the one
 * that cannot be placed.
 */
export function drawTimeline(subject: TimelineSubject): string {
  const { rows, columns, hidden } = layOutTimeline(subject)
  const scale = columns <= 1 ? 0 : (barWidth - 1) / (columns - 1)
  const nameWidth = Math.min(24, Math.max(...rows.map(({ operation }) => operation.process.length), 1))
  const lines = rows.map((row) => {
    const name = row.operation.process.slice(0, nameWidth).padEnd(nameWidth)
    const place = row.isBlocked ? 'XX' : (row.place?.toString() ?? '')
    return `${place.padStart(4)} ${name} ${drawBar(row, scale)} ${describeOperation(row.operation)}`
  })
  if (hidden > 0) lines.push(`     … and ${hidden} more`)
  return `${lines.join('\n')}\n`
}

function drawBar({ from, to }: TimelineRow, scale: number): string {
  const start = Math.round(from * scale)
  const end = to === undefined ? barWidth - 1 : Math.round(to * scale)
  const last = to === undefined ? '>' : '|'
  const bar = end > start ? `|${(to === undefined ? '.' : '-').repeat(end - start - 1)}${last}` : last
  return `${' '.repeat(start)}${bar}`.padEnd(barWidth)
}

/** Formats an operation, such as `write a 1`, `read a -> 1` or `write a 1 -> ?`. */
export function describeOperation(
  { op, key, input, output, outcome }: Operation,
  width = labelWidth,
): string {
  const parts = [op]
  if (key !== undefined) parts.push(key)
  if (input !== undefined) parts.push(JSON.stringify(input))
  if (outcome !== 'ok') parts.push(outcome === 'fail' ? '-> failed' : '-> ?')
  else if (output !== undefined) parts.push('->', JSON.stringify(output))
  return printable(parts.join(' '), width)
}

/** Cuts a text to `width`, and masks its control codes, which a key or value could otherwise send to the terminal. */
export function printable(original: string, width: number): string {
  const text = original.replace(/\p{Cc}/gu, '·')
  return text.length > width ? `${text.slice(0, width - 1)}…` : text
}
