import type { Duration } from '../../core/base/duration.ts'

/**
 * A durable list that belongs to one actor. It is not loaded with the actor, so it can be very long. Changes
 * commit with the state, and reads include the current call's changes. Items are JSON.
 */
export interface ActorList<Item> {
  /** Appends items, of up to 32 MiB. The cost does not depend on the length of the list. */
  push(...items: readonly Item[]): void
  /** Returns the number of items. */
  length(): Promise<number>
  /** Returns one item, or `undefined`. A negative index counts from the end. */
  at(index: number): Promise<Item | undefined>
  /**
   * Returns a range of items, like `Array.prototype.slice`. For example, `slice(-20)` reads the last 20.
   * @throws `too-large` if the items exceed 64 MiB.
   */
  slice(start?: number, end?: number): Promise<Item[]>
  /** Deletes all but the last `count` items. The oldest remaining item then has index 0. */
  keepLast(count: number): void
  /** Deletes all items. */
  clear(): void
}

/** Selects entries of an actor's map. */
export interface ActorMapRange {
  /** Only keys that start with this text. */
  readonly prefix?: string | undefined
  /** Only keys greater than this one. Pass the last key of a page to get the next page. */
  readonly after?: string | undefined
  /** Only keys less than this one. */
  readonly before?: string | undefined
  /** The maximum number of entries. Default: all. */
  readonly limit?: number | undefined
  /** Returns the greatest keys first. Default false. */
  readonly reverse?: boolean | undefined
}

/**
 * A durable map that belongs to one actor, sorted by the UTF-8 bytes of its keys. It is not loaded with the
 * actor. Changes commit with the state, and reads include the current call's changes. Values are JSON.
 */
export interface ActorMap<Value> {
  /** Returns a key's value, or `undefined`. */
  get(key: string): Promise<Value | undefined>
  /** Adds or replaces an entry. A key has 1 to 256 characters, and no control characters. */
  set(key: string, value: Value): void
  /** Deletes an entry, if it exists. */
  delete(key: string): void
  /**
   * Returns `[key, value]` pairs in key order.
   * @throws `too-large` if the values exceed 64 MiB.
   */
  entries(range?: ActorMapRange): Promise<[string, Value][]>
  /** Deletes all entries. */
  clear(): void
}

/** When a timer fires, and which method it calls. Give `after`, `at` or `every`. */
export interface ActorTimerSchedule {
  /** The method to call. Default: the timer's name. */
  readonly method?: string | undefined
  /** The method's input, which must be JSON. */
  readonly input?: unknown
  /** The delay before the timer first fires, counted from the call of `set`. */
  readonly after?: Duration | undefined
  /** The time at which the timer first fires, as a date or in milliseconds since 1970. */
  readonly at?: Date | number | undefined
  /** Repeats the timer at this interval, which is at least `'100ms'`. Missed repeats are merged into one. */
  readonly every?: Duration | undefined
}

/** A pending timer. */
export interface ActorTimer {
  /** The name that the timer was set with. */
  readonly name: string
  /** The method that it calls. */
  readonly method: string
  /** The method's input. */
  readonly input?: unknown
  /** When it fires next, in milliseconds since 1970. */
  readonly atMs: number
  /** The interval of a repeating timer, in milliseconds. */
  readonly everyMs?: number | undefined
  /** The number of failed attempts, if it is waiting for a retry. */
  readonly attempts?: number | undefined
  /** How far retries have moved `atMs` past its scheduled time, in milliseconds. Later repeats keep the schedule. */
  readonly postponedMs?: number | undefined
  /** When a resilience policy first refused a call of its method, in milliseconds since 1970. */
  readonly refusedSinceMs?: number | undefined
}

/** An actor's durable timers. Changes commit with the state, and a timer wakes its actor when it fires. */
export interface ActorTimers {
  /**
   * Sets a timer, replacing any timer of the same name. An actor can have 1,000.
   * @throws `invalid-argument` if the method is unknown or the schedule is invalid.
   */
  set(name: string, schedule: ActorTimerSchedule): void
  /** Cancels a timer, if it exists. Once this call commits, the timer does not fire. */
  cancel(name: string): void
  /** Lists the pending timers, earliest first. */
  list(): Promise<ActorTimer[]>
}
