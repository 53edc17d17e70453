import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkNodeName } from './node-name.ts'

/** A logical time and the node that issued it. It is plain data that you can send in a message. */
export interface LamportTimestamp {
  /** The logical time, starting at 1. */
  readonly time: number
  readonly node: string
}

/** The largest Lamport time that a message may carry. It leaves ample room to keep counting. */
export const lamportTimeMax = 2 ** 52

/**
 * A logical clock (Lamport, 1978). A cause always has a smaller time than its effect, but concurrent events
 * are ordered arbitrarily; use `VectorClock` to detect them. It is not persisted, so pass the last time to
 * the constructor after a restart.
 */
export class LamportClock {
  readonly node: string
  #time: number

  /** Creates a node's clock, resuming after `time` (default 0). Throws `invalid-argument` if either is invalid. */
  constructor(node: string, time = 0) {
    this.node = checkNodeName('node', node)
    this.#time = wholeNumber('time', time, 0, lamportTimeMax)
  }

  /** The time of the last event; 0 before the first. */
  get time(): number {
    return this.#time
  }

  /** Advances the clock for a local event, and returns its timestamp. */
  tick(): LamportTimestamp {
    this.#time += 1
    return { time: this.#time, node: this.node }
  }

  /** Advances the clock, and returns the timestamp to attach to an outgoing message. */
  send(): LamportTimestamp {
    return this.tick()
  }

  /**
   * Advances the clock past a received timestamp, and returns the new time.
   * @throws `invalid-argument` unless its time is an integer from 0 to 2^52. The clock is then unchanged.
   */
  receive(remote: LamportTimestamp): LamportTimestamp {
    checkNodeName('remote.node', remote.node)
    this.#time = Math.max(this.#time, wholeNumber('remote.time', remote.time, 0, lamportTimeMax))
    return this.tick()
  }
}

/** Compares timestamps by time, then by node name. This total order is consistent with causality. */
export function compareLamport(a: LamportTimestamp, b: LamportTimestamp): -1 | 0 | 1 {
  if (a.time !== b.time) return a.time < b.time ? -1 : 1
  if (a.node !== b.node) return a.node < b.node ? -1 : 1
  return 0
}
