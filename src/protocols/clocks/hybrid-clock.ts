import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'

/**
 * A hybrid logical timestamp: 48 bits of Unix milliseconds, followed by a 16-bit counter. Larger values are
 * later. The range lasts until the year 10889.
 */
export type HybridTimestamp = bigint

/** Options for constructing a {@link HybridClock}. */
export interface HybridClockOptions {
  /** The last timestamp issued before a restart. Pass it to avoid repeating timestamps. */
  readonly last?: HybridTimestamp
  /**
   * How many milliseconds a remote timestamp may be ahead of the local clock, up to 2^47. Rejecting more
   * keeps one wrong clock from dragging the others along. Default: 500.
   */
  readonly maxSkewMs?: number
}

/** The clock skew that a hybrid clock has observed, in milliseconds. */
export interface HybridClockSkew {
  /** How far the last timestamp is ahead of the wall clock, after a backward step or a fast peer's message. */
  readonly aheadMs: number
  /** The furthest that an accepted remote timestamp was ahead of the wall clock. */
  readonly remoteAheadMsMax: number
  /** The furthest that a rejected remote timestamp was ahead of the wall clock, or 0. */
  readonly refusedAheadMsMax: number
  /** The number of remote timestamps rejected for being too far ahead. */
  readonly refusedCount: number
}

/** The default options of hybrid clocks. */
export const hybridClockDefaults = { maxSkewMs: 500 } as const

const counterBits = 16n
const counterMax = 0xffffn
const maxWallMs = 2 ** 48 - 1

/**
 * A hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014, figure 5). Its timestamps respect
 * causality, and stay close to wall-clock time. They always increase, even if the wall-clock time that you
 * pass in moves backwards.
 */
export class HybridClock {
  readonly #maxSkewMs: number
  #last: HybridTimestamp
  #lastWallMs = 0
  #maxRemoteAheadMs = 0
  #maxRefusedAheadMs = 0
  #refusedCount = 0

  /** Creates a clock. After a restart, pass `last` to avoid repeating timestamps. */
  constructor(options: HybridClockOptions = {}) {
    assertKnownOptions(options, ['last', 'maxSkewMs'])
    const { last = 0n, maxSkewMs = hybridClockDefaults.maxSkewMs } = options
    if (!Number.isFinite(maxSkewMs) || maxSkewMs < 0 || maxSkewMs > 2 ** 47)
      throw invalidArgument('maxSkewMs', maxSkewMs, 'milliseconds from 0 to 2^47')
    this.#last = checkTimestamp('last', last)
    this.#maxSkewMs = maxSkewMs
  }

  /** The last timestamp issued, or `0n` before the first. */
  get last(): HybridTimestamp {
    return this.#last
  }

  /** Returns a timestamp for a local event or outgoing message, greater than all earlier ones. */
  now(wallMs: number): HybridTimestamp {
    return this.#advance(this.#last, wallMs)
  }

  /**
   * Merges a received timestamp, and returns one greater than both it and all earlier local ones.
   * @throws `conflict`, with `details.aheadMs`, if it is more than `maxSkewMs` ahead of the wall clock. The
   * timestamp is then not merged.
   */
  receive(remote: HybridTimestamp, wallMs: number): HybridTimestamp {
    checkTimestamp('remote', remote)
    const aheadMs = hybridWallMs(remote) - checkWallMs(wallMs)
    if (aheadMs > this.#maxSkewMs) {
      this.#refusedCount += 1
      this.#maxRefusedAheadMs = Math.max(this.#maxRefusedAheadMs, aheadMs)
      throw tooFarAhead(aheadMs, this.#maxSkewMs)
    }
    this.#maxRemoteAheadMs = Math.max(this.#maxRemoteAheadMs, aheadMs)
    return this.#advance(remote > this.#last ? remote : this.#last, wallMs)
  }

  /** Returns the observed clock skew, as of the last `now` or `receive`. */
  skew(): HybridClockSkew {
    return {
      aheadMs: this.#last === 0n ? 0 : Math.max(0, hybridWallMs(this.#last) - this.#lastWallMs),
      remoteAheadMsMax: this.#maxRemoteAheadMs,
      refusedAheadMsMax: this.#maxRefusedAheadMs,
      refusedCount: this.#refusedCount,
    }
  }

  /** Takes the wall time if it is ahead, or else `latest` + 1. A full counter carries into the milliseconds. */
  #advance(latest: HybridTimestamp, wallMs: number): HybridTimestamp {
    const wall = BigInt(checkWallMs(wallMs)) << counterBits
    const next = wall > latest ? wall : latest + 1n
    this.#last = checkTimestamp('the next timestamp', next)
    this.#lastWallMs = Math.floor(wallMs)
    return next
  }
}

/** Returns the physical part of a hybrid timestamp, in Unix milliseconds. */
export function hybridWallMs(timestamp: HybridTimestamp): number {
  return Number(timestamp >> counterBits)
}

/** Returns the logical part of a hybrid timestamp, which orders events within a millisecond. */
export function hybridCounter(timestamp: HybridTimestamp): number {
  return Number(timestamp & counterMax)
}

/** Formats a timestamp as 16 hexadecimal digits, which sort in timestamp order. */
export function formatHybrid(timestamp: HybridTimestamp): string {
  return checkTimestamp('timestamp', timestamp).toString(16).padStart(16, '0')
}

/** The inverse of {@link formatHybrid}. Throws `invalid-argument`. */
export function parseHybrid(text: string): HybridTimestamp {
  if (typeof text !== 'string' || !/^[0-9a-f]{16}$/.test(text))
    throw invalidArgument('text', text, '16 hexadecimal digits in lower case')
  return BigInt(`0x${text}`)
}

function checkWallMs(wallMs: number): number {
  if (wallMs >= 0 && wallMs <= maxWallMs) return Math.floor(wallMs)
  throw invalidArgument('wallMs', wallMs, `milliseconds since 1970, from 0 to ${maxWallMs}`)
}

function checkTimestamp(field: string, timestamp: HybridTimestamp): HybridTimestamp {
  if (typeof timestamp === 'bigint' && timestamp >= 0n && timestamp < 1n << 64n) return timestamp
  throw invalidArgument(field, timestamp, 'a bigint from 0 to 2^64 - 1')
}

function tooFarAhead(aheadMs: number, maxSkewMs: number): AlthingError {
  return refusal(
    'conflict',
    `a remote timestamp is ${aheadMs} ms ahead of the wall clock of this node, but at most ${maxSkewMs} ms are allowed: one of the two clocks is wrong`,
    { aheadMs, maxSkewMs },
  )
}
