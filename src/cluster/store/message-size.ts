import { refusal } from '../../core/contracts/errors.ts'
import { limitsOf, type StoreCapabilities } from '../../core/contracts/store.ts'

/** Throws `too-large` if a message is too large for `Broadcast.send`. */
export function assertMessageFits(message: Uint8Array, capabilities: StoreCapabilities): void {
  const limit = limitsOf(capabilities).valueBytesMax
  if (message.byteLength <= limit) return
  throw refusal(
    'too-large',
    `the message has ${message.byteLength} bytes, but at most ${limit} are allowed`,
    { limit },
  )
}
