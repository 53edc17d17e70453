/** A map-reduce key. Numbers sort before strings, and strings sort by UTF-16 code unit. */
export type Key = string | number

/** The third argument of a job's `map` function. */
export interface MapContext<Params = unknown> {
  /** The `params` option that was passed to `mapReduce`. */
  readonly params: Params
  /** The index of the job input that this record came from. */
  readonly input: number
}

/**
 * A map-reduce job, exported by the workers' module. Values are JSON, plus `NaN`, `Infinity`, `Date`, `Map`, `Set`, `Buffer` and typed arrays.
 * The functions are synchronous, except `reduceStream`. They must give the same result each time, because lost parts
 * are computed again.
 */
export interface MapReduceJob<Item = string, K extends Key = string, Value = unknown, Params = unknown> {
  /** Emits key-value pairs for one item: a file's line or record, an iterable's element, or a data set's pair. */
  map(item: Item, emit: (key: K, value: Value) => void, context: MapContext<Params>): void
  /** Merges two values of a key before they are sent to the reducer. Must be associative. */
  combine?(a: Value, b: Value): Value
  /** Returns the partition of a key, from 0 to `partitions - 1`. Default: a hash of the key. */
  partition?(key: K, partitions: number): number
  /**
   * Emits the results for one key. Receives its values in input order, or the single value left by `combine`.
   * Default: emits each value.
   */
  reduce?(key: K, values: readonly Value[], emit: (result: unknown) => void, params: Params): void
  /** In place of `reduce`, for keys whose values do not fit in memory. They are fetched as the loop asks for them. Slower for small keys. */
  reduceStream?(
    key: K,
    values: AsyncIterable<Value>,
    emit: (result: unknown) => void,
    params: Params,
  ): Promise<void>
  /**
   * For joins: the index of an input whose values for one key may be divided among several calls of `reduce`. Each call
   * gets all values of the other inputs. This lets several workers share a key that is far larger than the others.
   */
  readonly splitInput?: number
}

export type AnyJob = MapReduceJob<unknown, Key>

export function isJob(value: unknown): value is AnyJob {
  return (
    typeof value === 'object' && !Array.isArray(value) && typeof (value as AnyJob | null)?.map === 'function'
  )
}

export function compareKeys(a: Key, b: Key): number {
  if (a === b) return 0
  if (typeof a !== typeof b) return typeof a === 'number' ? -1 : 1
  return a < b ? -1 : 1
}
