import { exactJson } from '../../core/base/exact-json.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import { checkFunction, invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { merges } from './operators/merges.ts'
import type { Aggregate, TopOptions } from './stream-types.ts'

type Measure<Data> = (data: Data) => number
type Ranked<Data> = readonly [score: number, data: Data]

/** Built-in aggregates for windows and running totals: `count`, `sum`, `min`, `max`, `average` and `top`. */
export const aggregates = {
  /** Counts the events. */
  count: (): Aggregate<unknown, number> =>
    combining({ initial: () => 0, add: (total) => total + 1, merge: merges.sum }),
  /** Adds up the numbers that `of` returns. */
  sum: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, 0, merges.sum),
  /** Keeps the smallest number that `of` returns. */
  min: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, Infinity, merges.min),
  /** Keeps the largest number that `of` returns. */
  max: <Data>(of: Measure<Data>): Aggregate<Data, number> => folding(of, -Infinity, merges.max),
  /** Computes the mean of the numbers that `of` returns. */
  average<Data>(of: Measure<Data>): Aggregate<Data, readonly [sum: number, count: number], number> {
    const measure = checked(of)
    return combining<Data, readonly [number, number], number>({
      initial: () => [0, 0],
      add: ([sum, count], data) => [sum + measure(data), count + 1],
      merge: merges.average,
      result: ([sum, count]) => sum / count,
    })
  },
  /** Keeps the `count` (1 to 10,000) highest-scoring events, best first. Ties are ordered by their JSON. */
  top<Data>(
    count: number,
    score: Measure<Data>,
    options: TopOptions<Data> = {},
  ): Aggregate<Data, Ranked<Data>[], Data[]> {
    wholeNumber('count', count, 1, 10_000)
    assertKnownOptions(options, ['withTies', 'id'])
    if (options.id !== undefined) checkFunction('id', options.id)
    const measure = checked(score)
    const rank = (best: Ranked<Data>[], candidate: Ranked<Data>) => ranked(best, candidate, count, options)
    return {
      initial: () => [],
      add: (best, data) => rank(best, [measure(data), data]),
      merge: (best, others) => others.reduce(rank, best),
      result: (best) => best.map(([, data]) => data),
    }
  },
}

/** Sets `combine`, not enumerably: an aggregate spread from this one may have an `add` that does not fit `merge`. */
function combining<Data, Total, Result = Total>(
  aggregate: Aggregate<Data, Total, Result>,
): Aggregate<Data, Total, Result> {
  return Object.defineProperty(aggregate, 'combine', { value: true })
}

/** Inserts an event into the sorted list of the best. Of two events with one id, only the better stays. */
function ranked<Data>(
  best: Ranked<Data>[],
  candidate: Ranked<Data>,
  count: number,
  { withTies, id }: TopOptions<Data>,
): Ranked<Data>[] {
  const [score, data] = candidate
  if (score < (best[count - 1]?.[0] ?? score)) return best
  const isBefore = ([otherScore, other]: Ranked<Data>): boolean =>
    score === otherScore ? exactJson(data, 'quiet') < exactJson(other, 'quiet') : score > otherScore
  const at = firstWhere(best.length, (i) => isBefore(best[i] as Ranked<Data>))
  const duplicateAt = id === undefined ? -1 : best.findIndex(([, other]) => id(other) === id(data))
  if (duplicateAt >= 0 && duplicateAt < at) return best
  if (duplicateAt >= 0) best.splice(duplicateAt, 1)
  best.splice(at, 0, candidate)
  // Trim the list to `count`. With `withTies`, events with the last place's score stay.
  while (best.length > count && !(withTies === true && best.at(-1)?.[0] === best[count - 1]?.[0])) best.pop()
  return best
}

function folding<Data>(of: Measure<Data>, first: number, fold: typeof merges.sum): Aggregate<Data, number> {
  const measure = checked(of)
  return combining({
    initial: () => first,
    add: (total, data: Data) => fold(total, measure(data)),
    merge: fold,
  })
}

/** Rejects values that are not finite, since one NaN would spoil a total for good. */
function checked<Data>(of: Measure<Data>): Measure<Data> {
  if (typeof of !== 'function') throw invalidArgument('of', of, 'a function that returns a number')
  return (data) => {
    const value = of(data)
    if (Number.isFinite(value)) return value
    throw invalidArgument('the value to aggregate', value, 'a finite number')
  }
}
