import type { BlobFence } from '../../../core/contracts/blobs.ts'
import { refusal } from '../../../core/contracts/errors.ts'

export function staleFence({ name, token }: BlobFence, greatest: number): Error {
  return refusal(
    'stale-token',
    `fencing token ${token} of ${name} is stale; the current token is ${greatest}`,
  )
}
