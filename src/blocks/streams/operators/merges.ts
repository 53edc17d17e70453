// The merge functions of the built-in aggregates. Any process may read a stream job's state without the job's code,
// so the job stores the names of those that it uses.
import type { AnyAggregate } from './totals.ts'

type Pair = readonly [number, number]

/** The names are stored: never change one. */
export const merges = {
  sum: (a: number, b: number): number => a + b,
  min: Math.min,
  max: Math.max,
  average: (a: Pair, b: Pair): Pair => [a[0] + b[0], a[1] + b[1]],
} as const

export type MergeName = keyof typeof merges

export function mergeNameOf(aggregate: AnyAggregate): MergeName | undefined {
  return (Object.keys(merges) as MergeName[]).find((name) =>
    Object.is(merges[name], Reflect.get(aggregate, 'merge')),
  )
}
