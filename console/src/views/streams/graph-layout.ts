// A job as one column, so that it fits a phone. Each arrow points down; one that skips rows runs in a lane beside them. Pure.
import type { StageDescription } from '../../api/types.ts'

export type Row = { readonly topic: string } | { readonly stage: StageDescription }

export interface Arrow {
  readonly from: number
  readonly to: number
  /** 0: straight to the next row. */
  readonly lane: number
}

export function graphLayout(stages: readonly StageDescription[]): { rows: Row[]; arrows: Arrow[] } {
  const rows: Row[] = []
  const links = new Map<string, readonly [from: number, to: number]>()
  const places = new Map<string, number>()
  const placeOf = (input: StageDescription['inputs'][number]): number => {
    const id = JSON.stringify(input)
    if ('topic' in input && !places.has(id)) places.set(id, rows.push(input) - 1)
    return places.get(id) ?? 0
  }
  const link = (from: number, to: number) => links.set(`${from} ${to}`, [from, to])
  for (const stage of stages) {
    const inputs = stage.inputs.map(placeOf)
    const row = rows.push({ stage }) - 1
    places.set(JSON.stringify({ stage: stage.name }), row)
    for (const from of inputs) link(from, row)
    for (const topic of new Set(stage.sinks)) link(row, rows.push({ topic }) - 1)
  }
  const arrows: Arrow[] = []
  for (const [from, to] of [...links.values()].sort((a, b) => a[1] - a[0] - (b[1] - b[0]))) {
    const taken = arrows.filter((other) => other.from < to && from < other.to).map(({ lane }) => lane)
    arrows.push({ from, to, lane: to === from + 1 ? 0 : Math.max(0, ...taken) + 1 })
  }
  return { rows, arrows }
}
