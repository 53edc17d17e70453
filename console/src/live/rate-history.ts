// What the nodes have counted and measured over the last minutes, as the charts want it. Pure.
import type { Figures } from '../api/types.ts'

export type FigureName = Exclude<keyof Figures, 'atMs'>

/** The width of a chart, in seconds. */
export const windowSeconds = 300

/** More than a node keeps. */
const maxCounters = 600

/** Longer than this between two looks is a gap: a node looks every five seconds while no page is open. */
const gapMs = 12_000

const gauges: ReadonlySet<FigureName> = new Set(['diskMs', 'loopMs', 'leaderChanges'])

/** Joins what two sources tell, each moment once, and keeps the last minutes. */
export function joinFigures(known: readonly Figures[], more: readonly Figures[]): readonly Figures[] {
  const byTime = new Map([...known, ...more].map((each) => [each.atMs, each]))
  const sorted = [...byTime.values()].toSorted((a, b) => a.atMs - b.atMs)
  const firstMs = (sorted.at(-1)?.atMs ?? 0) - windowSeconds * 1_000
  return sorted.filter(({ atMs }) => atMs >= firstMs).slice(-maxCounters)
}

/** One value for each moment: a gauge as it was, a counter as its rate per second since the moment before. `null` where that is not known. */
export function columnOf(figures: readonly Figures[], name: FigureName): (number | null)[] {
  return figures.map((now, i) => {
    const before = figures[i - 1]
    const value = now[name]
    const isGap = before !== undefined && now.atMs - before.atMs > gapMs
    if (value === undefined || isGap) return null
    if (gauges.has(name)) return value
    const from = before?.[name]
    // A counter that went back belongs to a process that was started anew.
    if (before === undefined || from === undefined || value < from) return null
    return ((value - from) * 1_000) / (now.atMs - before.atMs)
  })
}

/** The newest value; `undefined` when it is not known. */
export function latestOf(figures: readonly Figures[], name: FigureName): number | undefined {
  return columnOf(figures.slice(-2), name).at(-1) ?? undefined
}

/** From when to when, in seconds, nothing is known of any of these within the window. */
export function gapsIn(
  times: readonly number[],
  columns: readonly (readonly (number | null | undefined)[])[],
  [start, end]: readonly [number, number],
): (readonly [number, number])[] {
  const known = times.filter((_, i) => columns.some((column) => (column[i] ?? null) !== null))
  const edges = [start, ...known, end]
  return edges.slice(1).flatMap((to, i) => {
    const from = edges[i] as number
    return (to - from) * 1_000 > gapMs ? [[from, to] as const] : []
  })
}
