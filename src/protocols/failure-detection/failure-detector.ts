import { invalidArgument } from '../../core/contracts/errors.ts'
import { FixedTimeoutDetector, type FixedTimeoutOptions } from './fixed-timeout.ts'
import { PhiAccrualDetector, type PhiAccrualOptions } from './phi-accrual.ts'

/**
 * Monitors one process through its heartbeats. A crashed process is eventually suspected. A suspected process
 * may only be slow, and can return at any time.
 */
export interface FailureDetector {
  /** Records a heartbeat. `nowMs` is monotonic time in milliseconds, and must never decrease. */
  heartbeat(nowMs: number): void
  /** Returns the suspicion level, which grows from 0 until the next heartbeat. */
  suspicion(nowMs: number): number
  /** The suspicion level at which the process is suspected. */
  readonly threshold: number
  /** Tests whether suspicion has reached the threshold. It is `false` before the first heartbeat. */
  isSuspected(nowMs: number): boolean
}

/** Selects a fixed-timeout or phi accrual failure detector, with its options. */
export type FailureDetectorOptions =
  | ({
      /** The algorithm: `'fixed'` uses a fixed timeout, and `'phi-accrual'` adapts to the heartbeats. */
      readonly kind: 'fixed'
    } & Partial<FixedTimeoutOptions>)
  | ({
      /** The algorithm: `'fixed'` uses a fixed timeout, and `'phi-accrual'` adapts to the heartbeats. */
      readonly kind: 'phi-accrual'
    } & Partial<PhiAccrualOptions>)

/** Creates a fixed-timeout or phi accrual failure detector. Throws `invalid-argument` for invalid options. */
export function createFailureDetector(options: FailureDetectorOptions): FailureDetector {
  switch (options.kind) {
    case 'fixed':
      return new FixedTimeoutDetector(options)
    case 'phi-accrual':
      return new PhiAccrualDetector(options)
    default:
      throw invalidArgument('kind', (options as { kind: unknown }).kind, `'fixed' or 'phi-accrual'`)
  }
}
