import type { BlobFence } from '../../../core/contracts/blobs.ts'
import { refusal } from '../../../core/contracts/errors.ts'

export function staleFence({ name, token }: BlobFence, greatest: number): Error {
  return refusal(
    'stale-token',
    `the token ${token} of ${name} is stale: ${greatest} has been given out since`,
  )
}
