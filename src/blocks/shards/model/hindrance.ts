import { AlthingError, isAlthingError } from '../../../core/contracts/errors.ts'

const problems = {
  moved: 'the keys are on their way to another shard',
  locked: 'a transaction across shards holds the keys',
  gone: 'the transaction across shards took too long, and was ended without its client',
  behind: 'this copy of the shard is behind',
  superseded: 'another attempt has taken the transfer over',
} as const

/** Why a shard has turned a request down that its caller can mend by itself. */
export type Hindrance = keyof typeof problems

export function hindered(hindrance: Hindrance): AlthingError {
  return new AlthingError('conflict', problems[hindrance], {
    outcome: 'none',
    retryable: true,
    details: { hindrance },
  })
}

export function hindranceOf(error: unknown): Hindrance | undefined {
  return isAlthingError(error, 'conflict')
    ? (error.details?.['hindrance'] as Hindrance | undefined)
    : undefined
}
