import { AlthingError, isAlthingError, retryableConflict } from '../../../core/contracts/errors.ts'

const problems = {
  moved: 'the keys are moving to another shard',
  locked: 'the keys are locked by a cross-shard transaction',
  gone: 'the cross-shard transaction took too long, so the cluster ended it',
  behind: 'this replica of the shard is behind',
  superseded: 'a newer attempt has taken over the key transfer',
} as const

/** A reason for which a shard rejects a request, and from which the caller can recover by itself. */
export type Hindrance = keyof typeof problems

/** Creates the retryable `conflict` error for a hindrance. */
export function hindered(hindrance: Hindrance): AlthingError {
  return retryableConflict(problems[hindrance], { hindrance })
}

export function hindranceOf(error: unknown): Hindrance | undefined {
  return isAlthingError(error, 'conflict')
    ? (error.details?.['hindrance'] as Hindrance | undefined)
    : undefined
}
