import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Aggregate } from './stream-types.ts'

type Measure<Data> = (data: Data) => number

/** The usual aggregates. */
export const aggregates = {
  count: (): Aggregate<unknown, number> => ({ initial: () => 0, add: (total) => total + 1, merge: plus }),
  sum: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, 0, plus),
  min: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, Number.POSITIVE_INFINITY, Math.min),
  max: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, Number.NEGATIVE_INFINITY, Math.max),
  average<Data>(of: Measure<Data>): Aggregate<Data, readonly [sum: number, count: number], number> {
    const measure = checked(of)
    return {
      initial: () => [0, 0],
      add: ([sum, count], data) => [sum + measure(data), count + 1],
      merge: (a, b) => [a[0] + b[0], a[1] + b[1]],
      result: ([sum, count]) => sum / count,
    }
  },
}

function plus(a: number, b: number): number {
  return a + b
}

function folding<Data>(of: Measure<Data>, first: number, fold: typeof plus): Aggregate<Data, number> {
  const measure = checked(of)
  return { initial: () => first, add: (total, data) => fold(total, measure(data)), merge: fold }
}

/** One NaN would spoil a total for good. */
function checked<Data>(of: Measure<Data>): Measure<Data> {
  if (typeof of !== 'function') throw invalidArgument('of', of, 'a function that gives a number')
  return (data) => {
    const value = of(data)
    if (Number.isFinite(value)) return value
    throw invalidArgument('the value to aggregate', value, 'a finite number')
  }
}
