import type { BlobFence } from '../../../contracts/blobs.ts'
import { refusal } from '../../../contracts/errors.ts'

export function staleFence({ name, token }: BlobFence, greatest: number): Error {
  return refusal(
    'stale-token',
    `the token ${token} of ${name} is stale: ${greatest} has been given out since`,
  )
}
