import { equalBytes } from '../../core/base/bytes.ts'
import type { Keyring } from '../../protocols/keyring.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/**
 * A fake keyring that costs almost nothing, so that thousands of seeds are affordable. It is not cryptography: it
 * holds only because simulated Byzantine members do not attack it. Each of them gets only its own keyring.
 */
export function cheapKeyring(self: NodeId, members: readonly NodeId[]): Keyring {
  return {
    sign: (data) => tag(self, data),
    verify: (signer, data, signature) => members.includes(signer) && equalBytes(tag(signer, data), signature),
    mac: (peer, data) =>
      members.includes(peer) ? tag(4_096 * Math.min(self, peer) + Math.max(self, peer), data) : undefined,
  }
}

function tag(key: number, data: Uint8Array): Uint8Array {
  let low = Math.imul(key, 0x9e3779b1)
  let high = Math.imul(key, 0x85ebca6b) ^ data.length
  for (let i = 0; i < data.length; i++) {
    low = Math.imul(low ^ (data[i] as number), 0x01000193)
    high = (Math.imul(high, 0x2c1b3c6d) + (low ^ (low >>> 15))) | 0
  }
  const bytes = new Uint8Array(16)
  for (let i = 0; i < 4; i++) {
    bytes[i] = high >>> (8 * i)
    bytes[4 + i] = low >>> (8 * i)
  }
  return bytes
}
