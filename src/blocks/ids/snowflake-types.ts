import type { Duration } from '../../core/base/duration.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { SnowflakeLayout } from '../../protocols/snowflake/layout.ts'
import type { OnClockBack } from '../../protocols/snowflake/sequence.ts'

/** How a Snowflake generator handles its clock. */
export interface SnowflakeTimeOptions {
  /**
   * What to do when the system clock moves backwards: `'wait'` (default) until it catches up, `'borrow'`
   * timestamps by continuing from the last one, or `'throw'` at once. A step larger than `maxClockBack`
   * always fails with `unavailable`.
   */
  readonly onClockBack?: OnClockBack
  /** The largest backward clock step to tolerate, from 1 ms to 10 minutes. Default: 5 s. */
  readonly maxClockBack?: Duration
  /**
   * How far timestamps may run ahead of the clock in a burst, from 0 to 1 s. Default: 10 ms. With
   * `onClockBack: 'borrow'`, `maxClockBack` applies instead.
   */
  readonly maxAhead?: Duration
  /**
   * How far ahead the generator reserves timestamps, from 50 ms to 1 hour. It renews halfway through. A
   * longer reservation outlasts longer store outages. A shorter one frees the worker ID sooner after a crash,
   * and limits duplicates from a cloned virtual machine. Default: 3 s.
   */
  readonly reserve?: Duration
  /** How long `next()` may block the event loop to wait for the clock, from 0 to 1 s. Default: 20 ms. */
  readonly maxSpin?: Duration
}

/** Options for `ids.snowflake`. */
export interface SnowflakeOptions extends SnowflakeTimeOptions {
  /** The number that you assign to this data center, from 0 to 31 in the default layout. Default: 0. */
  readonly datacentre?: number
  /** The bit widths and epoch. A namespace's first generator fixes them; a different layout throws `conflict`. */
  readonly layout?: Partial<SnowflakeLayout>
  /** How long the worker ID stays leased if this process crashes. Default: 30 s. */
  readonly ttl?: Duration
  /** A name of up to 256 characters that `ids.explain` reports for these IDs. Default: the host and process. */
  readonly label?: string
  /** Cancels the call, which then rejects with `aborted`. */
  readonly signal?: AbortSignal
}

/** A generator's current claim on a worker ID. */
export interface WorkerHold {
  /** The data center number. */
  readonly datacentre: number
  /** The worker ID within the data center. */
  readonly worker: number
  /** The fencing token, which increases with each new holder of the worker ID. It is 0 without a store. */
  readonly token: number
  /** Fires if the worker ID is lost, before another generator can take it. A new one is leased automatically. */
  readonly lost: AbortSignal
}

/** Options for `nextAsync`. */
export interface NextOptions {
  /** Cancels the call, which then rejects with `aborted`. */
  readonly signal?: AbortSignal
  /** How long to wait for an ID before failing with `timeout`. Default: 5 s. */
  readonly timeout?: Duration
}

/**
 * Generates 63-bit IDs that are unique within a namespace.
 *
 * - Timestamps are reserved in the store before use, so a wrong clock cannot cause duplicates.
 * - One generator's IDs increase. Across generators, the order is only as accurate as their clocks.
 */
export interface SnowflakeGenerator {
  /** The bit layout and epoch of the IDs. */
  readonly layout: SnowflakeLayout
  /** The current worker ID, or `undefined` while the generator is replacing a lost one. */
  readonly hold: WorkerHold | undefined
  /**
   * Returns the next ID synchronously.
   * @throws `unavailable` if the ID might not be unique; `details.cause` is `no-worker`, `clock-back`,
   * `reserve` or `clock-out-of-range`. Also `overloaded` if one call must wait longer than
   * `maxSpin` for a sequence number, or `closed`.
   */
  next(): bigint
  /**
   * Returns the next ID, waiting for the clock or the store if needed.
   * @throws `timeout`, `aborted`, `closed`, or at once `unavailable` after a large backward clock step.
   */
  nextAsync(options?: NextOptions): Promise<bigint>
  /** Like {@link next}, but returns 19 zero-padded digits, which sort in ID order. */
  nextText(): string
  /** Like {@link next}, but returns a number. Throws `invalid-argument` if the layout has more than 53 bits. */
  nextNumber(): number
  /**
   * Discards the worker ID and reserved timestamps, and claims new ones. Call it in a virtual machine cloned from a
   * memory snapshot, or to recover from a large backward clock step. Later IDs may be smaller than earlier ones.
   */
  renew(options?: CallOptions): Promise<void>
  /** Releases the worker ID. Safe to call more than once. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** The default options of Snowflake generators. */
export const snowflakeDefaults = {
  onClockBack: 'wait',
  maxClockBack: '5s',
  maxAhead: '10ms',
  reserve: '3s',
  maxSpin: '20ms',
  ttl: '30s',
} as const
