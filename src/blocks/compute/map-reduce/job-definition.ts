/** Numbers sort before texts; texts sort by UTF-16 code unit. */
export type Key = string | number

export interface MapContext<Params = unknown> {
  /** As given to `mapReduce`. */
  readonly params: Params
  /** Which of the job's inputs the record is from. */
  readonly input: number
}

/**
 * A map-reduce job, exported by the workers' module. Values are JSON. The functions are synchronous, except `reduceStream`. They must give the same result each time, because lost parts
 * are computed again.
 */
export interface MapReduceJob<Item = string, K extends Key = string, Value = unknown, Params = unknown> {
  /** An item is a line or record of a file, an element of an iterable, or `[key, value]` of a data set. */
  map(item: Item, emit: (key: K, value: Value) => void, context: MapContext<Params>): void
  /** Merges two values of a key before they travel. Must be associative. */
  combine?(a: Value, b: Value): Value
  /** A whole number below `partitions`. Default: by a hash of the key. */
  partition?(key: K, partitions: number): number
  /** Gets the values of a key in the order of the inputs, or the one that `combine` has left. Default: emits each. */
  reduce?(key: K, values: readonly Value[], emit: (result: unknown) => void, params: Params): void
  /** In place of `reduce`, for keys whose values do not fit in memory. They are fetched as the loop asks for them. Slower for small keys. */
  reduceStream?(
    key: K,
    values: AsyncIterable<Value>,
    emit: (result: unknown) => void,
    params: Params,
  ): Promise<void>
  /**
   * For joins: the values of this input may be divided among several calls of `reduce`. Each call gets all values of the other inputs. This lets several workers
   * share a key that is far larger than the others.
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
